/** Warnings that a client gives only once. */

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
