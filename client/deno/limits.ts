/** The limits of Deno KV that the client checks before it sends a request. The nodes check them too. */

/** Each limit has the words with which the error of Deno begins, its maximum, and its unit. */
const limits = {
  ranges: ["Too many ranges", 10, ""],
  entries: ["Too many entries", 1_000, ""],
  watchedKeys: ["Too many keys", 10, ""],
  checks: ["Too many checks", 100, ""],
  mutations: ["Too many mutations", 1_000, ""],
  readKey: ["Key too large for read", 2_049, " bytes"],
  writtenKey: ["Key too large for write", 2_048, " bytes"],
  value: ["Value too large", 65_536, " bytes"],
  queuedValue: ["Enqueue payload too large", 65_536, " bytes"],
  write: ["Total mutation size too large", 819_200, " bytes"],
} as const;

/** Throws a `TypeError` if `count` exceeds the limit. */
export function checkLimit(limit: keyof typeof limits, count: number): void {
  const [words, max, unit] = limits[limit];
  if (count > max) throw new TypeError(`${words} (max ${max}${unit}): there are ${count}${unit}`);
}
