/**
 * Notices a function that writes, past its transaction, a key that it has read. The write makes the read out of date, so the
 * function would run again, and write again, until the limit of runs. The functions of `transact`, steps, `job.commit` and
 * `update` have these guards:
 *
 * 1. The asynchronous context tells which function has made a write. The client rejects that write before it is sent.
 *    A batch of the program has the context of the call that starts it. Nothing shows for which request it writes.
 * 2. A browser has no such context, a queue of the program may lose it, and a second client may not know its cluster. So a
 *    function is also *watched*. If this program writes its keys during a run, the next run begins after a *quiet time*. Another
 *    writer would write in that time too, or miss the run. If the writes come only during the runs, the repeats end.
 *
 * The context also tells a run which keys its function has read past the transaction (`reads-past.ts`).
 */

import type { ClientOrigin } from "../requests/endpoints.ts";
import { contextVariable, hasAsyncContext, type CallContext } from "../values/call-context.ts";
import { KvError } from "../values/error.ts";
import type { Selection } from "../values/selection.ts";
import { pause } from "../values/time.ts";
import { textOfKey } from "./call-order.ts";
import type { ReadsPast } from "./reads-past.ts";
import type { TransactionJson } from "./transaction.ts";

/** The keyspace of a client. */
export interface KeyHome {
  readonly keyspace?: string | undefined;
  readonly origin?: ClientOrigin | undefined;
}

/** A write that changes revisions. A `touch` does not. */
export interface KeyWrite {
  /** Only a deletion has a range. */
  readonly keys: string | Selection;
  readonly isDeletion: boolean;
}

/** The reads of one run. */
export interface RunReads {
  /** The key of a read that `write` makes out of date. */
  keyChangedBy(write: KeyWrite): string | undefined;
  /** Is called before a write of this program is sent. Returns its key if it may cause a conflict. */
  noteWrite(write: KeyWrite, isOwn: boolean): string | undefined;
  /** The function has read a key past its transaction. A missing key has the revision 0. */
  noteRead?(key: string, revision: number): void;
  /** Set if the reads past the transaction are conditions of its commit. */
  readonly past?: ReadsPast | null;
}

export interface GuardTerms {
  readonly home: KeyHome;
  /** Names the function in errors. */
  readonly subject: string;
  readonly remedy: string;
}

interface RunningFunction {
  readonly terms: GuardTerms;
  /** Null after the function has ended. Work that outlives the function keeps this object. */
  reads: RunReads | null;
  readonly outer: RunningFunction | undefined;
}

interface Watch {
  readonly home: KeyHome;
  readonly reads: RunReads;
  readonly onWrite: (key: string) => void;
}

/** The repeats end after this number of suspect runs in a row. */
const suspectRunsMax = 3;
/** With a context, the first guard finds most own writes, so ordinary conflicts get no quiet time. */
const unwatchedConflictsMax = 7;
/** The quiet time is a multiple of the time of the last run, within these bounds. It grows, so that no periodic writer fits it twice. */
const [quietFactor, quietMsMin, quietMsMax] = [4, 100, 1_500];

const running = contextVariable<RunningFunction | undefined>();
const watches = new Set<Watch>();

/** False for most writes, which then need no `checkWrites`. */
export const isAnyGuarded = (): boolean => watches.size > 0 || running.getStore() !== undefined;

/** Throws `bad_request` if a running function makes a write to a key that it has read. */
export function checkWrites(home: KeyHome, writes: readonly KeyWrite[]): void {
  const own: RunReads[] = [];
  for (let each = running.getStore(); each !== undefined; each = each.outer) {
    const { reads, terms } = each;
    if (reads === null || isSameHome(home, terms.home) !== true) continue;
    own.push(reads);
    for (const write of writes) {
      const key = reads.keyChangedBy(write);
      if (key === undefined) continue;
      const detail = `${terms.subject} has read ${JSON.stringify(key)}, and would conflict with this write of its own function; ${terms.remedy}. If a shared batcher or queue has sent the write for another request, wrap its function in \`AsyncLocalStorage.bind\` at startup`;
      throw new KvError("bad_request", detail, { field: "key", key, outcome: "not_applied" });
    }
  }
  for (const write of writes) {
    for (const reads of own) reads.noteWrite(write, true);
    for (const watch of watches) {
      if (isSameHome(home, watch.home) === false) continue;
      const key = watch.reads.noteWrite(write, false);
      if (key !== undefined) watch.onWrite(key);
    }
  }
}

/** The run of the function that makes the present call, if it uses this keyspace. */
export function callingRun(home: KeyHome): RunReads | null {
  const run = running.getStore();
  return run !== undefined && isSameHome(home, run.terms.home) === true ? run.reads : null;
}

/** The runs of all functions within which the present call is made. */
export function enclosingRuns(): RunReads[] {
  const runs: RunReads[] = [];
  for (let each = running.getStore(); each !== undefined; each = each.outer)
    if (each.reads !== null) runs.push(each.reads);
  return runs;
}

/** The writes that a transaction may make. */
export const writesOf = ({ then, else: otherwise }: TransactionJson): KeyWrite[] =>
  then.concat(otherwise).flatMap((part): KeyWrite[] => {
    const { op, key } = part as { readonly op?: string; readonly key?: unknown };
    if (op === "deleteRange") return [{ keys: part, isDeletion: true }];
    if (key === undefined || op === "get" || op === "touch") return [];
    return [{ keys: textOfKey(key), isDeletion: op === "delete" }];
  });

/** Undefined if the clients cannot know yet. */
function isSameHome({ keyspace, origin }: KeyHome, other: KeyHome): boolean | undefined {
  if (keyspace !== other.keyspace) return false;
  if (origin === other.origin) return true;
  const [id, otherId] = [origin?.clusterId(), other.origin?.clusterId()];
  if (id && otherId) return id === otherId;
  return origin?.addresses.some((each) => other.origin?.addresses.includes(each)) || undefined;
}

/** The calls of `work` count as those of the function that runs in `context`. Without a context, they belong to no function. */
export function onBehalfOf<R>(context: CallContext | undefined, work: () => R): R {
  const caller = context?.runInAsyncScope(() => running.getStore());
  return caller === running.getStore() ? work() : running.run(caller, work);
}

/** Guards the runs of one function. */
export class OwnWrites {
  readonly #terms: GuardTerms;
  #conflicts = 0;
  /** The last run, if this program has written one of its keys while it ran. */
  #suspect: { readonly key: string; readonly reads: RunReads; readonly ms: number } | null = null;
  #suspectRuns = 0;

  constructor(terms: GuardTerms) {
    this.#terms = terms;
  }

  get suspectKey(): string | undefined {
    return this.#suspect?.key;
  }

  /** Makes one run. */
  async during<R>(reads: RunReads, act: () => R): Promise<Awaited<R>> {
    const run: RunningFunction = { terms: this.#terms, reads, outer: unended(running.getStore()) };
    const isWatched = this.#conflicts >= unwatchedConflictsMax || !hasAsyncContext();
    const beganMs = isWatched ? performance.now() : 0;
    let written: string | undefined;
    const unwatch = isWatched ? this.#watch(reads, (key) => (written = key)) : null;
    try {
      return await running.run(run, act);
    } finally {
      run.reads = null;
      unwatch?.();
      this.#suspect =
        written === undefined ? null : { key: written, reads, ms: performance.now() - beganMs };
    }
  }

  /** The last run has had a conflict. Throws `conflict` if the function must not run again. */
  onConflict(): void {
    this.#conflicts++;
    this.#suspectRuns = this.#suspect === null ? 0 : this.#suspectRuns + 1;
    if (this.#suspect === null || this.#suspectRuns < suspectRunsMax) return;
    const [{ key }, { subject, remedy }] = [this.#suspect, this.#terms];
    const detail = `this program has written ${JSON.stringify(key)} during each of the last ${suspectRunsMax} runs of ${subject}, and never between them. Only those writes are stored. If the function makes them, ${remedy}`;
    throw new KvError("conflict", detail, { key, outcome: "not_applied" });
  }

  /** Waits for the quiet time after a suspect run. A write ends that time, and the suspicion. */
  async beforeRepeat(ending: () => AbortSignal): Promise<void> {
    if (this.#suspect === null) return;
    const { reads, ms } = this.#suspect;
    const quietMs = Math.min(quietMsMax, Math.max(quietMsMin, quietFactor * ms));
    const written = new AbortController();
    const unwatch = this.#watch(reads, () => written.abort());
    await pause(quietMs * this.#suspectRuns, AbortSignal.any([ending(), written.signal]));
    unwatch();
    if (written.signal.aborted) this.#suspectRuns = 0;
  }

  #watch(reads: RunReads, onWrite: Watch["onWrite"]): () => void {
    const watch = { home: this.#terms.home, reads, onWrite };
    watches.add(watch);
    return () => void watches.delete(watch);
  }
}

/** A transaction that starts its successor must not build an endless chain. */
function unended(run: RunningFunction | undefined): RunningFunction | undefined {
  while (run?.reads === null) run = run.outer;
  return run;
}
