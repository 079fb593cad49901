// Helpers for a collection's vector fields. The API uses a different JSON shape for a collection
// with a single unnamed vector field. In this module, that field has the name "".

import { isObject } from "./json";
import { queryPoints } from "./queries";
import type { Collection, Point, VectorParams } from "./types";

export interface VectorField extends Partial<VectorParams> {
  name: string;
  kind: "dense" | "multivector" | "sparse";
}

export function vectorFields(collection: Collection): VectorField[] {
  const { vectors, sparse_vectors } = collection.config.params;
  const named = typeof vectors?.size === "number" ? { "": vectors } : vectors;
  return [
    ...Object.entries((named ?? {}) as Record<string, VectorParams>).map(
      ([name, params]): VectorField => ({
        ...params,
        name,
        kind: params.multivector_config ? "multivector" : "dense",
      }),
    ),
    ...Object.keys(sparse_vectors ?? {}).map((name): VectorField => ({ name, kind: "sparse" })),
  ];
}

export const denseFields = (collection: Collection) =>
  vectorFields(collection).filter(({ kind }) => kind === "dense");

/** Options for a dropdown that chooses a vector field. */
export const vectorFieldOptions = (fields: VectorField[]) =>
  fields.map(({ name }) => ({ value: name, label: name || "(unnamed)" }));

/** The `using` field of a query. */
export const using = (name: string) => (name ? { using: name } : {});

/**
 * Runs the query `body` and returns each point with its vector from the vector field `name`. Skips
 * points that have no vector in that field.
 */
export async function pointsWithVector<Vector = number[]>(
  collection: string,
  name: string,
  body: object,
  signal?: AbortSignal,
) {
  const withVector = { ...body, with_vector: name ? [name] : true };
  const { result } = await queryPoints(collection, withVector, signal);
  return result.points.flatMap((point): (Point & { vector: Vector })[] => {
    const vector = isObject(point.vector) ? point.vector[name] : point.vector;
    return vector ? [{ ...point, vector: vector as Vector }] : [];
  });
}
