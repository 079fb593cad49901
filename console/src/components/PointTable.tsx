// Payloads are untrusted. They are only ever rendered as React text, never as HTML or links.

import { Anchor, Button, Mark, Table, Text } from "@mantine/core";

import { toJson } from "../api/json";
import type { Highlight, Point } from "../api/types";
import { plural, truncate } from "../format";
import { showPoint } from "./PointDialog";

const FIELD_COLUMNS_MAX = 8;

/** Returns the names of the payload fields, those with highlights and the most common first. */
function fieldsOf(points: Point[]) {
  const counts = new Map<string, number>();
  for (const field of points.flatMap(({ payload }) => Object.keys(payload ?? {}))) {
    counts.set(field, (counts.get(field) ?? 0) + 1);
  }
  const marked = points.flatMap(({ highlights = [] }) => highlights.map(({ field }) => field));
  const common = [...counts].sort((a, b) => b[1] - a[1]).map(([field]) => field);
  return [...new Set([...marked, ...common])];
}

function Passage({ text, matches }: Highlight) {
  const characters = Array.from(text);
  const parts = [];
  let position = 0;
  for (const [begin, end] of matches) {
    if (end <= position) continue;
    parts.push(
      characters.slice(position, begin).join(""),
      <Mark key={end}>{characters.slice(Math.max(begin, position), end).join("")}</Mark>,
    );
    position = end;
  }
  return (
    <Text size="sm" style={{ overflowWrap: "anywhere" }}>
      <bdi>
        {parts}
        {characters.slice(position).join("")}
      </bdi>
    </Text>
  );
}

function FieldCell({ point: { payload, highlights }, field }: { point: Point; field: string }) {
  const highlight = highlights?.find((each) => each.field === field);
  if (highlight) {
    return (
      <Table.Td miw={`${Math.min(highlight.text.length + 3, 50)}ch`}>
        <Passage {...highlight} />
      </Table.Td>
    );
  }
  if (!payload || !Object.hasOwn(payload, field)) return <Table.Td />;
  const value = payload[field];
  const text = truncate(typeof value === "string" ? value : toJson(value), 200);
  // Short values stay on one line, and long ones get room for two.
  return (
    <Table.Td miw={`${Math.min(text.length + 3, 30)}ch`}>
      <Text size="sm" lineClamp={2} style={{ overflowWrap: "anywhere" }}>
        <bdi>{text}</bdi>
      </Text>
    </Table.Td>
  );
}

export function PointTable(props: {
  collection: string;
  points: Point[];
  maxHeight?: number;
  onFindSimilar?: (point: Point) => void;
}) {
  const { collection, points, maxHeight, onFindSimilar } = props;
  const fields = fieldsOf(points);
  const hiddenCount = fields.splice(FIELD_COLUMNS_MAX).length;
  const hasScores = points.some(({ score }) => score !== undefined);
  const hasTenants = points.some(({ shard_key }) => shard_key !== undefined);
  return (
    <Table.ScrollContainer minWidth={0} maxHeight={maxHeight} type="native">
      <Table highlightOnHover>
        {hiddenCount > 0 && (
          <Table.Caption ta="left">
            Select an id to see {plural(hiddenCount, "more field")}.
          </Table.Caption>
        )}
        <Table.Thead>
          <Table.Tr>
            <Table.Th miw={80}>ID</Table.Th>
            {hasTenants && <Table.Th miw={90}>Tenant</Table.Th>}
            {hasScores && <Table.Th miw={90}>Score</Table.Th>}
            {fields.map((field) => (
              <Table.Th key={field}>
                <bdi>{truncate(field, 40)}</bdi>
              </Table.Th>
            ))}
            {onFindSimilar && <Table.Td />}
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>
          {points.map((point) => (
            <Table.Tr key={toJson([point.id, point.shard_key])}>
              <Table.Td style={{ whiteSpace: "nowrap" }}>
                <Anchor component="button" size="sm" onClick={() => showPoint(collection, point)}>
                  {truncate(String(point.id), 40)}
                </Anchor>
              </Table.Td>
              {hasTenants && <Table.Td>{truncate(String(point.shard_key), 40)}</Table.Td>}
              {hasScores && <Table.Td>{Number(point.score).toPrecision(6)}</Table.Td>}
              {fields.map((field) => (
                <FieldCell key={field} point={point} field={field} />
              ))}
              {onFindSimilar && (
                <Table.Td ta="right">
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
