import { toJson } from "../api/json";
import { queryPoints } from "../api/queries";
import type { Collection, Point } from "../api/types";
import { pointsWithVector, using, vectorFields } from "../api/vectors";
import { textSearches } from "../collections/textSearch";

/** Indents JSON, but keeps each list of numbers on one line. */
const format = (body: object) =>
  toJson(body, 2).replace(/\[\n[-+\d.e,\s]+\]/g, (list) =>
    list.replace(/\s/g, "").replaceAll(",", ", "),
  );

/** A filter that the point matches, preferably on an indexed field. */
function filterFor(point: Point, collection: Collection) {
  const candidates = Object.entries(point.payload ?? {}).filter(
    ([key, value]) =>
      /^\w+$/.test(key) &&
      (typeof value === "string" ? value.length <= 100 : Number.isInteger(value)),
  );
  const entry =
    candidates.find(([key]) => Object.hasOwn(collection.payload_schema, key)) ?? candidates.at(0);
  return entry && { must: [{ key: entry[0], match: { value: entry[1] } }] };
}

/**
 * Returns example queries, keyed by title. They use the collection's data and need no editing. The
 * first ones search for `question`, unless it is empty.
 */
export async function loadExamples(name: string, collection: Collection, question: string) {
  const field = vectorFields(collection).at(0);
  const first = { limit: 3, with_payload: true };
  const points: Point[] = field
    ? await pointsWithVector(name, field.name, first)
    : (await queryPoints(name, first)).result.points;
  const [point] = points;
  const filter = point && filterFor(point, collection);
  const examples: Record<string, object> = {};
  for (const { label, query } of question ? textSearches(collection) : []) {
    examples[`Your question: ${label}`] = query(question);
  }
  if (field && point) {
    const { shard_key } = point;
    const vector = { ...using(field.name), shard_key };
    const ids = points.filter((each) => each.shard_key === shard_key).map(({ id }) => id);
    examples["Nearest to a point"] = { ...vector, query: point.id };
    examples["Nearest to a vector"] = { ...vector, query: point.vector };
    if (filter) examples["Nearest, with a filter"] = { ...vector, query: point.id, filter };
    examples["Exact search"] = { ...vector, query: point.id, params: { exact: true } };
    examples["Recommend from examples"] = {
      ...vector,
      query: { recommend: { positive: ids.slice(0, 2), negative: ids.slice(2) } },
    };
    if (field.kind === "dense") {
      examples["Diverse results (MMR)"] = {
        ...vector,
        query: { nearest: point.id, mmr: { diversity: 0.5, candidates_limit: 100 } },
      };
    }
  }
  if (filter) examples["Filter only"] = { filter };
  examples["Random sample"] = { query: { sample: "random" } };
  return Object.fromEntries(
    Object.entries(examples).map(([title, body]) => [
      title,
      format({ limit: 10, with_payload: true, ...body }),
    ]),
  );
}
