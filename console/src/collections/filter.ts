// The filter box's shorthand, such as `color = red and price < 10`. Whatever it does not understand
// is an error, because a guess would produce a plausible but wrong result.

import { parseJson, parseObject } from "../api/json";

const TOKEN = /"(?:[^"\\]|\\.)*"|'[^']*'|[=!<>]=|[^\s=!<>"'(),&|*]+|\S/g;
const WORD = /^[^\s=!<>"'(),&|*]/;
const VALUE = /^[^\s=!<>"'(),&|*[{]/;
const QUOTED = /^(".*"|'.*')$/s;
const INTEGER = /^(0|-?[1-9]\d*)$/;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const DATE = /^\d{4}-\d\d-\d\d/;
const DAY = /^\d{4}-\d\d-\d\d$/;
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

/** The last instant of a day such as 2025-12-31, at the server's precision. */
const endOf = (day: string) => `${day}T23:59:59.999999Z`;

/** Without quotes, `10115` matches both the number and the string, and `true` likewise. */
function equals(key: string, token: string) {
  const text = unquote(token);
  const should: object[] = [{ key, match: { value: text } }];
  if (token === "null") {
    should.push({ is_null: { key } });
  } else if (INTEGER.test(token) || token === "true" || token === "false") {
    should.push({ key, match: { value: parseJson(token) } });
  } else if (NUMBER.test(token)) {
    should.push({ key, range: { gte: Number(token), lte: Number(token) } });
  } else if (DAY.test(token)) {
    should.push({ key, range: { gte: token, lte: endOf(token) } });
  }
  if (/^id$/i.test(key) && text) {
    should.push({ has_id: [INTEGER.test(token) && Number(token) >= 0 ? parseJson(token) : text] });
  }
  return { should };
}

function condition(key: string, operator: string, token: string) {
  const bound = BOUNDS.get(operator);
  if (!bound) return operator === "!=" ? { must_not: [equals(key, token)] } : equals(key, token);
  if (NUMBER.test(token)) return { key, range: { [bound]: parseJson(token) } };
  const date = unquote(token);
  if (!DATE.test(date)) {
    throw new Error(`${operator} needs a number or a date such as 2025-12-31, not ${token}.`);
  }
  const isEnd = DAY.test(date) && (bound === "lte" || bound === "gt");
  return { key, range: { [bound]: isEnd ? endOf(date) : date } };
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
    const key = take("a field name", WORD, QUOTED).replace(/^'(.*)'$/s, '"$1"');
    const operator = take("one of = != < <= > >=", /^([=<>]=?|!=)$/);
    alternatives.at(-1)!.must.push(condition(key, operator, take("a value", VALUE, QUOTED)));
    if (tokens.length === 0) return { should: alternatives };
    if (/^or$/i.test(take("“and” or “or”", /^(and|or)$/i))) alternatives.push({ must: [] });
  }
}
