import { Progress, Stack, Text } from "@mantine/core";

import type { Collection, DerivedVectors as Field } from "../api/types";
import { Panel } from "../components/Panel";
import { formatCount } from "../format";

const STATES: Record<string, string> = {
  filling: "next model",
  held: "next model, waiting for the switch",
  blocked: "next model, blocked because points would lose their vector",
  switching: "next model, about to take over",
  kept: "previous model",
};

function ModelProgress({ title, field }: { title: string; field: Field }) {
  const { embedded_count: embedded, pending_count: pending = 0, rejected_count: rejected } = field;
  return (
    <Stack gap={4}>
      <Text size="sm">
        {title}: {field.model}, from {field.source?.join(", ")}
      </Text>
      {embedded !== undefined && (
        <>
          <Progress
            value={pending ? (100 * embedded) / (embedded + pending) : 100}
            animated={pending > 0}
            aria-label={`Embedding progress of ${field.model}`}
          />
          <Text size="xs" c="dimmed">
            {formatCount(embedded)} embedded, {formatCount(pending)} pending
            {rejected ? `, ${formatCount(rejected)} rejected` : ""}
          </Text>
        </>
      )}
      {field.error && (
        <Text size="xs" c="red">
          {field.error}
        </Text>
      )}
    </Stack>
  );
}

/** Shows how far each derived field is, and its other model during a change of model. */
export function DerivedVectors({ collection }: { collection: Collection }) {
  if (!collection.derived_vectors) return null;
  return (
    <Panel title="Derived vectors">
      <Stack>
        {Object.entries(collection.derived_vectors).map(([name, field]) => (
          <Stack key={name}>
            {field.model && <ModelProgress title={name || "(unnamed)"} field={field} />}
            {field.alternate && (
              <ModelProgress
                title={`${name || "(unnamed)"} (${STATES[field.alternate.state]})`}
                field={field.alternate}
              />
            )}
          </Stack>
        ))}
      </Stack>
    </Panel>
  );
}
