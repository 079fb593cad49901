import type { Collection } from "../api/types";
import { denseFields, using } from "../api/vectors";

// The same defaults as in python/vectron/data/search.py.
const BM25 = { model: "qdrant/bm25", options: { tokenizer: "multilingual" } };
const HYBRID_CANDIDATES = 100;
const LOCATION_FIELDS = ["path", "section"];
const LOCATION_WEIGHT = 0.25;
const HIGHLIGHT = { length: 300 };

export interface TextSearch {
  label: string;
  /** Returns the part of a query's body that searches for `text`. */
  query: (text: string, filter?: object) => object;
}

/**
 * Returns the ways to search a collection by text, the best first. A dense field needs a recorded
 * model. Without a text index that has scoring, a sparse field is taken for BM25 if it has the
 * modifier that BM25 needs.
 */
export function textSearches(collection: Collection): TextSearch[] {
  const { embedding_models = {}, params } = collection.config;
  const search = (kind: string, fields: string[], model?: object) =>
    fields.map((name): TextSearch => ({
      label: fields.length > 1 ? `${kind} (${name})` : kind,
      query: (text, filter) => ({ query: { text, ...model }, ...using(name), filter }),
    }));
  const embedded = denseFields(collection)
    .map(({ name }) => name)
    .filter((name) => Object.hasOwn(embedding_models, name));
  const weighted = Object.entries(params.sparse_vectors ?? {})
    .filter(([, { modifier }]) => modifier === "idf")
    .map(([name]) => name);
  const fields = Object.entries(collection.payload_schema)
    .filter(([, { params }]) => params?.scoring)
    .map(([name]) => [name, LOCATION_FIELDS.includes(name) ? LOCATION_WEIGHT : 1]);
  const fullText: TextSearch = {
    label: "Keyword",
    query: (query, filter) => ({
      query: { text: { query, fields: Object.fromEntries(fields), typos: true } },
      filter,
    }),
  };
  const dense = search("Dense", embedded);
  const keyword = fields.length > 0 ? [fullText] : search("Keyword", weighted, BM25);
  const hybrid: TextSearch = {
    label: "Hybrid",
    query: (text, filter) => ({
      prefetch: [...dense, ...keyword].map((each) => ({
        ...each.query(text, filter),
        limit: HYBRID_CANDIDATES,
      })),
      query: { fusion: "dbsf" },
    }),
  };
  const highlighted = ({ label, query }: TextSearch): TextSearch => ({
    label,
    query: (...args) => ({ ...query(...args), ...(fields.length > 0 && { highlight: HIGHLIGHT }) }),
  });
  const fused = dense.length > 0 && keyword.length > 0 ? [hybrid] : [];
  return [...fused.map(highlighted), ...dense, ...keyword.map(highlighted)];
}
