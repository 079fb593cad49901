import { Alert, Badge, Group, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";

import { get } from "../api/client";
import { pollEvery } from "../api/queries";
import type { ClusterStatus } from "../api/types";
import { Panel } from "../components/Panel";
import { QueryResult } from "../components/states";
import { plural } from "../format";
import { CONDITION_COLORS, conditionOf, describeChanges } from "./health";
import { NodeMetrics } from "./NodeMetrics";
import { Reshardings } from "./Reshardings";
import { ShardMap } from "./ShardMap";

const EVENTS_MAX = 12;

function Summary({ status }: { status: ClusterStatus }) {
  const upCount = status.nodes.filter(({ alive }) => alive).length;
  const conditions = status.groups.filter(({ collection }) => collection).map(conditionOf);
  return (
    <Group gap="xs" role="status">
      <Badge size="lg" color={upCount === status.nodes.length ? "teal" : "red"}>
        {upCount} of {plural(status.nodes.length, "node")} up
      </Badge>
      {Object.entries(CONDITION_COLORS).map(([name, color]) => {
        const count = conditions.filter((condition) => condition === name).length;
        return (
          count > 0 && (
            <Badge key={name} size="lg" color={color}>
              {plural(count, "shard")} {name === "no leader" ? "without a leader" : name}
            </Badge>
          )
        );
      })}
    </Group>
  );
}

/** Lists recent cluster changes, because a failover is too brief to notice in the shard map. */
function Events({ status }: { status: ClusterStatus }) {
  const [events, setEvents] = useState<{ time: string; text: string }[]>([]);
  const previous = useRef<ClusterStatus>(null);
  useEffect(() => {
    // While the placement driver is unavailable, `status` is only this node's local view. Comparing
    // it with the previous status would report changes that did not happen.
    if (status.placement_error) return;
    const time = new Date().toLocaleTimeString();
    const changes = describeChanges(previous.current ?? status, status);
    previous.current = status;
    setEvents((old) => [...changes.map((text) => ({ time, text })), ...old].slice(0, EVENTS_MAX));
  }, [status]);
  return (
    <Panel title="Recent changes">
      <Stack gap={2} role="log" fz="sm">
        {events.length === 0 && (
          <Text inherit c="dimmed">
            Failovers and replica moves appear here while this page is open.
          </Text>
        )}
        {events.map(({ time, text }, index) => (
          <div key={events.length - index}>
            <Text span inherit c="dimmed" mr="md">
              {time}
            </Text>
            {text}
          </div>
        ))}
      </Stack>
    </Panel>
  );
}

export function ClusterPage() {
  const query = useQuery({
    queryKey: ["cluster"],
    queryFn: () => get<ClusterStatus>("/cluster/status?timeout=3"),
    refetchInterval: pollEvery(1000),
  });
  return (
    <Stack>
      <Group justify="space-between">
        <Title size="h2">Cluster</Title>
        {query.isSuccess && <Summary status={query.data} />}
      </Group>
      <QueryResult query={query}>
        {(status) => (
          <>
            {status.placement_error && (
              <Alert color="red" title="The placement driver is unavailable">
                {status.placement_error}. The shard map shows only this node's local view.
              </Alert>
            )}
            {status.advice.map((text) => (
              <Alert key={text} color="blue" title="Advice">
                {text}
              </Alert>
            ))}
            <NodeMetrics nodeId={status.node_id} />
            <Reshardings reshardings={status.reshardings} />
            <ShardMap status={status} />
            <Events status={status} />
          </>
        )}
      </QueryResult>
    </Stack>
  );
}
