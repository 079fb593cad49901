import { Anchor, Code, Stack, Table, Text } from "@mantine/core";
import { modals } from "@mantine/modals";
import { useQuery } from "@tanstack/react-query";

import { get } from "../api/client";
import { pollEvery } from "../api/queries";
import type { SlowRequest } from "../api/types";
import { type MetricsScrape, useScrapes } from "../cluster/metrics";
import { Panel } from "../components/Panel";
import { Empty, QueryResult } from "../components/states";
import { formatCount, formatMicroseconds, formatSeconds, plural, truncate } from "../format";
import { Stages } from "./Stages";

function RecallTable({ scrapes }: { scrapes: MetricsScrape[] }) {
  const format = (found: number, expected: number) =>
    expected > 0 ? (found / expected).toFixed(3) : "–";
  const rows = [...scrapes.at(-1)!.recall]
    .filter(([, counters]) => counters.samples > 0)
    .map(([collection, { samples, found_hits, expected_hits }]) => {
      const before = { found_hits: 0, expected_hits: 0, ...scrapes[0].recall.get(collection) };
      return [
        collection,
        format(found_hits - before.found_hits, expected_hits - before.expected_hits),
        format(found_hits, expected_hits),
        formatCount(samples),
      ];
    });
  const head = ["Collection", "Recently", "Since the node started", "Samples"];
  return rows.length > 0 ? (
    <Table data={{ head, body: rows.sort() }} />
  ) : (
    <Empty title="No samples yet">
      This node repeats some of the searches on its shards exactly, to see what they have missed.
    </Empty>
  );
}

function openStages(request: SlowRequest) {
  const { request_id, route, tenant, stages, omitted_stage_count } = request;
  modals.open({
    title: `Request ${request_id}`,
    size: "xl",
    children: (
      <Stack gap="xs">
        <Text size="sm">
          <Code>{route}</Code>
          {tenant && ` for tenant ${tenant}`}
        </Text>
        <Stages stages={stages} />
        {omitted_stage_count && (
          <Text size="sm" c="dimmed">
            Not shown: {plural(omitted_stage_count, "shorter stage")}.
          </Text>
        )}
      </Stack>
    ),
  });
}

function SlowRequests() {
  const query = useQuery({
    queryKey: ["slow-requests"],
    queryFn: () => get<{ threshold_ms: number; requests: SlowRequest[] }>("/slow-requests"),
    refetchInterval: pollEvery(3000),
  });
  const row = (request: SlowRequest) => [
    <Anchor component="button" size="sm" ff="monospace" onClick={() => openStages(request)}>
      {truncate(request.request_id, 36)}
    </Anchor>,
    new Date(request.finished_at_ms).toLocaleString(),
    request.operation,
    request.collection,
    formatMicroseconds(request.duration_us),
    request.outcome,
  ];
  const head = ["Request", "Finished", "Operation", "Collection", "Time", "Outcome"];
  return (
    <QueryResult query={query}>
      {({ threshold_ms, requests }) =>
        requests.length > 0 ? (
          <Table.ScrollContainer minWidth={0} type="native">
            <Table highlightOnHover data={{ head, body: requests.map(row) }} />
          </Table.ScrollContainer>
        ) : (
          <Empty title="No slow requests">
            A request appears here if it takes at least {formatSeconds(threshold_ms / 1000)}.
          </Empty>
        )
      }
    </QueryResult>
  );
}

export function RequestsPage() {
  return (
    <Stack>
      <Panel title="Live recall on this node">
        <QueryResult query={useScrapes()}>
          {(scrapes) => <RecallTable scrapes={scrapes} />}
        </QueryResult>
      </Panel>
      <Panel title="Slow requests to this node">
        <SlowRequests />
      </Panel>
    </Stack>
  );
}
