import { Badge } from "@mantine/core";

import type { Collection } from "../api/types";
import type { VectorField } from "../api/vectors";

const STATUSES = {
  green: { children: "ready", color: "teal" },
  yellow: { children: "indexing", color: "yellow" },
  red: { children: "failed", color: "red" },
};

export const StatusBadge = ({ collection }: { collection: Collection }) => (
  <Badge {...STATUSES[collection.status]} />
);

export function describeVectorField({ name, kind, size, distance }: VectorField) {
  const parts = [size && `${size} × ${distance}`, kind !== "dense" && kind].filter(Boolean);
  return `${name && `${name}: `}${parts.join(", ")}`;
}
