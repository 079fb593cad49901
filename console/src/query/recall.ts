// Measures the recall of approximate search, with stored vectors as the queries.

import { queryPoints } from "../api/queries";
import type { Collection, Point } from "../api/types";
import { denseFields, pointsWithVector, using } from "../api/vectors";
import { sum } from "../format";

const QUERY_COUNT = 40;
const EF_VALUES = [16, 32, 64, 128, 256, 512, 1024, 2048];

export interface Measurement {
  ef: number;
  recall: number;
  /** The median of the server's processing times. */
  seconds: number;
}

export interface RecallReport {
  k: number;
  queryCount: number;
  exactSeconds: number;
  /** True if every shard scanned its points, so that `ef` had no effect. */
  isScan: boolean;
  /** In order of increasing `ef`, up to the first `ef` that reaches a recall of 100%. */
  measurements: Measurement[];
}

const median = (values: number[]) => [...values].sort((a, b) => a - b)[values.length >> 1];

/** Counts the hits that are in `truth`, or have the same score as the last point in `truth`. */
function countCorrect(hits: Point[], truth: Point[]) {
  const ids = new Set(truth.map(({ id }) => id));
  return hits.filter(({ id, score }) => ids.has(id) || score === truth.at(-1)?.score).length;
}

/** Takes `using`, `filter`, `shard_key` and `limit` from `body`. Sends one request at a time. */
export async function measureRecall(
  name: string,
  collection: Collection,
  body: Record<string, unknown>,
  signal: AbortSignal,
  onProgress: (step: string) => void,
): Promise<RecallReport> {
  const field = denseFields(collection).find((each) => each.name === (body.using ?? ""));
  if (!field) throw new Error('Recall needs a dense vector field. Choose one with "using".');
  const { filter, shard_key } = body;
  const k = Number(body.limit ?? 10);
  const sample = { query: { sample: "random" }, filter, shard_key, limit: QUERY_COUNT };
  const queries = await pointsWithVector(name, field.name, sample, signal);
  const common = { ...using(field.name), filter, shard_key, limit: k + 1, explain: true };

  async function searchAll(params: object) {
    const searches = [];
    for (const { id, vector } of queries) {
      const response = await queryPoints(name, { ...common, query: vector, params }, signal);
      // Every point finds itself, which would inflate the recall.
      const hits = response.result.points.filter((hit) => hit.id !== id).slice(0, k);
      searches.push({ hits, seconds: response.time, steps: response.explanations ?? [] });
    }
    return searches;
  }

  onProgress("Running exact searches");
  const exact = await searchAll({ exact: true });
  const neighborCount = sum(exact.map(({ hits }) => hits.length));
  if (neighborCount === 0) throw new Error("Too few points match to measure recall.");

  const measurements: Measurement[] = [];
  let isScan = true;
  // The server raises `ef` to at least k, so smaller values would give the same results.
  for (const ef of new Set(EF_VALUES.map((value) => Math.max(value, k)))) {
    onProgress(`Searching with hnsw_ef ${ef}`);
    const searches = await searchAll({ hnsw_ef: ef });
    const correct = sum(searches.map(({ hits }, i) => countCorrect(hits, exact[i].hits)));
    const seconds = median(searches.map((search) => search.seconds));
    measurements.push({ ef, recall: correct / neighborCount, seconds });
    isScan &&= searches.every(({ steps }) => steps.every(({ plan }) => !/^(hnsw|ivf)/.test(plan)));
    if (correct >= neighborCount) break;
  }
  const exactSeconds = median(exact.map(({ seconds }) => seconds));
  return { k, queryCount: queries.length, exactSeconds, isScan, measurements };
}
