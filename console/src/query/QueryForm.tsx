import { Button, Group, NativeSelect, SimpleGrid, Stack, Text } from "@mantine/core";
import { getHotkeyHandler, useSessionStorage } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { lazy, Suspense } from "react";

import { collectionPath } from "../api/client";
import { parseObject } from "../api/json";
import { queryPoints } from "../api/queries";
import type { CollectionProps } from "../api/types";
import { Panel } from "../components/Panel";
import { PointTable } from "../components/PointTable";
import { Empty, ErrorAlert, Loading } from "../components/states";
import { formatSeconds, plural } from "../format";
import { Stages } from "../requests/Stages";
import { Explanations } from "./Explanations";
import { RecallPanel } from "./RecallPanel";

// The JSON editor is this web app's largest dependency, so it is loaded only when needed.
const JsonEditor = lazy(() => import("../components/JsonEditor"));

const ROWS_MAX = 200;

export function QueryForm(
  props: CollectionProps & { question: string; examples: Record<string, string> },
) {
  const { name, collection, question, examples } = props;
  const [body, setBody] = useSessionStorage({
    // Each question has its own draft, so that an earlier one does not hide it.
    key: `vectron-query-${name}/${question}`,
    defaultValue: Object.values(examples)[0],
    getInitialValueInEffect: false,
  });
  const run = useMutation({
    mutationFn: async () => queryPoints(name, { explain: true, ...parseObject(body, "The query") }),
  });
  const example = Object.keys(examples).find((title) => examples[title] === body) ?? "";
  const actions = (
    <NativeSelect
      size="xs"
      aria-label="Example"
      data={[{ value: "", label: "Examples", disabled: true }, ...Object.keys(examples)]}
      value={example}
      onChange={(event) => setBody(examples[event.target.value])}
    />
  );
  const points = run.data?.result.points ?? [];
  const summary = run.data && (
    <Text size="sm" c="dimmed" role="status">
      {plural(points.length, "point")} in {formatSeconds(run.data.time)}
      {points.length > ROWS_MAX && `, showing the first ${ROWS_MAX}`}
    </Text>
  );
  return (
    <SimpleGrid cols={{ base: 1, md: 2 }}>
      <Stack miw={0}>
        <Panel title="Request" actions={actions}>
          <div onKeyDown={getHotkeyHandler([["mod+Enter", () => run.mutate()]])}>
            <Suspense fallback={<Loading />}>
              <JsonEditor value={body} onChange={setBody} />
            </Suspense>
          </div>
          <Group justify="space-between">
            <Text size="xs" c="dimmed" ff="monospace" flex={1} truncate>
              POST {collectionPath(name)}/points/query
            </Text>
            <Button onClick={() => run.mutate()}>Run (Ctrl+Enter)</Button>
          </Group>
        </Panel>
        <RecallPanel name={name} collection={collection} body={body} />
      </Stack>
      <Stack miw={0}>
        <Panel title="Results" actions={summary}>
          {run.isIdle && (
            <Empty title="No query has run">Choose an example or write your own.</Empty>
          )}
          {run.isPending && <Loading />}
          <ErrorAlert error={run.error} />
          {run.isSuccess && points.length === 0 && <Empty title="No point matches the query" />}
          {points.length > 0 && (
            <PointTable collection={name} points={points.slice(0, ROWS_MAX)} maxHeight={440} />
          )}
        </Panel>
        {run.data?.explanations && <Explanations steps={run.data.explanations} />}
        {run.data?.stages && (
          <Panel title="Stages">
            <Stages stages={run.data.stages} />
          </Panel>
        )}
      </Stack>
    </SimpleGrid>
  );
}
