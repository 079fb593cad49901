import {
  Alert,
  Button,
  Code,
  Progress,
  SimpleGrid,
  Stack,
  Table,
  Text,
  TextInput,
} from "@mantine/core";
import { useLocation } from "wouter";

import { collectionPath, request } from "../api/client";
import { toJson } from "../api/json";
import type { Collection, CollectionProps } from "../api/types";
import { vectorFields } from "../api/vectors";
import { openForm } from "../components/ActionForm";
import { Panel, Stat } from "../components/Panel";
import { formatCount, plural } from "../format";
import { Aliases } from "./Aliases";
import { DerivedVectors } from "./DerivedVectors";
import { PayloadIndexes } from "./PayloadIndexes";

function IndexingProgress({ collection }: { collection: Collection }) {
  const { status, points_count, indexed_vectors_count, unindexed_payloads_count } = collection;
  // An upper bound on the number of vectors: a point need not have a vector in every vector field.
  const total = points_count * vectorFields(collection).length;
  const percent =
    status === "green" ? 100 : Math.min(99, Math.floor((100 * indexed_vectors_count) / total) || 0);
  const payloads = unindexed_payloads_count
    ? `, ${plural(unindexed_payloads_count, "payload")} left to index`
    : "";
  return (
    <Stat
      label="Indexed"
      value={`${percent}%`}
      note={plural(indexed_vectors_count, "vector") + payloads}
    >
      <Progress value={percent} animated={status === "yellow"} aria-label="Indexing progress" />
    </Stat>
  );
}

function describeExpiry({ ttl_seconds, field, paused }: Collection["config"]["expiry"] = {}) {
  if (!ttl_seconds && !field) return undefined;
  const delay = ttl_seconds ? `${plural(ttl_seconds, "second")} after` : "at";
  const start = field ? `the time in the payload field “${field}”` : "their last write";
  return `Points expire ${delay} ${start}.${paused ? " Expiry is paused." : ""}`;
}

function describeIndex(index?: { kind: string; reason: string }) {
  return index && `${index.kind.toUpperCase()} (${index.reason.replaceAll("_", " ")})`;
}

function DropButton({ name, collection }: CollectionProps) {
  const [, navigate] = useLocation();
  async function action({ typed }: Record<string, string>) {
    if (typed !== name) throw new Error("That is not the name of this collection.");
    const { result: isDropped } = await request<boolean>("DELETE", collectionPath(name));
    if (!isDropped)
      throw new Error(`Nothing was dropped: ${name} is an alias, or is already gone.`);
    navigate("/collections");
  }
  const fields = (
    <>
      <Text size="sm">
        This removes {plural(collection.points_count, "point")} and the collection's aliases. By
        default, you can undelete it for a day, unless the disk is short. Its backups remain.
      </Text>
      <TextInput name="typed" label="Type its name to confirm" autoComplete="off" data-autofocus />
    </>
  );
  return (
    <Button
      variant="light"
      color="red"
      size="xs"
      onClick={() => openForm(`Drop ${name}?`, fields, { label: "Drop", danger: true, action })}
    >
      Drop collection
    </Button>
  );
}

/** Gives the collection, or a copy of it, a new name, and then shows the result. */
function NewNameButton({ name, verb }: { name: string; verb: "Clone" | "Rename" }) {
  const [, navigate] = useLocation();
  async function action({ new_name }: Record<string, string>) {
    await request("POST", `${collectionPath(name)}/${verb.toLowerCase()}`, { new_name });
    navigate(collectionPath(new_name));
  }
  const field = (
    <TextInput name="new_name" label="New name" required autoComplete="off" data-autofocus />
  );
  return (
    <Button
      variant="default"
      size="xs"
      onClick={() => openForm(`${verb} ${name}`, field, { label: verb, action })}
    >
      {verb}
    </Button>
  );
}

export function Overview({ name, collection }: CollectionProps) {
  const { config, optimizer_status } = collection;
  const expiry = describeExpiry(config.expiry);
  const vectors = vectorFields(collection).map(({ name, kind, size, distance }) => [
    name || "(unnamed)",
    kind,
    size,
    distance,
    describeIndex(collection.vector_indexes?.[name]),
  ]);
  return (
    <>
      {optimizer_status !== "ok" && <Alert color="red">{optimizer_status.error}</Alert>}
      {expiry && <Alert color={config.expiry?.paused ? "yellow" : "blue"}>{expiry}</Alert>}
      <SimpleGrid cols={{ base: 2, md: 4 }}>
        <Stat label="Points" value={formatCount(collection.points_count)} />
        <IndexingProgress collection={collection} />
        <Stat label="Shards" value={formatCount(config.params.shard_number)} />
        <Stat label="Replicas per shard" value={formatCount(config.params.replication_factor)} />
      </SimpleGrid>
      <SimpleGrid cols={{ base: 1, md: 2 }}>
        <Stack>
          <Panel title="Vector fields">
            <Table
              data={{ head: ["Name", "Kind", "Dimension", "Distance", "Index"], body: vectors }}
            />
          </Panel>
          <DerivedVectors collection={collection} />
          <PayloadIndexes name={name} collection={collection} />
          <Aliases name={name} />
        </Stack>
        <Panel
          title="Settings"
          actions={
            <>
              <NewNameButton name={name} verb="Clone" />
              <NewNameButton name={name} verb="Rename" />
              <DropButton name={name} collection={collection} />
            </>
          }
        >
          <Code block mah={420} tabIndex={0}>
            {toJson(config, 2)}
          </Code>
        </Panel>
      </SimpleGrid>
    </>
  );
}
