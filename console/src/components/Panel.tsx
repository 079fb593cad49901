import { Group, Paper, Stack, Text, Title } from "@mantine/core";
import type { ReactNode } from "react";

/** A titled section of a page. `actions` appear to the right of the title. */
export function Panel(props: { title: string; actions?: ReactNode; children: ReactNode }) {
  return (
    <Paper component="section" aria-label={props.title} p="md" miw={0}>
      <Stack gap="sm">
        <Group justify="space-between">
          <Title order={2} size="h5">
            {props.title}
          </Title>
          <Group gap="xs">{props.actions}</Group>
        </Group>
        {props.children}
      </Stack>
    </Paper>
  );
}

/** A card that shows one statistic. */
export function Stat(props: { label: string; value: string; note?: string; children?: ReactNode }) {
  return (
    <Paper role="group" aria-label={props.label} p="md" miw={0}>
      <Text size="sm" c="dimmed">
        {props.label}
      </Text>
      <Group gap="xs" align="baseline">
        <Text fz={24} fw={600}>
          {props.value}
        </Text>
        <Text size="xs" c="dimmed">
          {props.note}
        </Text>
      </Group>
      {props.children}
    </Paper>
  );
}
