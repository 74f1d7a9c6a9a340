/** The warnings of a client that are given only once. */

export type Warn = (message: string) => void;

const topicsMax = 100;

/** The topics that each client has warned of. */
const warned = new WeakMap<Warn, Set<string>>();

/** Gives only the first message of each `topic`. */
export function warnOnce(warn: Warn, message: string, topic = message): void {
  const topics = warned.get(warn) ?? new Set<string>();
  if (topics.has(topic) || topics.size >= topicsMax) return;
  warned.set(warn, topics.add(topic));
  warn(message);
}
