/**
 * Erases the recaps, kept ids and results of the ended descendants of some jobs. Only the steps of a job lead to its children. So the
 * deepest generation goes first, and a repetition finds what is left.
 */

import type { StepRecord } from "../../../../client/wire/step-records.ts";
import { operationsMax } from "../../../state/commands/transaction.ts";
import type { Failure } from "../../../store/failure.ts";
import { failedQueue, jobDoneKey, jobResultKey } from "../state/job-rows.ts";
import { jobStateIn, keptMsOf } from "../state/job-state.ts";
import { lineageIn, lineageOf, type Recap } from "../state/recaps.ts";
import { linesIn } from "../state/step-pages.ts";
import { checkRight } from "./child-cancelling.ts";
import { remove } from "./job-moves.ts";
import { localRows } from "./local-rows.ts";
import type { QueueAccess } from "./queue-access.ts";
import { eraseRecaps } from "./recap-erasure.ts";
import { findRecaps } from "./recap-lookup.ts";
import { recordsIn } from "./stored-steps.ts";

/** Each id takes two operations. */
const idsPerEntry = operationsMax / 2;

export class DescendantErasure {
  readonly #access: QueueAccess;
  /** The lineages that are still to be erased, by the queue of their children. */
  #open = new Map<string, Set<string>>();

  constructor(access: QueueAccess) {
    this.#access = access;
  }

  /** Notes the children that these steps of a job of `parentQueue` name. */
  addSteps(parentQueue: string, records: readonly StepRecord[]): void {
    for (const { queue, link } of records) {
      if (queue === undefined || link === undefined) continue;
      this.#open.set(queue, (this.#open.get(queue) ?? new Set()).add(lineageOf(parentQueue, link)));
    }
  }

  /** Notes the children of the ended jobs of a group. The caller has checked the right on the queue. */
  async addGroup(group: string): Promise<Failure | null> {
    const { queue: own } = this.#access;
    for (const queue of [own, failedQueue(own)]) {
      const failure = await this.#scan(queue, group, (recap) => this.#addRecap(queue, recap));
      if (failure !== null) return failure;
    }
    return null;
  }

  /** Erases the noted children and their descendants. `seen` has the lineages so far, because imported steps may form a cycle. */
  async run(seen: Set<string> = new Set()): Promise<Failure | null> {
    const generation = this.#open;
    this.#open = new Map();
    for (const [queue, noted] of generation) {
      const lineages = noted.difference(seen);
      for (const lineage of lineages) seen.add(lineage);
      const failure = lineages.size === 0 ? null : await this.#erase(queue, lineages, seen);
      if (failure !== null) return failure;
    }
    return null;
  }

  async #erase(queue: string, lineages: Set<string>, seen: Set<string>): Promise<Failure | null> {
    const access = { ...this.#access, queue };
    const refusal = await checkRight(access);
    // After a split, the steps of an ended job may name a queue of another shard.
    if (refusal !== null) return refusal.code === "cross_shard" ? null : refusal;
    const keptIds: string[] = [];
    const failure =
      (await this.#scan(queue, null, (recap) => {
        const state = jobStateIn(recap.state);
        if (!lineages.has(lineageIn(state))) return;
        if (keptMsOf(state) > 0) keptIds.push(recap.id);
        this.#addRecap(queue, recap);
      })) ??
      (await this.run(seen)) ??
      (await forgetIds(access, keptIds, lineages));
    if (failure !== null) return failure;
    const erased = await eraseRecaps(access, { lineages });
    return erased.ok ? null : erased;
  }

  #addRecap(queue: string, { steps }: Recap): void {
    this.addSteps(queue, recordsIn([...linesIn(steps)]));
  }

  async #scan(
    queue: string,
    group: string | null,
    visit: (recap: Recap) => void,
  ): Promise<Failure | null> {
    for (let after: string | undefined; ;) {
      const query = { id: null, group, limit: 1_000, after };
      const page = await findRecaps({ ...this.#access, queue }, query);
      if (!page.ok) return page;
      for (const recap of page.recaps) visit(recap);
      if (page.next === null) return null;
      after = page.next;
    }
  }
}

/** After a `rerun`, the id and the result belong to a job without a parent, and stay. */
async function forgetIds(
  { store, queue }: QueueAccess,
  ids: readonly string[],
  lineages: ReadonlySet<string>,
): Promise<Failure | null> {
  for (let at = 0; at < ids.length; at += idsPerEntry) {
    const some = ids.slice(at, at + idsPerEntry);
    const rows = await localRows(
      store,
      some.map((id) => jobDoneKey(queue, id)),
    );
    if ("ok" in rows) return rows;
    const then = some.flatMap((id, nth) => {
      const row = rows[nth];
      const isOwn = row && lineages.has(lineageIn(jobStateIn(row.value)));
      return isOwn ? [row.key, jobResultKey(queue, id)].map(remove) : [];
    });
    if (then.length === 0) continue;
    const done = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
    if (!done.ok) return done;
  }
  return null;
}
