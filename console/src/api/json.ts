// Point ids and payloads can hold 64-bit integers, which plain JSON.parse would round. These
// functions represent them as bigint, using ECMAScript's "JSON.parse source text access" feature.

declare global {
  interface JSON {
    rawJSON(text: string): unknown;
  }
}

function reviveBigInt(_key: string, value: unknown, context?: { source?: string }) {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  if (!context?.source) throw new Error("This browser is too old to read 64-bit integers exactly.");
  return /^-?\d+$/.test(context.source) ? BigInt(context.source) : value;
}

export function parseJson(text: string): unknown {
  // A reviver makes parsing slow, and most responses do not need one.
  return JSON.parse(text, /(?<![.\d])\d{16}/.test(text) ? reviveBigInt : undefined);
}

/** Like `parseJson`, but `toJson` then writes 52.0 as it was, not as the integer 52. */
export const parseForWriting = (text: string): unknown =>
  JSON.parse(text, (key, value, context?: { source?: string }) =>
    Number.isInteger(value) && context?.source?.match(/[.e]/i)
      ? JSON.rawJSON(context.source)
      : reviveBigInt(key, value, context),
  );

export function toJson(value: unknown, indent?: number): string {
  const replace = (_key: string, each: unknown) =>
    typeof each === "bigint" ? JSON.rawJSON(String(each)) : each;
  return JSON.stringify(value, replace, indent);
}

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Parses text that the user typed. `what` names it in errors, for example "The filter". */
export function parseObject(text: string, what: string) {
  let value;
  try {
    value = parseJson(text);
  } catch (error) {
    throw new Error(`${what} is not valid JSON: ${(error as Error).message}`);
  }
  if (!isObject(value)) throw new Error(`${what} must be a JSON object.`);
  return value;
}
