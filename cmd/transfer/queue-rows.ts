/**
 * Tells the data of queues from the keys of users, by the tests of the nodes (`server/domains/jobs/state/part-addresses.ts`).
 * The value of a job and a result have no form of their own. They follow the state or the kept id, as in the order of the keys.
 */

import { progressType } from "../../client/wire/job-progress.ts";
import { isJobState } from "../../server/domains/jobs/state/job-migration.ts";
import {
  jobOfAddress,
  jobOfValueKey,
  jobValueKey,
} from "../../server/domains/jobs/state/job-rows.ts";
import { isPart } from "../../server/domains/jobs/state/part-addresses.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { Exported } from "./entry.ts";
import { jobIn, queueOfGate } from "./jobs.ts";

/** A stored row, or a line of an import. */
export type JudgedRow = Pick<Exported, "key" | "value"> & {
  readonly contentType?: string | null | undefined;
  readonly ttlMs?: number | undefined;
  readonly expiresMs?: number | undefined;
  readonly expiresAtMs?: number | undefined;
  readonly lease?: number | undefined;
};

/** The test of a part reads no revision, and only asks whether there is a deadline. */
const storedForm = (row: JudgedRow): Row =>
  ({ ...row, expiresMs: row.expiresMs ?? row.expiresAtMs ?? row.ttlMs }) as Row;

/** `earlier` has the rows that make a result a part. */
export function isPartRow(row: JudgedRow, earlier: readonly Row[] = []): boolean {
  const get = (key: string): Row | null => earlier.find((each) => each.key === key) ?? null;
  return isPart({ get }, storedForm(row));
}

/** Without its receipt, a job of an object that is halfway between two shards would be added twice. */
const deliveryForm = /^(.+)\/receipt\/[\da-f]{32}$/s;

/** The queue that has this row, if it is the data of a queue. */
export const queueInName = ({ key, contentType }: JudgedRow): string | null =>
  (contentType === progressType ? /^(.+?)\/progress\//s.exec(key)?.[1] : null) ??
  (jobIn(key) ?? jobOfAddress(key) ?? jobOfValueKey(key))?.queue ??
  queueOfGate(key) ??
  deliveryForm.exec(key)?.[1] ??
  null;

export class QueueRows {
  /** The keys of the values whose states have come. */
  readonly #valueKeys = new Set<string>();
  /** The last two kept ids or debts. A job has at most one of each. */
  #ends: readonly Row[] = [];

  /** Call it once for each row, in the order of the keys. Null for the key of a user. */
  queueOf(row: JudgedRow): string | null {
    const queue = queueInName(row);
    return queue !== null && row.lease === undefined && this.#isData(row) ? queue : null;
  }

  #isData(row: JudgedRow): boolean {
    const { key, value } = row;
    if (isPartRow(row, this.#ends)) {
      if (/\.(?:done|parent)$/.test(key)) this.#ends = [storedForm(row), ...this.#ends.slice(0, 1)];
      return true;
    }
    if (deliveryForm.test(key)) return /^"(?:open|done)"$/.test(new TextDecoder().decode(value));
    const job = jobIn(key);
    if (job === null || !isJobState(value)) return this.#valueKeys.delete(key);
    this.#valueKeys.add(jobValueKey(job.queue, job.id));
    return true;
  }
}
