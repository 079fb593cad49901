// The filter box's shorthand, such as `color = red and price < 10`. Whatever it does not understand
// is an error, because a guess would produce a plausible but wrong result.

import { parseJson, parseObject } from "../api/json";

const TOKEN = /"(?:[^"\\]|\\.)*"|'[^']*'|[=!<>]=|[^\s=!<>"'(),&|*]+|\S/g;
const WORD = /^[^\s=!<>"'(),&|*]/;
const QUOTED = /^(".*"|'.*')$/s;
const INTEGER = /^(0|-?[1-9]\d*)$/;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const DATE = /^\d{4}-\d\d-\d\d/;
const BOUNDS = new Map([
  ["<", "lt"],
  ["<=", "lte"],
  [">", "gt"],
  [">=", "gte"],
]);

function unquote(token: string) {
  if (!QUOTED.test(token)) return token;
  return token.startsWith('"') ? (parseJson(token) as string) : token.slice(1, -1);
}

/** Without quotes, `10115` matches both the number and the string, and `true` likewise. */
function equals(key: string, token: string): object {
  const asText = { key, match: { value: unquote(token) } };
  if (token === "null") return { should: [{ is_null: { key } }, asText] };
  if (INTEGER.test(token) || token === "true" || token === "false") {
    return { should: [{ key, match: { value: parseJson(token) } }, asText] };
  }
  if (!NUMBER.test(token)) return asText;
  return { should: [{ key, range: { gte: Number(token), lte: Number(token) } }, asText] };
}

function condition(key: string, operator: string, token: string) {
  const bound = BOUNDS.get(operator);
  if (!bound) return operator === "!=" ? { must_not: [equals(key, token)] } : equals(key, token);
  if (NUMBER.test(token)) return { key, range: { [bound]: parseJson(token) } };
  if (DATE.test(unquote(token))) return { key, range: { [bound]: unquote(token) } };
  throw new Error(`${operator} needs a number or a date such as 2025-12-31, not ${token}.`);
}

/** Accepts a filter in JSON or in shorthand, where `and` binds more tightly than `or`. */
export function parseFilter(text: string): object | undefined {
  if (!text) return undefined;
  if (text.startsWith("{")) return parseObject(text, "The filter");
  const tokens: string[] = text.match(TOKEN) ?? [];
  function take(what: string, ...patterns: RegExp[]) {
    const token = tokens.shift();
    if (token !== undefined && patterns.some((pattern) => pattern.test(token))) return token;
    throw new Error(
      `The filter ${token ? `has “${token}” in place of` : "ends without"} ${what}. ` +
        "Quote a value that has spaces or symbols, or write the filter in JSON.",
    );
  }
  const alternatives = [{ must: [] as object[] }];
  while (true) {
    const key = take("a field name", WORD, /^".*"$/);
    const operator = take("one of = != < <= > >=", /^([=<>]=?|!=)$/);
    alternatives.at(-1)!.must.push(condition(key, operator, take("a value", WORD, QUOTED)));
    if (tokens.length === 0) return { should: alternatives };
    if (/^or$/i.test(take("“and” or “or”", /^(and|or)$/i))) alternatives.push({ must: [] });
  }
}
