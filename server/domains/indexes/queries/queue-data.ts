/**
 * Tells the data of queues from the keys of users, for one scan. That data lies among the keys only during a hold, and until the
 * migrations of jobs and parts have ended.
 *
 * Name and content decide (`server/domains/jobs/state/part-addresses.ts`). A result and the state of a job also depend on other
 * keys of their job, the *neighbours*. They count as they were at the instant of the scan.
 */

import { mayBeInQueue } from "../../../../client/wire/queue-data.ts";
import type { ReplicaAccess } from "../../../api/access/replica-access.ts";
import { assert } from "../../../base/assert.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { Failure } from "../../../store/failure.ts";
import { isJobState, migrationKey } from "../../jobs/state/job-migration.ts";
import { jobOfKey, jobOfValueKey } from "../../jobs/state/job-rows.ts";
import { isAddress, isPart } from "../../jobs/state/part-addresses.ts";
import { partMigrationKey } from "../../jobs/state/part-migration.ts";
import { neighboursOf } from "../state/rows-of-queues.ts";

const markKeys = [migrationKey, partMigrationKey];

export class QueueData {
  readonly #access: Pick<ReplicaAccess, "read">;
  /** The neighbours that writes have replaced since the instant. */
  readonly #replaced = new Map<string, Row>();
  readonly #verdicts = new WeakMap<Row, boolean>();
  /** Whether both migrations had ended at the instant. Null until a row needs it. */
  #isMigrated: boolean | null = null;

  constructor(access: Pick<ReplicaAccess, "read">) {
    this.#access = access;
  }

  wantsReplaced(key: string): boolean {
    if (this.#isMigrated === true || !key.includes("/job/")) return false;
    return /\.(?:done|parent)$/.test(key) || jobOfValueKey(key) !== null;
  }

  keepReplaced(row: Row): void {
    this.#replaced.set(row.key, row);
  }

  /** Whether `examine` must see the row before `has`. `row` may have the key of its entry. */
  isInDoubt(key: string, row: Row): boolean {
    if (this.#isMigrated === true || !mayBeInQueue(key) || this.#verdicts.has(row)) return false;
    return isAddress(key) || jobOfKey(key) !== null;
  }

  /** `revision` is the instant of the scan. */
  async examine(key: string, row: Row, revision: number): Promise<Failure | null> {
    const rows = new Map<string, Row | null>();
    const get = (name: string): Row | null => rows.get(name) ?? null;
    if (this.#isMigrated === true) return null;
    for (const name of [...(this.#isMigrated === null ? markKeys : []), ...neighboursOf(key)]) {
      const found = await this.#access.read({ type: "get", key: name }, { level: "local" });
      if (!found.ok) return found;
      assert(found.answer.type === "get", "a get has a result of its type");
      const stored = found.answer.row;
      const isOld = stored !== null && stored.revision <= revision;
      rows.set(name, isOld ? stored : (this.#replaced.get(name) ?? null));
    }
    this.#isMigrated ??= markKeys.every((name) => get(name)?.value.length === 0);
    const isOfQueue =
      jobOfKey(key) === null
        ? isPart({ get }, { ...row, key })
        : isJobState(row.value) && neighboursOf(key).every((name) => get(name) !== null);
    this.#verdicts.set(row, isOfQueue && !this.#isMigrated);
    return null;
  }

  has(row: Row): boolean {
    return this.#isMigrated === false && this.#verdicts.get(row) === true;
  }
}
