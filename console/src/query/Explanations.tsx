import { Badge, ColorSwatch, Group, Progress, Table, Text } from "@mantine/core";

import type { Explanation } from "../api/types";
import { PALETTE } from "../components/charts";
import { Panel } from "../components/Panel";
import { formatCount, formatMicroseconds, sum } from "../format";

const totalUs = ({ phases_us }: Explanation) => sum(Object.values(phases_us));

/**
 * Shows a query's `explain` output, with one row per step that a shard executed. Each row has a bar
 * that shows the time spent in each phase of the step. All bars have the same scale.
 */
export function Explanations({ steps }: { steps: Explanation[] }) {
  const phases = [...new Set(steps.flatMap(({ phases_us }) => Object.keys(phases_us)))];
  const colorOf = (phase: string) => PALETTE[phases.indexOf(phase) % PALETTE.length];
  const longestUs = Math.max(1, ...steps.map(totalUs));
  const row = (step: Explanation) => [
    step.shard,
    <Badge miw="max-content">{step.plan}</Badge>,
    step.ef,
    formatCount(step.matching_count),
    formatCount(step.compared_count),
    <Group gap="xs" wrap="nowrap">
      <Progress.Root size="lg" flex={1} miw={140}>
        {Object.entries(step.phases_us).map(([phase, us]) => (
          <Progress.Section
            key={phase}
            value={(100 * us) / longestUs}
            color={colorOf(phase)}
            title={`${phase}: ${formatMicroseconds(us)}`}
          />
        ))}
      </Progress.Root>
      <Text size="xs" w={60} ta="right">
        {formatMicroseconds(totalUs(step))}
      </Text>
    </Group>,
  ];
  const legend = phases.map((phase) => (
    <Group key={phase} gap={4} fz="xs">
      <ColorSwatch color={colorOf(phase)} size={10} withShadow={false} />
      {phase}
    </Group>
  ));
  return (
    <Panel title="Execution by shard" actions={legend}>
      <Table.ScrollContainer minWidth={0} maxHeight={320} type="native">
        <Table
          data={{
            head: ["Shard", "Plan", "ef", "Matching", "Compared", "Time"],
            body: [...steps].sort((a, b) => a.shard - b.shard).map(row),
          }}
        />
      </Table.ScrollContainer>
    </Panel>
  );
}
