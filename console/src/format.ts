export const formatCount = (count: number) => count.toLocaleString("en-US");

/** Returns "1 shard" or "1,200 shards". */
export const plural = (count: number, noun: string) =>
  `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;

/** Rounds to three significant digits, but keeps the whole integer part. */
export const formatNumber = (value: number) =>
  value >= 100 ? formatCount(Math.round(value)) : String(Number(value.toPrecision(3)));

export const formatSeconds = (seconds: number) =>
  seconds < 1 ? `${formatNumber(seconds * 1000)} ms` : `${formatNumber(seconds)} s`;

export const formatMicroseconds = (us: number) => formatSeconds(us / 1e6);

export function formatBytes(bytes: number) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), units.length - 1);
  return `${formatNumber(bytes / 1024 ** power)} ${units[power]}`;
}

/** Shortens a time in RFC 3339 format to whole seconds. */
export const formatTime = (time?: string) => time?.slice(0, 19).replace("T", " ");

export const truncate = (text: string, length: number) =>
  text.length > length ? `${text.slice(0, length)}…` : text;

export const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);
