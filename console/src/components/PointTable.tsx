// Payloads are untrusted. They are only ever rendered as React text, never as HTML or links.

import { Anchor, Button, Code, Table, Text } from "@mantine/core";
import { modals } from "@mantine/modals";

import { toJson } from "../api/json";
import type { Point } from "../api/types";
import { truncate } from "../format";

export function showPoint({ id, payload }: Point) {
  modals.open({
    title: `Point ${id}`,
    size: "lg",
    children: (
      <Code block style={{ whiteSpace: "pre-wrap", overflowWrap: "anywhere" }}>
        {truncate(toJson(payload ?? {}, 2), 200_000)}
      </Code>
    ),
  });
}

function PayloadPreview({ payload }: Pick<Point, "payload">) {
  return (
    <Text size="sm" lineClamp={2} style={{ overflowWrap: "anywhere" }}>
      {Object.entries(payload ?? {})
        .slice(0, 20)
        .map(([key, value]) => (
          <Text span inherit key={key} mr="md">
            <Text span inherit c="dimmed">
              {truncate(key, 50)}:
            </Text>
            &nbsp;
            <bdi>{truncate(typeof value === "string" ? value : toJson(value), 200)}</bdi>
          </Text>
        ))}
    </Text>
  );
}

export function PointTable(props: {
  points: Point[];
  maxHeight?: number;
  onFindSimilar?: (point: Point) => void;
}) {
  const { points, maxHeight, onFindSimilar } = props;
  const hasScores = points.some(({ score }) => score !== undefined);
  const hasTenants = points.some(({ shard_key }) => shard_key !== undefined);
  return (
    <Table.ScrollContainer minWidth={0} maxHeight={maxHeight} type="native">
      <Table highlightOnHover>
        <Table.Thead>
          <Table.Tr>
            <Table.Th miw={80}>ID</Table.Th>
            {hasTenants && <Table.Th miw={90}>Tenant</Table.Th>}
            {hasScores && <Table.Th miw={90}>Score</Table.Th>}
            <Table.Th w="100%" miw={200}>
              Payload
            </Table.Th>
            {onFindSimilar && <Table.Td />}
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>
          {points.map((point) => (
            <Table.Tr key={toJson([point.id, point.shard_key])}>
              <Table.Td style={{ whiteSpace: "nowrap" }}>
                <Anchor component="button" size="sm" onClick={() => showPoint(point)}>
                  {truncate(String(point.id), 40)}
                </Anchor>
              </Table.Td>
              {hasTenants && <Table.Td>{truncate(String(point.shard_key), 40)}</Table.Td>}
              {hasScores && <Table.Td>{Number(point.score).toPrecision(6)}</Table.Td>}
              <Table.Td>
                <PayloadPreview payload={point.payload} />
              </Table.Td>
              {onFindSimilar && (
                <Table.Td>
                  <Button variant="subtle" size="compact-xs" onClick={() => onFindSimilar(point)}>
                    Find similar
                  </Button>
                </Table.Td>
              )}
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Table.ScrollContainer>
  );
}
