import { Progress, Stack, Text } from "@mantine/core";

import type { Resharding } from "../api/types";
import { Panel } from "../components/Panel";

const shards = (ids: number[]) => `${ids.length === 1 ? "shard" : "shards"} ${ids.join(", ")}`;

function describe({ stage, source_shard_ids: sources, target_shard_ids: targets }: Resharding) {
  if (stage === "waiting") return `waiting to replace ${shards(sources)}`;
  const verb = sources.length < targets.length ? "splitting" : "merging";
  return `${verb} ${shards(sources)} into ${shards(targets)}`;
}

/** Shows the splits and merges, if there are any. */
export function Reshardings({ reshardings }: { reshardings: Resharding[] }) {
  if (reshardings.length === 0) return null;
  return (
    <Panel title="Splits and merges">
      {reshardings.map((each) => (
        <Stack key={each.collection} gap={4}>
          <Text size="sm">
            {each.collection}: {describe(each)}
            {each.blocked_reason && ` (${each.blocked_reason})`}
          </Text>
          <Progress
            aria-label={`Copied points of ${each.collection}`}
            value={(100 * each.copied_point_count) / Math.max(1, each.point_count)}
            color={each.blocked_reason ? "yellow" : "cyan"}
          />
        </Stack>
      ))}
    </Panel>
  );
}
