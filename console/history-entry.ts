/** The state of a view that is not in its address. The browser keeps it with the entry of its history, so Back restores it. */

const entryState = (): Readonly<Record<string, unknown>> =>
  (history.state ?? {}) as Record<string, unknown>;

/** Undefined in a new entry. */
export const recalled = (name: string): unknown => entryState()[name];

export function remember(name: string, value: unknown): void {
  history.replaceState({ ...entryState(), [name]: value }, "");
}
