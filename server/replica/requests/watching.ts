/** Watches on the node in this process. It translates between the contract (`store/watching.ts`) and `watch/`. */

import { type Failure, type Result, badRequest, bugFailure } from "../../store/failure.ts";
import { readFailure, stoppingFailure, unreadableHistory } from "./failures.ts";
import { barrierMs } from "../members/barriers.ts";
import type { RoleStatus } from "../loop/leadership.ts";
import type { Replica } from "../loop/replica.ts";
import type { ReplicaStatus } from "../loop/replica-status.ts";
import type { ReadAnswer } from "../loop/pending-reads.ts";
import type { Clock, KeyCountStore, Timer } from "../../ports.ts";
import { unreachable } from "../../base/assert.ts";
import type { Index } from "../../raft/entry.ts";
import type { Row, RowRevisions } from "../../state/commands/row.ts";
import type { HistoryStore } from "../../state/history/port.ts";
import type { ChangeSink, RowChanged } from "../../state/port/changes.ts";
import { isHidden } from "../../state/rows/hidden-rows.ts";
import { rangeOf } from "../../store/options.ts";
import type { SavedHistory, StateMachine } from "../../state/port/port.ts";
import { Watches, type Opened, type SharedByWatches, type WatchLimits } from "../watch/watches.ts";
import type { Watched } from "../watch/watch-index.ts";
import type { WatchAnswer, WatchBatches, WatchOptions } from "../../store/watching.ts";
import type { WatchEnd, Watcher } from "../watch/watcher.ts";
import type { Listener } from "../../state/rows/memos.ts";

function watchedOf(options: WatchOptions): Watched {
  const { key, prefix = "", start, end } = options;
  if (key !== undefined) return { kind: "key", key };
  if (start === undefined && end === undefined) return { kind: "prefix", prefix };
  return { kind: "range", range: rangeOf(options) };
}

/** Keeps a copy of some hidden rows of the state. */
interface RowFollower {
  /** It has copied the state after this entry from another node, so older changes and states do not reach it. 0: it has no copy. */
  copiedIndex: number;
  load(machine: StateMachine): void;
  changed(change: RowChanged): void;
}

/** Starts the change history of a node. Call before the node applies its first entry, so that no change is missing. */
export function watchesOf(
  replica: {
    readonly machine: StateMachine;
    readonly leadership: Pick<RoleStatus, "leaderId">;
    readonly info?: Pick<ReplicaStatus, "isFailing">;
  },
  options: {
    readonly clock: Clock;
    readonly limits: WatchLimits;
    readonly savedHistory?: SavedHistory | null;
    readonly stored?: HistoryStore;
    readonly shared?: SharedByWatches;
    readonly keyCount?: KeyCountStore;
    /** Follows the tokens in the state. */
    readonly tokens?: RowFollower | undefined;
    /** Follows the catalog in the state. */
    readonly catalog?: RowFollower | undefined;
  },
): Watches {
  const { machine } = replica;
  const { appliedIndex } = machine.applied;
  const hasLeader = (): boolean => replica.leadership.leaderId !== null;
  const isFailing = (): boolean => replica.info?.isFailing === true;
  const watches = new Watches({ ...options, appliedIndex, hasLeader, isFailing });
  const followers = [options.tokens, options.catalog].filter((each) => each !== undefined);
  for (const follower of followers) load(follower, machine);
  machine.watch(followers.length === 0 ? watches : new FollowedSink(followers, watches, machine));
  return watches;
}

function load(follower: RowFollower, machine: StateMachine): void {
  if (machine.applied.appliedIndex < follower.copiedIndex) return;
  follower.copiedIndex = 0;
  follower.load(machine);
}

/** Reports changes to the followers before the watches, so that a revoked token gets no event. */
class FollowedSink implements ChangeSink {
  readonly #followers: readonly RowFollower[];
  readonly #watches: Watches;
  readonly #machine: StateMachine;
  /** The changes of one entry, for followers with a copy. The index of the entry is known only afterwards. */
  #held: RowChanged[] = [];

  constructor(followers: readonly RowFollower[], watches: Watches, machine: StateMachine) {
    this.#followers = followers;
    this.#watches = watches;
    this.#machine = machine;
  }

  wantsRowBefore(key: string, revisions: RowRevisions): boolean {
    return this.#watches.wantsRowBefore(key, revisions);
  }

  touched(row: Row): void {
    this.#watches.touched(row);
  }

  tell<News>(listener: Listener<News>, news: News): void {
    this.#watches.tell(listener, news);
  }

  flushing(): void {
    this.#watches.flushing();
  }

  changed(change: RowChanged): void {
    if (isHidden(change.key)) {
      for (const follower of this.#followers) {
        if (follower.copiedIndex === 0) follower.changed(change);
        else if (this.#held.at(-1) !== change) this.#held.push(change);
      }
    }
    this.#watches.changed(change);
  }

  applied(index: Index): void {
    for (const follower of this.#followers) {
      if (follower.copiedIndex === 0 || index <= follower.copiedIndex) continue;
      follower.copiedIndex = 0;
      for (const change of this.#held) follower.changed(change);
    }
    if (this.#held.length > 0) this.#held = [];
    this.#watches.applied(index);
  }

  replaced(index: Index): void {
    for (const follower of this.#followers) load(follower, this.#machine);
    this.#watches.replaced(index);
  }
}

/** A node, and the watches on it. */
export interface WatchedReplica {
  readonly watches: Watches;
  readonly replica: {
    readonly leadership: Pick<RoleStatus, "leaderId">;
    readonly info: Pick<ReplicaStatus, "isOlderThan">;
    read(done: (answer: ReadAnswer) => void): void;
  };
}

/**
 * Calls `done` when a watch can start. If this node has not applied revision `since`, or knows no leader, it may lack
 * changes that other nodes have acknowledged. If it was away, it may not know that the access of the caller has ended. A
 * linearizable read then brings it up to date first.
 */
export function whenKnown(
  { watches, replica }: WatchedReplica,
  since: number | undefined,
  done: (answer: ReadAnswer) => void,
): void {
  const isCurrent = replica.leadership.leaderId !== null && !replica.info.isOlderThan(barrierMs);
  if (since !== undefined && since <= watches.appliedIndex && isCurrent) done({ ok: true });
  else replica.read(done);
}

interface WatchPlace {
  readonly replica: Replica;
  readonly watches: Watches;
  readonly clock: Clock;
  readonly isStandby: boolean;
  /** The last revision before the first write, for which revision 0 stands. Default: 0. */
  readonly emptyRevision?: () => number;
}

/** Starts a watch as soon as the node is up to date. */
export async function watchAt(place: WatchPlace, asked: WatchOptions): Promise<WatchAnswer> {
  const options = asked.since === 0 ? { ...asked, since: place.emptyRevision?.() ?? 0 } : asked;
  if (place.watches.isFailing) return endFailure("failing");
  // Changes reach a standby late in any case, so its watchers do not wait for the newest state.
  if (!place.isStandby) {
    const answer = await new Promise<ReadAnswer>((resolve) =>
      whenKnown(place, options.since, resolve),
    );
    if (!answer.ok) return readFailure(answer, place.replica);
  }
  return openWatch(place, options);
}

export function openWatcher(
  watches: Watches,
  options: WatchOptions,
  watched: Watched = watchedOf(options),
): Result<{ readonly watcher: Watcher }> {
  const { since, before = false, mayOnlyWatch = false } = options;
  if (mayOnlyWatch && watches.isCrowded) return openFailure("overloaded", watches);
  const opened = watches.open(watched, since ?? null, before);
  return opened.ok ? opened : openFailure(opened.error, watches);
}

export function openWatch(
  { watches, clock }: { readonly watches: Watches; readonly clock: Clock },
  options: WatchOptions,
  watched?: Watched,
): WatchAnswer {
  const { forMs, signal } = options;
  const opened = openWatcher(watches, options, watched);
  if (!opened.ok) return opened;
  const { watcher } = opened;
  const given = { isOver: signal?.aborted ?? false };
  const stop = (): void => {
    given.isOver = true;
    watcher.close();
  };
  // The caller may never ask for the first batch, so the end does not depend on it.
  signal?.addEventListener("abort", stop, { once: true });
  if (given.isOver) stop();
  const timer = forMs === undefined ? null : clock.after(forMs, stop);
  return { ok: true, batches: batchesOf(watcher, given, timer) };
}

async function* batchesOf(
  watcher: Watcher,
  given: { readonly isOver: boolean },
  timer: Timer | null,
): WatchBatches {
  try {
    while (!given.isOver) {
      const batch = await watcher.next();
      if (given.isOver) return;
      if (batch === "failed") throw watcher.bug;
      if (typeof batch === "string") {
        yield [{ type: "over", failure: endFailure(batch) }];
        return;
      }
      yield batch;
    }
  } finally {
    timer?.cancel();
    watcher.close();
  }
}

function openFailure(error: Exclude<Opened, { ok: true }>["error"], watches: Watches): Failure {
  switch (error) {
    case "compacted": {
      const { oldestRevision } = watches;
      const detail =
        `this node has only the changes after revision ${oldestRevision}: ` +
        "list the keys, and watch from the revision of the listing";
      return { ok: false, code: "compacted", detail, oldestRevision };
    }
    case "future":
      return badRequest(
        `there is no such revision yet; the newest is ${watches.appliedIndex}; ` +
          "if the revision is from an earlier cluster, list the keys, and watch from the revision of the listing",
        "since",
      );
    case "overloaded": {
      const detail = "this node has too many watchers; ask another node";
      return { ok: false, code: "overloaded", detail, retryAfterSeconds: 1 };
    }
    case "stopped":
      return endFailure("stopped");
    default:
      return unreachable(error);
  }
}

export function endFailure(end: WatchEnd): Failure {
  switch (end) {
    case "behind": {
      const detail =
        "the watcher read too slowly, and the next changes are gone: read faster, or watch fewer keys";
      return { ok: false, code: "overloaded", detail };
    }
    case "replaced": {
      const detail =
        "this node got a snapshot, so it lacks some changes: continue the watch on another node";
      return { ok: false, code: "stale", detail };
    }
    case "failing": {
      const detail = "this node falls behind (see kv health): continue the watch on another node";
      return { ...stoppingFailure, detail };
    }
    case "unreadable":
      return unreadableHistory;
    case "stopped":
      return stoppingFailure;
    case "failed":
      return bugFailure;
    default:
      return unreachable(end);
  }
}
