// Derives request rate, latency and recall from consecutive scrapes of /metrics.

import { useQuery } from "@tanstack/react-query";

import { send } from "../api/client";
import { pollEvery, queryClient } from "../api/queries";

const INTERVAL_MS = 2000;
const HISTORY_MS = 120_000;

/** The operations on points. The console's own polling is not among them. */
const DATA_OPERATION = /operation="(write|search|query|get|scroll|count|aggregate)"/;

export interface MetricsScrape {
  timeMs: number;
  /** The metrics that have no labels. */
  gauges: Map<string, number>;
  /** The cumulative number of data requests, by the upper bound of their latency in seconds. */
  buckets: Map<number, number>;
  /** The counters of live recall by collection, such as `samples`. */
  recall: Map<string, Record<string, number>>;
}

/** Parses the Prometheus text format. */
function parseScrape(text: string, timeMs: number): MetricsScrape {
  const scrape: MetricsScrape = {
    timeMs,
    gauges: new Map(),
    buckets: new Map(),
    recall: new Map(),
  };
  for (const [, name, labels, value] of text.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    if (!labels) {
      scrape.gauges.set(name, Number(value));
    } else if (name === "vectron_gateway_request_seconds_bucket" && DATA_OPERATION.test(labels)) {
      const bound = Number(/\ble="([^"]+)"/.exec(labels)![1].replace("+Inf", "Infinity"));
      scrape.buckets.set(bound, (scrape.buckets.get(bound) ?? 0) + Number(value));
    } else if (name.startsWith("vectron_recall_")) {
      // The label is escaped like a JSON string.
      const collection = JSON.parse(labels.slice("{collection=".length, -1)) as string;
      const counter = name.slice("vectron_recall_".length, -"_total".length);
      scrape.recall.set(collection, { ...scrape.recall.get(collection), [counter]: Number(value) });
    }
  }
  return scrape;
}

async function appendScrape() {
  const response = await send("GET", "/metrics", undefined, AbortSignal.timeout(15_000));
  const scrape = parseScrape(await response.text(), Date.now());
  const history = queryClient.getQueryData<MetricsScrape[]>(["metrics"]) ?? [];
  return [...history.filter(({ timeMs }) => timeMs > scrape.timeMs - HISTORY_MS), scrape];
}

/** The scrapes of the last two minutes from the node that serves the console, oldest first. */
export const useScrapes = () =>
  useQuery({
    queryKey: ["metrics"],
    queryFn: appendScrape,
    refetchInterval: pollEvery(INTERVAL_MS),
  });

const countBetween = (before: MetricsScrape, after: MetricsScrape, bound: number) =>
  (after.buckets.get(bound) ?? 0) - (before.buckets.get(bound) ?? 0);

/** Requests per second. Undefined if a restart has reset the counters. */
export function requestRate(before: MetricsScrape, after: MetricsScrape) {
  const count = countBetween(before, after, Infinity);
  return count < 0 ? undefined : (1000 * count) / (after.timeMs - before.timeMs);
}

/**
 * A latency quantile in seconds, interpolated within its bucket like Prometheus's
 * `histogram_quantile`. Undefined if there were no requests.
 */
export function latencyQuantile(before: MetricsScrape, after: MetricsScrape, quantile: number) {
  const rank = quantile * countBetween(before, after, Infinity);
  if (rank <= 0) return undefined;
  let lower = { bound: 0, count: 0 };
  for (const bound of after.buckets.keys()) {
    if (bound === Infinity) break;
    const count = countBetween(before, after, bound);
    if (count >= rank) {
      return lower.bound + ((bound - lower.bound) * (rank - lower.count)) / (count - lower.count);
    }
    lower = { bound, count };
  }
  return lower.bound;
}
