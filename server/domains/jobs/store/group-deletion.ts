/**
 * Deletes the jobs of a group, and what they have left. Each request does a part, and names the place at which the next one continues.
 *
 *   1. The first request *closes* the group: no job is added, and none is taken.
 *   2. A *pass* reads the lanes of the queue and of its failed jobs, and cancels the jobs of the group with their children.
 *      It erases what these children leave (`descendant-erasure.ts`). Passes follow each other until one finds no job.
 *   3. The kept ids, results and progress of the group are deleted.
 *   4. Its records are erased, after those of the children that they name. They come last, because each cancellation leaves one.
 *
 * A job can escape a pass only by a move. Jobs that count in the group may move anywhere, so a pass that begins beside such a job is
 * never the last one. All other jobs can only move into the lane of the group, which a pass reads last.
 *
 * Only the closed group is stored. So after an interruption, a deletion begins again, and finds what is left. Each write is conditional
 * on the closed group, so it cannot hit the jobs that follow a `resume`.
 */

import { progressPrefix, progressType } from "../../../../client/wire/job-progress.ts";
import type { Row } from "../../../state/commands/row.ts";
import {
  transactionOf,
  type TransactionCommand,
  type TransactionCondition,
} from "../../../state/commands/transaction.ts";
import {
  badRequest,
  conflict,
  partlyApplied,
  type Failure,
  type Result,
} from "../../../store/failure.ts";
import type { ListRowsOptions } from "../../../store/options.ts";
import { groupSettingsIn, groupSettingsKey } from "../state/group-gates.ts";
import { isHalted } from "../state/halted-parents.ts";
import { jobGroupKeyOf, laneOfJobGroup } from "../state/job-groups.ts";
import {
  dueKey,
  duePrefix,
  failedQueue,
  isInJobGroupLane,
  jobResultKey,
  jobValueKey,
  partsOfToken,
  tokenOfDueKey,
} from "../state/job-rows.ts";
import { jobStateIn } from "../state/job-state.ts";
import { leftProgressPrefix } from "../state/left-progress.ts";
import { cancelChildren, cancelHalted, checkRights, type TreeAccess } from "./child-cancelling.ts";
import { DescendantErasure } from "./descendant-erasure.ts";
import { changeJobGroup } from "./group-control.ts";
import { findJob } from "./job-lookup.ts";
import { hasToken, remove } from "./job-moves.ts";
import type { JobWrite } from "./job-port.ts";
import { clocksOf } from "./job-surroundings.ts";
import { localRows } from "./local-rows.ts";
import type { QueueAccess } from "./queue-access.ts";
import { eraseRecaps } from "./recap-erasure.ts";
import { checkRecapAccess } from "./recap-lookup.ts";

/** The place of a deletion between two requests. */
interface Cursor {
  readonly pass: number;
  /** Whether another pass must follow. */
  readonly isDirty: boolean;
  /** The position among the parts. */
  readonly part: number;
  /** The last key that was read, without the prefix of its part. Empty at the start of the part. */
  readonly after: string;
}

const cursorText = ({ pass, isDirty, part, after }: Cursor): string =>
  `${pass}.${Number(isDirty)}.${part}.${after}`;

function cursorIn(text: string): Cursor | null {
  const [, pass, isDirty, part, after] = /^(\d\d?)\.([01])\.(\d)\.([^\0]*)$/s.exec(text) ?? [];
  if (after === undefined) return null;
  return { pass: Number(pass), isDirty: isDirty === "1", part: Number(part), after };
}

interface Part {
  readonly listing: ListRowsOptions & { readonly prefix: string };
  readonly erase: (rows: readonly Row[]) => Promise<Failure | null>;
}

const pageRows = 500;
/** A request ends after this much work, in rows that it reads. */
const workMax = 5_000;
const workOfWrite = 10;
/** Maximum number of entries with which a request erases records. */
const erasuresMax = 32;
/** Each write has at most two operations, and one condition. */
const writesPerEntry = 40;
/** Two passes are usual. The limit ends the deletion if a row looks like a job, but cannot be cancelled. */
const passesMax = 20;

const resumed = conflict("the group was resumed or changed during its deletion");
const repeatText = "the group may be deleted in part; delete it again";
const foreignPlace = badRequest(
  "`after` is invalid; use the `after` of the last response",
  "after",
);

const hasRevision = ({ key, revision }: Row): TransactionCondition => ({
  kind: "revision",
  key,
  revision,
  not: false,
});

export interface DeletedGroupPart {
  readonly more: boolean;
  readonly after?: string;
  readonly cancelled: number;
  readonly revision: number;
}

export async function deleteGroupPart(
  access: QueueAccess,
  { group, after }: { readonly group: string; readonly after: string | undefined },
  once: JobWrite,
): Promise<Result<DeletedGroupPart>> {
  const cursor = cursorIn(after ?? "0.0.0.");
  if (cursor === null) return foreignPlace;
  if (after === undefined) {
    const closed = await changeJobGroup(access, { group, change: "close", limit: null }, once);
    if (!closed.ok) return closed;
  }
  const settings = await access.store.get(groupSettingsKey(access.queue, laneOfJobGroup(group)));
  if (!settings.ok) return partlyApplied(settings, repeatText);
  if (settings.row === null || groupSettingsIn(settings.row).isClosed !== true)
    return partlyApplied(resumed, repeatText);
  const done = await new GroupDeletion(access, group, settings.row).run(cursor);
  return done.ok ? done : partlyApplied(done, repeatText);
}

/** The work of one request. */
class GroupDeletion {
  readonly #access: TreeAccess;
  readonly #descendants: DescendantErasure;
  readonly #group: string;
  /** The settings of the closed group. */
  readonly #closed: Row;
  #cancelled = 0;
  #work = 0;
  #isDirty = false;

  constructor(access: QueueAccess, group: string, closed: Row) {
    this.#descendants = new DescendantErasure(access);
    this.#access = {
      ...access,
      onSteps: (queue, records) => this.#descendants.addSteps(queue, records),
    };
    this.#group = group;
    this.#closed = closed;
  }

  async run(from: Cursor): Promise<Result<DeletedGroupPart>> {
    const { store, node, queue } = this.#access;
    const ofPass = this.#partsOfPass();
    const parts = [...ofPass, ...this.#partsOfEndedJobs()];
    let { pass, part, after } = from;
    this.#isDirty = from.isDirty;
    for (let next; (next = parts[part]) !== undefined && this.#work < workMax;) {
      if (part === 0 && after === "") {
        const counted = await node.replica.get(jobGroupKeyOf(queue, laneOfJobGroup(this.#group)));
        if (!counted.ok) return counted;
        this.#isDirty = counted.row !== null;
      }
      const { listing, erase } = next;
      const place = { after: after === "" ? null : listing.prefix + after, limit: pageRows };
      const page = await store.list({ ...listing, ...place, earlyEnd: "anywhere" });
      if (!page.ok) return page;
      const failure = await erase(page.rows);
      if (failure !== null) return failure;
      this.#work += page.rows.length + 1;
      if (page.more) after = page.last?.slice(listing.prefix.length) ?? after;
      else [part, after] = [part + 1, ""];
      if (part !== ofPass.length || !this.#isDirty) continue;
      if (++pass >= passesMax) return conflict("the jobs of the group keep returning");
      part = 0;
    }
    const erased = part < parts.length ? null : await this.#eraseRecaps();
    if (erased?.ok === false) return erased;
    const more = erased?.more ?? true;
    const settings = await store.list({ prefix: this.#closed.key, limit: 1 });
    if (!settings.ok) return settings;
    if (settings.rows[0]?.revision !== this.#closed.revision) return resumed;
    const rest = more && { after: cursorText({ pass, isDirty: this.#isDirty, part, after }) };
    return { ok: true, more, ...rest, cancelled: this.#cancelled, revision: settings.revision };
  }

  /** Step 4. */
  async #eraseRecaps(): Promise<Result<{ readonly more: boolean }>> {
    const [access, group] = [this.#access, this.#group];
    return (
      (await checkRecapAccess(access)) ??
      (await checkRecapAccess({ ...access, queue: failedQueue(access.queue) })) ??
      (await this.#descendants.addGroup(group)) ??
      (await this.#descendants.run()) ??
      eraseRecaps(access, { group, entriesMax: erasuresMax })
    );
  }

  /** Step 2. It passes over the lanes of other groups. */
  #partsOfPass(): Part[] {
    const { queue: own } = this.#access;
    const partOf = (queue: string, start: string, end: string): Part => ({
      listing: { prefix: duePrefix(queue), start: dueKey(queue, start), end: dueKey(queue, end) },
      erase: (rows) => this.#cancel(queue, rows),
    });
    const lane = laneOfJobGroup(this.#group);
    // The colon follows the digits.
    return [
      ...[own, failedQueue(own)].flatMap((each) => [
        partOf(each, "0", ":"),
        partOf(each, "_r", "_s"),
      ]),
      partOf(own, lane, `${lane}:`),
    ];
  }

  /** Step 3. A worker of the failed jobs leaves such rows too. */
  #partsOfEndedJobs(): Part[] {
    const { queue: own } = this.#access;
    return [own, failedQueue(own)].flatMap((queue): Part[] => [
      {
        listing: { prefix: jobValueKey(queue, ""), keysOnly: true, withAddresses: true },
        erase: (rows) => this.#forgetIds(queue, rows),
      },
      {
        listing: { prefix: leftProgressPrefix(queue, this.#group) },
        erase: (rows) => this.#dropProgress(queue, rows),
      },
    ]);
  }

  async #cancel(queue: string, rows: readonly Row[]): Promise<Failure | null> {
    const access = this.#access;
    const jobs = rows.flatMap(({ key, value }) => {
      const [token, { group, clearedLeases }] = [tokenOfDueKey(queue, key), jobStateIn(value)];
      const id = group === this.#group ? partsOfToken(token)?.id : undefined;
      return id === undefined ? [] : { id, token, hasSteps: clearedLeases !== undefined };
    });
    this.#isDirty ||= jobs.length > 0;
    const [parents, queues] = [jobs.filter(({ hasSteps }) => hasSteps), new Set<string>()];
    const hasFailed = queue !== access.queue;
    for (const { token } of parents) {
      // A failed job needs no halt. Its children go first, so that a crash leaves no orphans.
      const failure =
        (await checkRights(access, token, { queues })) ??
        (hasFailed ? await cancelChildren(access, token) : null);
      if (failure !== null) return failure;
    }
    const halting = hasFailed ? {} : { haltMs: clocksOf(access.node).wallMs };
    // Outside the lane of a group, a cancellation finds the job by its id, which a job of another group may have got since.
    const cancelled = await this.#write(
      jobs.map(({ token }) =>
        transactionOf(isInJobGroupLane(token) ? [] : [hasToken(queue, token)], {
          op: "cancelJob",
          queue,
          token,
          ...halting,
        }),
      ),
    );
    if (typeof cancelled !== "number") return cancelled;
    this.#cancelled += cancelled;
    // The next pass finds a job that has added its first children meanwhile.
    for (const { id } of hasFailed ? [] : parents) {
      const failure = await this.#cancelIfHalted(id);
      if (failure !== null) return failure;
    }
    // The parents may leave no record that leads to their children.
    return this.#descendants.run();
  }

  async #cancelIfHalted(id: string): Promise<Failure | null> {
    const found = await findJob(this.#access, id);
    if (!found.ok) return found;
    if (found.job?.place !== "queue") return null;
    const state = jobStateIn(found.job.state.value);
    const isOwn = isHalted(state) && state.group === this.#group;
    return isOwn ? cancelHalted(this.#access, found.job.token) : null;
  }

  async #forgetIds(queue: string, listed: readonly Row[]): Promise<Failure | null> {
    const idAt = jobValueKey(queue, "").length;
    const idOf = ({ key }: Row) => /^([\w-]{1,64})\.(?:done|parent)$/.exec(key.slice(idAt))?.[1];
    const keys = listed.filter((row) => idOf(row) !== undefined).map(({ key }) => key);
    const states = await localRows(this.#access.store, keys);
    if ("ok" in states) return states;
    const done = await this.#write(
      states.flatMap((row) => {
        // A key of the program has no deadline, or no state of a job.
        if (row?.ttlMs === undefined || jobStateIn(row.value).group !== this.#group) return [];
        const then = [row.key, jobResultKey(queue, idOf(row) ?? "")].map(remove);
        return { op: "transaction", conditions: [hasRevision(row)], then, otherwise: [] } as const;
      }),
    );
    return typeof done === "number" ? null : done;
  }

  async #dropProgress(queue: string, notes: readonly Row[]): Promise<Failure | null> {
    const decoder = new TextDecoder();
    const keys = notes.map(({ value }) => progressPrefix(queue) + decoder.decode(value));
    const rows = await localRows(this.#access.store, keys);
    if ("ok" in rows) return rows;
    // Newer progress is of a later job with the id.
    const own = rows.flatMap((row, at) =>
      row?.contentType === progressType && row.revision <= (notes[at]?.revision ?? 0) ? row : [],
    );
    const done = await this.#write([
      ...own.map((row) => transactionOf([hasRevision(row)], remove(row.key))),
      ...notes.map(({ key }) => transactionOf([], remove(key))),
    ]);
    return typeof done === "number" ? null : done;
  }

  /** Executes each write whose conditions hold, in their order. Returns the number of deletions. */
  async #write(
    writes: readonly TransactionCommand[],
    size = writesPerEntry,
  ): Promise<number | Failure> {
    let deleted = 0;
    for (let at = 0; at < writes.length; at += size) {
      const some = writes.slice(at, at + size);
      const conditions = [hasRevision(this.#closed), ...some.flatMap((each) => each.conditions)];
      const then = some.flatMap((each) => each.then);
      const done = await this.#access.store.transact({
        op: "transaction",
        conditions,
        then,
        otherwise: [],
      });
      if (!done.ok) return done;
      const singly = done.succeeded || size === 1 ? 0 : await this.#write(some, 1);
      if (typeof singly !== "number") return singly;
      for (const each of done.results) if (each.op === "delete") deleted += each.deleted;
      deleted += singly;
      this.#work += workOfWrite * some.length;
    }
    return deleted;
  }
}
