/** Waiting for conditions with deadlines, and watching that something stays true for a while. */

import { patience } from "../faults/form.ts";
import { withTimeOfMiss } from "../harness/timeouts.ts";

/** How often a condition is looked at. */
const lookEveryMs = 15;
/** Looks take time from what is waited for: the longer that takes, the fewer there are, up to a limit. */
const lateShare = 0.1;
const lookEveryMsMax = 60;
/** A look that sends requests or starts a process has a higher limit: this multiple of its own duration. */
const [costlyLookFactor, costlyLookEveryMsMax] = [10, 250];

function pauseAfter(lookMs: number, waitedMs: number): number {
  const costlyMs = Math.min(costlyLookEveryMsMax, costlyLookFactor * lookMs);
  return Math.min(Math.max(lookEveryMsMax, costlyMs), Math.max(lookEveryMs, lateShare * waitedMs));
}

type Truthy<T> = Exclude<T, false | null | undefined | 0 | "">;

/** uvu names its error `Assertion`, and Node.js `AssertionError`. */
const isAssertion = (error: unknown): boolean =>
  error instanceof Error && error.name.startsWith("Assertion");

/** Each function returns a likely cause of a missed deadline, or null. CI shows only the first lines of a failure. */
export const suspectedCauses = new Set<() => string | null>();

function missedDeadline(message: string): Error {
  const causes = [...suspectedCauses].flatMap((cause) => cause() ?? []);
  const [first, ...rest] = message.split("\n");
  return withTimeOfMiss(new Error([[first, ...causes].join("; "), ...rest].join("\n")));
}

export function pauseFor(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Resolves with the first truthy answer of `look`. An error of `look` counts as "not yet"; the last one
 * is told when the deadline passes. `within` is in milliseconds.
 */
export async function until<T>(
  what: string,
  within: number,
  look: () => T | Promise<T>,
): Promise<Truthy<T>> {
  const start = performance.now();
  const deadline = start + patience * within;
  for (;;) {
    const lookStart = performance.now();
    let last: unknown;
    try {
      const answer = await look();
      if (answer) return answer as Truthy<T>;
      last = answer;
    } catch (error) {
      last = error;
    }
    const now = performance.now();
    if (now > deadline) {
      const seen = last instanceof Error ? last.message : JSON.stringify(last);
      // After a stall of the machine, the harness repeats a file that has only missed a deadline, but never a failed assertion.
      const verdict = isAssertion(last) ? "still wrong after" : "not within";
      const message = `${verdict} ${patience * within} ms: ${what} (last seen: ${seen})`;
      throw missedDeadline(message);
    }
    await pauseFor(pauseAfter(now - lookStart, now - start));
  }
}

/** Waits until `count` has grown by `writes`. `within` limits each pause, because the rate depends on the machine. */
export async function untilMoreWrites(
  writes: number,
  within: number,
  count: () => number,
): Promise<void> {
  const goal = count() + writes;
  for (let seen = count(); seen < goal; seen = count())
    await until(`${goal - seen} more writes acknowledged`, within, () => count() > seen);
}

/** Runs `look`, which throws where it finds something wrong, again and again for `during` milliseconds. */
export async function throughout(during: number, look: () => void | Promise<void>): Promise<void> {
  const end = performance.now() + during;
  do {
    await look();
    await pauseFor(lookEveryMs);
  } while (performance.now() < end);
}

/** Rejects with `what` when `promise` has not settled in time. */
export async function inTime<T>(what: string, within: number, promise: Promise<T>): Promise<T> {
  const withinMs = patience * within;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    const message = `not within ${withinMs} ms: ${what}`;
    timer = setTimeout(() => reject(missedDeadline(message)), withinMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
