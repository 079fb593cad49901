import { Box, Table, Text } from "@mantine/core";

import type { Stage } from "../api/types";
import { PALETTE } from "../components/charts";
import { formatMicroseconds } from "../format";

/** Says what the worker did, or why the attempt failed. */
const describe = ({ outcome = "OK", phases_us = {} }: Stage) =>
  outcome !== "OK"
    ? outcome
    : Object.entries(phases_us)
        .map(([phase, us]) => `${phase.replace("_", " ")} ${formatMicroseconds(us)}`)
        .join(", ");

/** Shows the stages of a request on a common time axis. */
export function Stages({ stages }: { stages: Stage[] }) {
  const endUs = Math.max(1, ...stages.map((stage) => stage.start_us + stage.duration_us));
  const row = (stage: Stage) => [
    stage.name,
    stage.shard ? `shard ${stage.shard} on node ${stage.node}` : "gateway",
    formatMicroseconds(stage.duration_us),
    <Box miw={200}>
      <Box
        h={10}
        miw={2}
        ml={`${(100 * stage.start_us) / endUs}%`}
        w={`${(100 * stage.duration_us) / endUs}%`}
        bg={(stage.outcome ?? "OK") === "OK" ? PALETTE[0] : "red"}
      />
      <Text size="xs" c="dimmed">
        {describe(stage)}
      </Text>
    </Box>,
  ];
  return (
    <Table.ScrollContainer minWidth={0} maxHeight={480} type="native">
      <Table data={{ head: ["Stage", "Where", "Time", "Timeline"], body: stages.map(row) }} />
    </Table.ScrollContainer>
  );
}
