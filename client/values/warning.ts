/** The warnings of a client. Most are given only once. */

export type Warn = (message: string) => void;

/** The warnings that each client has given. */
const warned = new WeakMap<Warn, Set<string>>();
const warningsMax = 100;

/** Gives only the first message of each `topic`. */
export function warnOnce(warn: Warn, message: string, topic = message): void {
  const messages = warned.get(warn) ?? new Set();
  if (messages.has(topic) || messages.size >= warningsMax) return;
  warned.set(warn, messages.add(topic));
  warn(message);
}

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
