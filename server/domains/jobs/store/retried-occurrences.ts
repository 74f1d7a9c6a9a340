/**
 * Keeps a retry from running two jobs of a schedule without `overlap`. Such a schedule waits only for its last occurrence. So a
 * failed occurrence returns only if that job has left the queue, and becomes the last occurrence in the same transaction.
 */

import type { Row } from "../../../state/commands/row.ts";
import { partsOfToken } from "../state/job-rows.ts";
import type { TransactionCommand } from "../../../state/commands/transaction.ts";
import { concurrencyIn, concurrencyKey } from "../state/job-gate.ts";
import { jobStateIn } from "../state/job-state.ts";
import { conflict, shownValue, type Failure } from "../../../store/failure.ts";
import type { QueueAccess } from "./queue-access.ts";
import { local } from "./queue-lanes.ts";
import { asLastOccurrence } from "./schedules.ts";

/** The occurrences of one request. */
export class RetriedOccurrences {
  readonly #access: QueueAccess;
  /** By the name of each schedule that the request has met: whether its further jobs may return too. */
  readonly #allowsMore = new Map<string, boolean>();

  constructor(access: QueueAccess) {
    this.#access = access;
  }

  /** The further parts that the retry of a failed job needs. Null if the job must stay failed. */
  async partsFor(
    token: string,
    state: Pick<Row, "value">,
  ): Promise<TransactionCommand[] | null | Failure> {
    const name = jobStateIn(state.value).schedule;
    if (name === undefined) return [];
    if (this.#allowsMore.has(name)) return this.#allowsMore.get(name) === true ? [] : null;
    const limit = await this.#access.store.get(concurrencyKey(this.#access.queue), local);
    if (!limit.ok) return limit;
    const found =
      concurrencyIn(limit.row) === 1
        ? ({ ok: true, part: null } as const)
        : await asLastOccurrence(this.#access, name, partsOfToken(token)?.id ?? "");
    if (!found.ok) return found;
    const { part } = found;
    this.#allowsMore.set(name, part === null);
    if (part === "busy") return null;
    return part === null ? [] : [part];
  }

  /** The error of a request that has moved no job. Null unless it has met a schedule without `overlap`. */
  get rejection(): Failure | null {
    const [name] = [...this.#allowsMore].find(([, allowsMore]) => !allowsMore) ?? [];
    if (name === undefined) return null;
    return conflict(
      `a job of the schedule ${shownValue(name)} stays failed, because the schedule allows no overlap and has another job in the queue; retry after that job has ended, or give the queue a concurrency of 1`,
    );
  }
}
