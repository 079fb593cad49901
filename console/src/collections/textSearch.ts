import type { Collection } from "../api/types";
import { denseFields, using } from "../api/vectors";

export const KEYWORD_MODEL = "qdrant/bm25";
const HYBRID_CANDIDATES = 100;

export interface TextSearch {
  label: string;
  /** Returns the part of a query's body that searches for `text`. */
  query: (text: string, filter?: object) => object;
}

/**
 * Returns the ways to search a collection by text, the best first. A dense field needs a recorded
 * model, and a sparse field is taken for BM25 if it has the modifier that BM25 needs.
 */
export function textSearches(collection: Collection): TextSearch[] {
  const { embedding_models = {}, params } = collection.config;
  const search = (kind: string, fields: string[], model?: string) =>
    fields.map((name): TextSearch => ({
      label: fields.length > 1 ? `${kind} (${name})` : kind,
      query: (text, filter) => ({ query: { text, model }, ...using(name), filter }),
    }));
  const embedded = denseFields(collection)
    .map(({ name }) => name)
    .filter((name) => Object.hasOwn(embedding_models, name));
  const weighted = Object.entries(params.sparse_vectors ?? {})
    .filter(([, { modifier }]) => modifier === "idf")
    .map(([name]) => name);
  const single = [...search("Dense", embedded), ...search("Keyword", weighted, KEYWORD_MODEL)];
  if (embedded.length === 0 || weighted.length === 0) return single;
  const query: TextSearch["query"] = (text, filter) => ({
    prefetch: single.map((each) => ({ ...each.query(text, filter), limit: HYBRID_CANDIDATES })),
    query: { fusion: "rrf" },
  });
  return [{ label: "Hybrid", query }, ...single];
}
