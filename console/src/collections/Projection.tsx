import { Box, ColorSwatch, Group, NativeSelect, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useMemo, useState } from "react";

import type { CollectionProps, Point } from "../api/types";
import {
  denseFields,
  pointsWithVector,
  type VectorField,
  vectorFieldOptions,
} from "../api/vectors";
import { Scatter } from "../components/charts";
import { Panel } from "../components/Panel";
import { showPoint } from "../components/PointDialog";
import { Empty, QueryResult } from "../components/states";
import { plural } from "../format";
import { colorGroups, defaultField, payloadColumns } from "./coloring";

const POINTS_MIN = 5;

type ProjectedPoint = Point & { x: number; y: number };

/** Samples points and projects them to 2D. Returns an empty list if there are too few. */
async function project(name: string, field: VectorField, limit: number, signal: AbortSignal) {
  const sample = { query: { sample: "random" }, limit, with_payload: true };
  const points = await pointsWithVector(name, field.name, sample, signal);
  if (points.length < POINTS_MIN) return [];
  const worker = new Worker(new URL("./umap.worker.ts", import.meta.url), { type: "module" });
  const positions = await new Promise<number[][]>((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = () => reject(new Error("The projection could not be computed."));
    signal.onabort = () => reject(signal.reason);
    worker.postMessage({ vectors: points.map(({ vector }) => vector), distance: field.distance });
  }).finally(() => worker.terminate());
  return points.map(({ id, shard_key, payload }, i): ProjectedPoint => ({
    id,
    shard_key,
    payload,
    x: positions[i][0],
    y: positions[i][1],
  }));
}

function Plot({ name, points }: { name: string; points: ProjectedPoint[] }) {
  const columns = useMemo(() => payloadColumns(points), [points]);
  const [field, setField] = useState(() => defaultField(columns) ?? "");
  const groups = useMemo(
    () => colorGroups(points.length, columns.get(field)),
    [points, columns, field],
  );
  const pointAt = (at: { datasetIndex: number }, index: number) =>
    points[groups[at.datasetIndex].members[index]];
  const datasets = groups.map(({ label, color, members }) => ({
    label,
    data: members.map((i) => ({ x: points[i].x, y: points[i].y })),
    backgroundColor: `${color}cc`,
    borderWidth: 0,
    pointRadius: 4,
    pointHoverRadius: 7,
  }));
  return (
    <Group align="flex-start">
      <Box h={520} flex="1 1 400px" miw={0}>
        <Scatter
          aria-label={`Projection of ${plural(points.length, "point")}`}
          data={{ datasets }}
          options={{
            scales: { x: { display: false }, y: { display: false } },
            onClick: (_, [hit]) => hit && showPoint(name, pointAt(hit, hit.index)),
            plugins: {
              tooltip: {
                callbacks: {
                  label: (at) => `Point ${pointAt(at, at.dataIndex).id}: ${at.dataset.label}`,
                },
              },
            },
          }}
        />
      </Box>
      <Stack w={220} gap="sm">
        <NativeSelect
          label="Color by"
          data={[{ value: "", label: "(nothing)" }, ...[...columns.keys()].filter(Boolean).sort()]}
          value={field}
          onChange={(event) => setField(event.target.value)}
        />
        <Stack gap={6} role="list" aria-label="Legend">
          {groups.map(({ label, color, members }) => (
            <Group key={color} role="listitem" gap="xs" wrap="nowrap">
              <ColorSwatch color={color} size={12} withShadow={false} />
              <Text size="sm" flex={1} truncate>
                {label}
              </Text>
              <Text size="xs" c="dimmed">
                {members.length}
              </Text>
            </Group>
          ))}
        </Stack>
        <Text size="xs" c="dimmed">
          UMAP keeps similar points together. Distances between clusters mean little. Click a point
          to see its payload.
        </Text>
      </Stack>
    </Group>
  );
}

export function Projection({ name, collection }: CollectionProps) {
  const fields = denseFields(collection);
  const [fieldName, setFieldName] = useState("");
  const [limit, setLimit] = useState(1000);
  const field = fields.find((each) => each.name === fieldName) ?? fields.at(0);
  const query = useQuery({
    queryKey: ["projection", name, field?.name, limit],
    queryFn: ({ signal }) => project(name, field!, limit, signal),
    enabled: field !== undefined,
    gcTime: 0,
  });
  if (!field) return <Empty title="Only dense vectors can be projected" />;
  const actions = (
    <>
      {fields.length > 1 && (
        <NativeSelect
          size="xs"
          aria-label="Vector"
          data={vectorFieldOptions(fields)}
          value={field.name}
          onChange={(event) => setFieldName(event.target.value)}
        />
      )}
      <NativeSelect
        size="xs"
        aria-label="Sample size"
        data={[300, 1000, 3000].map((n) => ({
          value: `${n}`,
          label: `Up to ${plural(n, "point")}`,
        }))}
        value={limit}
        onChange={(event) => setLimit(Number(event.target.value))}
      />
    </>
  );
  return (
    <Panel title="A random sample in two dimensions" actions={actions}>
      <QueryResult query={query}>
        {(points) =>
          points.length > 0 ? (
            <Plot name={name} points={points} />
          ) : (
            <Empty title="Too few points">
              A projection needs at least {POINTS_MIN} points with a vector in this field.
            </Empty>
          )
        }
      </QueryResult>
    </Panel>
  );
}
