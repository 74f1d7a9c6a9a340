/** The warnings of a client. Most are given only once. */

export type Warn = (message: string) => void;

const topicsMax = 100;
const variantsMax = 10;

/** A topic with variants gets one warning for each of its first variants. */
type Topic = string | { readonly name: string; readonly variant: string };

/** Returns a `warnOnce` whose warnings count for a limit of their own. */
export function newWarnOnce(): (warn: Warn, message: string, topic?: Topic) => void {
  /** The topics that each client has warned of, with their variants. */
  const warned = new WeakMap<Warn, Map<string, Set<string>>>();
  return (warn, message, topic = message) => {
    const { name, variant } = typeof topic === "string" ? { name: topic, variant: "" } : topic;
    const topics = warned.get(warn) ?? new Map<string, Set<string>>();
    const variants = topics.get(name) ?? new Set();
    if (variants.has(variant) || variants.size >= variantsMax || topics.size >= topicsMax) return;
    warned.set(warn, topics.set(name, variants.add(variant)));
    warn(variants.size < variantsMax ? message : `${message}; similar warnings are not shown`);
  };
}

/** Gives only the first message of each `topic`. */
export const warnOnce = newWarnOnce();

export const warnOnConsole: Warn = (message) => console.warn(message);

const listedNamesMax = 10;

/** The names of fields, for a warning. */
export function listOf(names: readonly string[]): string {
  const listed = names
    .toSorted()
    .slice(0, listedNamesMax)
    .map((name) => `\`${name}\``);
  return listed.join(", ") + (names.length > listedNamesMax ? " and more" : "");
}
