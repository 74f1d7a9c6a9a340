/**
 * Makes linearizable reads find overdue keys missing. A read does not hide such a row, because a node with another clock would
 * show it again. The read has the row deleted through the log, and then answers from the state, whatever the leader has decided.
 * Concurrent reads share that write.
 */

import type { Clock } from "../../ports.ts";
import { encodeCommand } from "../../state/commands/command-codec.ts";
import type { QueryResult } from "../../state/commands/command.ts";
import { dateOf, isDate, isOverdue } from "../../state/commands/dates.ts";
import type { Deadline } from "../../state/rows/deadlines.ts";
import { deadlineOf, expireCommandsOf } from "../../state/keys/expire.ts";
import { namedKeysIn } from "../../state/keys/named-keys.ts";
import type { Need } from "../../state/port/prefetch.ts";
import { staleFailure, type Failure } from "../../store/failure.ts";
import type { DeadlineClock } from "../loop/deadline-clock.ts";
import type { WriteAnswer } from "../loop/pending-writes.ts";
import type { Replica } from "../loop/replica.ts";
import { noLeader, stoppingFailure } from "./failures.ts";

type FailedWrite = WriteAnswer & { readonly ok: false };

const notDeleted = staleFailure("the key has expired, but could not be deleted in time; try again");
const noRoom = staleFailure(
  "the date of the key has passed, but a full disk prevents its deletion; free space (see kv health), and try again",
);

/** A local get hides a key past its date, as lists do (`past-dates.ts`). */
export function withoutPastDates(
  result: QueryResult,
  deadlines: DeadlineClock,
  clock: Clock,
): QueryResult {
  const dateMs = result.type === "get" ? dateOf(result.row?.expiresMs) : undefined;
  const isPast = dateMs !== undefined && dateMs < (deadlines.overdueWallMs(clock.wallMs()) ?? 0);
  return isPast ? { type: "get", row: null } : result;
}

export class OverdueReads {
  readonly #replica: Replica;
  readonly #clock: Clock;
  /** The write that is sent next. A read cannot share a write in flight, whose time may be before the deadline. */
  #next: { readonly keys: Set<string>; readonly done: Promise<FailedWrite | undefined> } | null =
    null;

  constructor(replica: Replica, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
  }

  /**
   * Deletes the overdue rows among `needs`, which must be fetched. Null if there are none. Otherwise resolves to the failure of
   * the read, or to null if the read can go on. Throws if the state is damaged.
   */
  expire(needs: readonly Need[]): Promise<Failure | null> | null {
    const { deadlines } = this.#replica;
    deadlines.update();
    if (!deadlines.mayHaveOverdue) return null;
    const overdue = this.#overdueIn(namedKeysIn(needs));
    if (overdue.length === 0) return null;
    if (this.#next === null) {
      const keys = new Set<string>();
      this.#next = { keys, done: this.#writeSoon(keys) };
    }
    for (const { key } of overdue) this.#next.keys.add(key);
    return this.#next.done.then((failed) => (failed ? this.#failureOf(failed, overdue) : null));
  }

  /** If this node does not know the time of day, the leader checks each date. */
  #overdueIn(keys: readonly string[]): Deadline[] {
    const { now, dates } = this.#replica.deadlines;
    return this.#replica.machine.readRows((rows) =>
      keys.flatMap((key) => {
        const timeMs = deadlineOf(rows, key);
        if (timeMs === undefined) return [];
        const isDue =
          isDate(timeMs) && dates !== "running" ? dates === "waiting" : isOverdue(timeMs, now);
        return isDue ? [{ key, timeMs }] : [];
      }),
    );
  }

  async #writeSoon(keys: ReadonlySet<string>): Promise<FailedWrite | undefined> {
    await new Promise<void>((resolve) => this.#clock.soon(resolve));
    this.#next = null;
    const writes = expireCommandsOf([...keys]).map(
      (command) =>
        new Promise<WriteAnswer>((done) => this.#replica.write(encodeCommand(command), done)),
    );
    return (await Promise.all(writes)).find((answer) => !answer.ok);
  }

  #failureOf({ error }: FailedWrite, overdue: readonly Deadline[]): Failure | null {
    if (error === "noLeader") return noLeader(this.#replica);
    if (error === "stopping") return stoppingFailure;
    if (error !== "noSpace" && error !== "overQuota") return notDeleted;
    // A full disk may last, and a time to live may end late.
    return overdue.some(({ timeMs }) => isDate(timeMs)) ? noRoom : null;
  }
}
