// Derives request rate and latency from consecutive scrapes of /metrics.

/** The operations on points. The console's own polling is not among them. */
const DATA_OPERATION = /operation="(write|search|query|get|scroll|count|aggregate)"/;

export interface MetricsScrape {
  timeMs: number;
  /** The metrics that have no labels. */
  gauges: Map<string, number>;
  /** The cumulative number of data requests, by the upper bound of their latency in seconds. */
  buckets: Map<number, number>;
}

/** Parses the Prometheus text format. */
export function parseScrape(text: string, timeMs: number): MetricsScrape {
  const scrape: MetricsScrape = { timeMs, gauges: new Map(), buckets: new Map() };
  for (const [, name, labels, value] of text.matchAll(/^(\w+)(\{.*\})? (\S+)$/gm)) {
    if (!labels) {
      scrape.gauges.set(name, Number(value));
    } else if (name === "vectron_gateway_request_seconds_bucket" && DATA_OPERATION.test(labels)) {
      const bound = Number(/\ble="([^"]+)"/.exec(labels)![1].replace("+Inf", "Infinity"));
      scrape.buckets.set(bound, (scrape.buckets.get(bound) ?? 0) + Number(value));
    }
  }
  return scrape;
}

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
