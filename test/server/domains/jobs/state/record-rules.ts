/**
 * Checks the rules for debounced jobs and for suspended jobs of groups. Jobs under a hold have other rules, so a comparison with
 * them cannot check these.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Command } from "../../../../../server/state/commands/command.ts";
import {
  isInJobGroupLane,
  isWallLane,
  jobOfKey,
  neverMs,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type { TransactionOperation } from "../../../../../server/state/commands/transaction.ts";
import type { Job } from "../../../../../server/domains/jobs/state/job-record.ts";
import { hasBegun, jobStateIn } from "../../../../../server/domains/jobs/state/job-state.ts";
import { isDebounced } from "../../../../../server/domains/jobs/state/reused-ids.ts";
import type { execute } from "../../../../../server/state/keys/execute.ts";
import { jobInRow, keysOfJob } from "./key-form.ts";

/** The jobs of the queue `q`, with their values. */
export const recordsIn = (stored: ReadonlyMap<string, Row>): Job[] =>
  [...stored.values()].flatMap((row) => {
    const job = jobInRow(row);
    if (job?.queue !== "q") return [];
    return { ...job, value: keysOfJob(job, (key) => stored.get(key))[1].value };
  });

interface Entry {
  readonly command: Command;
  readonly result: ReturnType<typeof execute>;
  readonly before: readonly Job[];
  readonly after: readonly Job[];
}

const isDeferred = (job: Job): boolean => isDebounced(job) && job.dueMs === neverMs;
const isApart = ({ lane, state }: Job): boolean =>
  isWallLane(lane) && state.suspension?.isApart === true;
const siblingsOf = (job: Job, jobs: readonly Job[]): Job[] =>
  jobs.filter(({ id, state }) => id !== job.id && state.id === job.state.id);

const cases = ["replaced", "deferred", "apart", "kept its place", "rejoined"] as const;
/** Only runs in which all jobs are debounced reach these cases. */
export const rareCases = [
  ...["released", "deferred behind a job that has not begun", "deferred apart"],
  ...["lent its place", "outdated"],
] as const;

/** The debounced jobs of one run. It knows their order from their adds, and not from their ids. */
export class DebounceOrder {
  /** The ids in the keys, the oldest job first. */
  readonly #added: string[] = [];
  /** By the program's id: the position of the last job that was taken. */
  readonly #taken = new Map<string | undefined, number>();
  #jobs: readonly Pick<Job, "id" | "state">[] = [];

  /** Call it after each entry. `isBinding` is false for entries whose rules do not keep the order. */
  check(records: readonly Job[], stored: ReadonlyMap<string, Row>, isBinding: boolean): void {
    // A job that is added under a hold is no record, and may fail before it becomes one.
    const asKeys = [...stored.values()].flatMap(({ key, value }) => {
      const place = key.startsWith("q/due/") ? jobOfKey(key) : null;
      return place?.queue === "q" ? { id: place.id, state: jobStateIn(value) } : [];
    });
    const [before, jobs] = [this.#jobs, [...records, ...asKeys].filter(isDebounced)];
    this.#jobs = jobs;
    // If one entry adds two jobs, the taken job is the older job.
    for (const { id } of jobs.toSorted((a, b) => b.state.attempt - a.state.attempt))
      if (!this.#added.includes(id)) this.#added.push(id);
    for (const { id, state } of isBinding ? jobs : []) {
      const earlier = before.find((job) => job.id === id);
      if (state.isTaken !== true || state.attempt <= (earlier?.state.attempt ?? 0)) continue;
      const position = this.#added.indexOf(id);
      assert.ok(position >= (this.#taken.get(state.id) ?? 0), `${id} runs after a newer job`);
      this.#taken.set(state.id, position);
    }
  }
}

export class RecordRules {
  /** The cases that no entry has reached. */
  readonly unreached: Set<(typeof cases | typeof rareCases)[number]>;

  constructor(wanted: typeof cases | typeof rareCases = cases) {
    this.unreached = new Set(wanted);
  }

  check(entry: Entry): void {
    const { command, result, before, after } = entry;
    for (const job of after) {
      const earlier = before.find(({ id }) => id === job.id);
      if (isDeferred(job)) {
        this.unreached.delete("deferred");
        const isFirst = siblingsOf(job, after).every(isDeferred);
        assert.ok(!isFirst, `${job.id} is deferred, but waits for no job`);
        this.#checkDeferred(job, entry);
      } else if (earlier && isDeferred(earlier)) this.unreached.delete("released");
    }
    // In an entry with several operations, the jobs between two operations are unknown.
    if (command.op !== "transaction" || command.then.length !== 1) return;
    if (result.op === "transaction" && result.results.length === 1)
      this.#checkOperation(command.then[0] as TransactionOperation, entry);
  }

  #checkDeferred(job: Job, { before, after }: Entry): void {
    const { group, groupMax } = job.state;
    assert.equal(isApart(job), group !== undefined && groupMax !== 1);
    if (isApart(job)) this.unreached.delete("deferred apart");
    const [first] = siblingsOf(job, after).sort((a, b) => (a.id < b.id ? 1 : -1)) as [Job];
    if (!hasBegun(first.state)) this.unreached.delete("deferred behind a job that has not begun");
    if (groupMax !== 1 || first.state.group !== group) return;
    assert.ok(!isInJobGroupLane(first.lane), `${job.id} holds up the job that it waits for`);
    if (before.some(({ id, lane }) => id === first.id && isInJobGroupLane(lane)))
      this.unreached.delete("lent its place");
  }

  #checkOperation(operation: TransactionOperation, { result, before, after }: Entry): void {
    const [done] = result.op === "transaction" ? result.results : [];
    const jobWith = (token: string | null) => after.find(({ id }) => token?.endsWith(`-${id}`));
    if (operation.op === "putJob" && done?.op === "putJob") {
      const job = jobWith(done.token);
      if (job === undefined || !isDebounced(job) || !operation.token.endsWith("t")) return;
      if (!done.isAdded) this.unreached.delete("replaced");
      assert.equal(Buffer.compare(job.value as Uint8Array, operation.value), 0, "a value is lost");
    }
    if (operation.op === "moveJob" && operation.move.kind === "retry" && done?.op === "moveJob")
      if (done.isMoved && done.token === null) this.unreached.delete("outdated");
    if (operation.op === "moveJob" && operation.move.kind === "suspend" && done?.op === "moveJob") {
      const job = jobWith(done.token);
      // If the awaited signal or children are already there, this command also wakes the job, so it is no longer suspended.
      if (job?.state.group === undefined || !isWallLane(job.lane)) return;
      assert.equal(isApart(job), job.state.groupMax !== 1);
      this.unreached.delete(isApart(job) ? "apart" : "kept its place");
    }
    for (const job of after) {
      const earlier = before.find(({ id }) => id === job.id);
      if (earlier === undefined || earlier.token === job.token) continue;
      if (isApart(earlier) && isInJobGroupLane(job.lane)) this.unreached.delete("rejoined");
      if (operation.op !== "nextJobs" || job.state.isTaken !== true) continue;
      if (!isDebounced(job) || hasBegun(earlier.state)) continue;
      const begun = siblingsOf(job, after).filter(({ state }) => hasBegun(state));
      assert.deepEqual(begun, [], `${job.id} has begun beside another job of its id`);
    }
  }
}
