import { Button, Code, Group, Text, Textarea } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { collectionPath, send } from "../api/client";
import { parseForWriting, parseObject, toJson } from "../api/json";
import type { Envelope, Point } from "../api/types";
import { truncate } from "../format";
import { ActionForm } from "./ActionForm";
import { Empty, QueryResult } from "./states";

const Json = ({ text }: { text: string }) => (
  <Code block mah={400} tabIndex={0} style={{ whiteSpace: "pre-wrap", overflowWrap: "anywhere" }}>
    {truncate(text, 200_000)}
  </Code>
);

/** Returns the fields that differ in `edited`. A removed field is null, which deletes it. */
function changedFields(original: Record<string, unknown>, edited: Record<string, unknown>) {
  const [before, after] = [original, edited].map((payload) => new Map(Object.entries(payload)));
  return Object.fromEntries(
    [...new Set([...before.keys(), ...after.keys()])]
      .filter((key) => toJson(before.get(key)) !== toJson(after.get(key)))
      .map((key) => [key, after.get(key) ?? null]),
  );
}

function PointDetails({ collection, point }: { collection: string; point: Point }) {
  const [mode, setMode] = useState<"view" | "edit" | "delete">("view");
  const { id, shard_key, payload = {}, vector } = point;
  const write = (path: string, body?: object) =>
    send("POST", `${collectionPath(collection)}/points/${path}`, {
      points: [id],
      shard_key,
      ...body,
    });
  // Sends only the changes, so that it keeps what others have written to the other fields.
  async function save({ text }: Record<string, string>) {
    parseObject(text, "The payload");
    const changes = changedFields(payload, parseForWriting(text) as typeof payload);
    if (Object.keys(changes).length > 0) await write("payload", { payload: changes });
  }

  if (mode === "edit") {
    return (
      <ActionForm label="Save" action={save}>
        <Textarea
          name="text"
          label="Payload"
          description="A field that you set to null is removed. The vectors do not change."
          defaultValue={toJson(payload, 2)}
          rows={14}
          spellCheck={false}
          styles={{ input: { fontFamily: "var(--mantine-font-family-monospace)" } }}
          autoFocus
        />
      </ActionForm>
    );
  }
  if (mode === "delete") {
    return (
      <ActionForm label="Delete" danger action={() => write("delete")}>
        <Text size="sm">This permanently deletes the point's vectors and payload.</Text>
      </ActionForm>
    );
  }
  return (
    <>
      <Json text={toJson(payload, 2)} />
      <details>
        <summary>Vectors</summary>
        <Json text={toJson(vector ?? {})} />
      </details>
      <Group justify="flex-end">
        <Button variant="subtle" color="red" onClick={() => setMode("delete")}>
          Delete
        </Button>
        <Button onClick={() => setMode("edit")}>Edit</Button>
      </Group>
    </>
  );
}

// Reads the point again, because a list may be old or have only some of its fields.
function PointDialog({
  collection,
  point: { id, shard_key },
}: {
  collection: string;
  point: Point;
}) {
  const body = { ids: [id], shard_key, with_payload: true, with_vector: true };
  const query = useQuery({
    queryKey: ["point", collection, toJson(body)],
    queryFn: async () => {
      const response = await send("POST", `${collectionPath(collection)}/points`, body);
      return parseForWriting(await response.text()) as Envelope<Point[]>;
    },
    gcTime: 0,
  });
  return (
    <QueryResult query={query}>
      {({ result: [point] }) =>
        point ? (
          <PointDetails collection={collection} point={point} />
        ) : (
          <Empty title="This point has been deleted" />
        )
      }
    </QueryResult>
  );
}

export function showPoint(collection: string, point: Point) {
  const tenant = point.shard_key === undefined ? "" : ` of tenant ${point.shard_key}`;
  modals.open({
    title: truncate(`Point ${point.id}${tenant}`, 100),
    size: "lg",
    children: <PointDialog collection={collection} point={point} />,
  });
}
