/** Waits for a condition in this process. */

// The real clock and timer, also while a test has replaced them.
const now = performance.now.bind(performance);
const { setTimeout } = globalThis;

/** Resolves when `condition` holds. Rejects with `what` if that takes longer than `ms`. */
export async function untilHolds(
  what: string,
  condition: () => boolean,
  ms = 30_000,
): Promise<void> {
  const deadline = now() + ms;
  while (!condition()) {
    if (now() > deadline) throw new Error(`waited in vain: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
}
