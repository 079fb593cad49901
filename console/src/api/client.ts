// The only module that sends requests to the server.

import { parseJson, toJson } from "./json";
import type { Envelope } from "./types";

const API_KEY_STORAGE_KEY = "vectron-api-key";

/** The API key. It is kept until the browser tab is closed, and is never put into a URL. */
export const apiKey = {
  get: () => sessionStorage.getItem(API_KEY_STORAGE_KEY) ?? "",
  set: (key: string) => sessionStorage.setItem(API_KEY_STORAGE_KEY, key),
};

/** Dispatched on `window` when the server responds with 401. */
export const UNAUTHORIZED_EVENT = "vectron-unauthorized";

export class ApiError extends Error {
  /** `status` is the HTTP status, or 0 if there was no response. */
  constructor(
    readonly status: number,
    message: string,
    readonly reason?: string,
  ) {
    super(message);
  }
}

export const hasStatus = (error: unknown, ...statuses: number[]) =>
  error instanceof ApiError && statuses.includes(error.status);

/** True if the server lacks the route or the feature. */
export const isUnsupported = (error: unknown) =>
  hasStatus(error, 404, 501) || (error instanceof ApiError && error.reason === "UNSUPPORTED");

/** Sends a request. Throws ApiError unless the response is a success. */
export async function send(method: string, path: string, body?: unknown, signal?: AbortSignal) {
  const headers = new Headers({ "content-type": "application/json" });
  if (apiKey.get()) headers.set("api-key", apiKey.get());
  const response = await fetch(path, { method, headers, signal, body: toJson(body) }).catch(() => {
    throw new ApiError(0, `The node at ${location.host} does not respond.`);
  });
  if (response.ok) return response;
  if (response.status === 401) dispatchEvent(new Event(UNAUTHORIZED_EVENT));
  const failure = await response.json().catch(() => null);
  const { error = `HTTP status ${response.status}`, reason } = failure?.status ?? {};
  throw new ApiError(response.status, error, reason);
}

/** Like `send`, but decodes the JSON response. */
export async function request<T>(...args: Parameters<typeof send>) {
  return parseJson(await (await send(...args)).text()) as Envelope<T>;
}

/** Returns the result of a GET request. The timeout turns a hung node into a visible error. */
export const get = async <T>(path: string) =>
  (await request<T>("GET", path, undefined, AbortSignal.timeout(15_000))).result;

/** The path of a collection, both in the REST API and in the console. */
export const collectionPath = (name: string) => `/collections/${encodeURIComponent(name)}`;

/** The console's page that searches a collection for `question`. */
export const searchPath = (name: string, question: string) =>
  `${collectionPath(name)}/points/${encodeURIComponent(question)}`;

/** The console's path to the query editor, which starts with a search for `question`, if any. */
export const queryPath = (name: string, question = "") =>
  `/query/${encodeURIComponent(name)}${question && `/${encodeURIComponent(question)}`}`;

/** Saves the response to a GET request as a file. */
export async function download(path: string, filename: string) {
  // A link streams the file to disk, but cannot send the API key header. If there is a key, the
  // file is therefore fetched into memory first.
  const href = apiKey.get() ? URL.createObjectURL(await (await send("GET", path)).blob()) : path;
  Object.assign(document.createElement("a"), { href, download: filename }).click();
  if (href !== path) setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
