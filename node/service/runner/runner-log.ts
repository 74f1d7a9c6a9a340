/** The lines of the log about pending calls. Their number is limited, because one mistake may make every call fail. */

import { inspect } from "node:util";
import { isError } from "../../../client/wire/realms.ts";
import { KvError } from "../../../client/client.ts";
import type { Clock } from "../../../server/ports.ts";

/** Maximum lines about failed tries in one period. */
const [linesMax, periodMs] = [10, 10_000];
/** Minimum time between two lines about calls that wait. An outage is reported once a call is this late. */
const waitingMs = 60_000;
const errorCharactersMax = 300;

export class RunnerLog {
  readonly #clock: Clock;
  readonly #write: (text: string) => void;
  /** The failed tries since the monotonic time `sinceMs`. */
  #period: { readonly sinceMs: number; count: number } | null = null;
  /** The monotonic time of the last line about calls that wait. */
  #waitedMs = -Infinity;

  constructor(clock: Clock, write: (text: string) => void) {
    this.#clock = clock;
    this.#write = write;
  }

  failed(text: string, error: unknown): void {
    this.#period ??= { sinceMs: this.#clock.monotonicMs(), count: 0 };
    if (++this.#period.count <= linesMax) this.#write(`${text}: ${stackOf(error)}`);
  }

  /** Logs an error that has kept a call from running. `lateMs` is the time since the call was due. */
  waiting(kind: string, error: unknown, lateMs = 0): void {
    const nowMs = this.#clock.monotonicMs();
    if ((KvError.is(error) && lateMs < waitingMs) || nowMs < this.#waitedMs + waitingMs) return;
    this.#waitedMs = nowMs;
    const reason = KvError.is(error) ? `${error.code}: ${error.message}` : stackOf(error);
    this.#write(`the pending calls of ${kind} wait because of an error: ${reason}`);
  }

  tick(): void {
    if (this.#period === null || this.#clock.monotonicMs() < this.#period.sinceMs + periodMs)
      return;
    const omitted = this.#period.count - linesMax;
    this.#period = null;
    if (omitted <= 0) return;
    this.#write(
      `${omitted} further errors of pending calls are not in the log; the console shows them`,
    );
  }

  /** The calls that have begun cannot go on when the node stops, and that is no error. A failed try is still logged. */
  close(): void {
    this.#waitedMs = Infinity;
  }
}

/** A method may throw any value. */
const textOf = (error: unknown): string => (typeof error === "string" ? error : inspect(error));

const stackOf = (error: unknown): string =>
  isError(error) ? (error.stack ?? error.message) : textOf(error);

export function firstErrorLine(error: unknown): string {
  const [line = ""] = textOf(isError(error) ? error.message : error).split("\n", 1);
  return line.slice(0, errorCharactersMax).toWellFormed();
}
