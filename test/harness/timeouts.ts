/** Tells the error of a missed deadline from the error of a failed assertion, and finds the period of its wait. */

/** In milliseconds since 1970, because several processes compare their periods. */
export interface TimePeriod {
  readonly fromMs: number;
  readonly toMs: number;
}

export const periodBefore = (toMs: number, lengthMs: number): TimePeriod => ({
  fromMs: toMs - lengthMs,
  toMs,
});

/** The messages of `test/e2e/wait.ts` and of Playwright. */
const missedDeadline = /^(?:not within (\d+) ms: |[\w.]+: Timeout (\d+)ms exceeded\.)/;

/** Puts the current time before the message of a missed deadline, because uvu passes on only the text of an error. */
export function withTimeOfMiss<T>(error: T): T {
  if (error instanceof Error && missedDeadline.test(error.message)) {
    error.message = `${new Date().toISOString()} ${error.message}`;
  }
  return error;
}

function missedWait(message: string): TimePeriod | null {
  const [, time = "", rest = ""] = /^(\S+Z) (.*)/.exec(message) ?? [];
  const found = missedDeadline.exec(rest);
  return found && periodBefore(Date.parse(time), Number(found[1] ?? found[2]));
}

/** A string is the text of uvu: for each failed test a line with its name, and then its message. */
function messagesOf(error: unknown): string[] {
  if (typeof error === "string") return error.split(/^ {3}FAIL {2}".*\n {4}/m).slice(1);
  return error instanceof Error ? [error.message] : [];
}

/** The waits that ran out of time. The list is empty if anything else has failed too. */
export function missedWaitsOf(error: unknown): TimePeriod[] {
  const waits = messagesOf(error).map(missedWait);
  return waits.every((wait) => wait !== null) ? waits : [];
}
