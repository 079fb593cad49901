// Groups points by a payload field, so that a chart can give each group a color.

import { isObject, toJson } from "../api/json";
import type { Point } from "../api/types";
import { GRAY, PALETTE } from "../components/charts";
import { sum, truncate } from "../format";

const FIELDS_MAX = 200;
const DEPTH_MAX = 4;
const RANGE_COLORS = ["#5f3dc4", "#1c7ed6", "#12b886", "#94d82d", "#fcc419"];

export interface ColorGroup {
  label: string;
  color: string;
  /** Positions in the list of points. */
  members: number[];
}

/** Maps a payload field's path, such as "author.name", to its values, keyed by point position. */
export type Columns = Map<string, Map<number, unknown>>;

export function payloadColumns(points: Point[]): Columns {
  const columns: Columns = new Map();
  function visit(position: number, path: string[], value: unknown) {
    if (isObject(value)) {
      if (path.length === DEPTH_MAX) return;
      for (const [key, child] of Object.entries(value)) visit(position, [...path, key], child);
    } else if (value != null) {
      const field = path.join(".");
      if (!columns.has(field) && columns.size < FIELDS_MAX) columns.set(field, new Map());
      columns.get(field)?.set(position, value);
    }
  }
  points.forEach(({ payload }, position) => visit(position, [], payload));
  return columns;
}

/** Groups point positions by field value. The most frequent value comes first. */
function categories(column: Map<number, unknown>) {
  const members = new Map<string, number[]>();
  for (const [position, value] of column) {
    const label = typeof value === "string" ? value : toJson(value);
    if (!members.has(label)) members.set(label, []);
    members.get(label)!.push(position);
  }
  return [...members].sort((a, b) => b[1].length - a[1].length);
}

/**
 * Picks the field to color by: the one whose most frequent values have the highest entropy. A field
 * scores low if all its values are equal or all are different.
 */
export function defaultField(columns: Columns) {
  const scores = [...columns].map(([field, column]) => {
    const counts = categories(column)
      .slice(0, PALETTE.length)
      .map(([, members]) => members.length);
    return { field, bits: sum(counts.map((count) => count * Math.log2(column.size / count))) };
  });
  return scores.sort((a, b) => b.bits - a.bits)[0]?.field;
}

/** Splits numbers into ranges with about equally many points. Equal numbers stay together. */
function ranges(column: Map<number, number>): ColorGroup[] {
  const sorted = [...column.values()].sort((a, b) => a - b);
  const bounds = RANGE_COLORS.map(
    (_, i) => sorted[Math.floor((i * sorted.length) / RANGE_COLORS.length)],
  );
  return RANGE_COLORS.map((color, i) => ({
    label: `from ${bounds[i].toLocaleString("en-US", { maximumSignificantDigits: 6 })}`,
    color,
    members: [...column]
      .filter(([, value]) => value >= bounds[i] && value < (bounds[i + 1] ?? Infinity))
      .map(([position]) => position),
  }));
}

export function colorGroups(pointCount: number, column?: Map<number, unknown>): ColorGroup[] {
  const positions = [...Array(pointCount).keys()];
  if (!column) return [{ label: "all points", color: PALETTE[0], members: positions }];
  const values = categories(column);
  const isContinuous =
    values.length > PALETTE.length && [...column.values()].every((x) => typeof x === "number");
  const groups = isContinuous
    ? ranges(column as Map<number, number>)
    : values
        .slice(0, PALETTE.length)
        .map(([label, members], i) => ({ label: truncate(label, 40), color: PALETTE[i], members }));
  const colored = new Set(groups.flatMap(({ members }) => members));
  const rest = positions.filter((position) => !colored.has(position));
  return [...groups, { label: "other or missing", color: GRAY, members: rest }].filter(
    ({ members }) => members.length > 0,
  );
}
