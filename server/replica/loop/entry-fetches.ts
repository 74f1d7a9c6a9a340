/**
 * Fetches the rows of log entries before they are applied (`server/state/port/prefetch.ts`).
 *
 * While the state is cold, the keys of an entry are fetched as soon as the entry is in the log. So the reads of many entries
 * overlap with each other and with the sync. The rows of a range, of a lease, of expiry and of most rehearsals depend on
 * earlier entries, so they are fetched when their entry is the next one.
 */

import { index, type LogEntry, type Term } from "../../raft/entry.ts";
import type { Fetching, Need } from "../../state/port/prefetch.ts";
import { needsOfEntry } from "../../state/needs.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface EntryFetchesOptions extends Pick<ReplicaParts, "limits" | "machine" | "raft"> {
  /** Requests another turn. */
  readonly schedule: () => void;
}

interface EntryFetch {
  /** Another leader may replace the entry. */
  readonly term: Term;
  readonly needCount: number;
  isFetching: boolean;
  /** The needs to fetch when the entry is the next one. */
  late: readonly Need[];
}

/** No further entries are fetched ahead beyond this number of needs. */
const aheadNeedsMax = 1_024;

const isEarly = (need: Need): boolean =>
  need.kind === "stages" ? need.isEarly : need.kind === "key" || need.kind === "request";

export class EntryFetches {
  readonly #options: EntryFetchesOptions;
  /** By the index of the entry. */
  readonly #fetches = new Map<number, EntryFetch>();
  #needCount = 0;
  /** The last entry whose fetch has begun. */
  #lastIndex = 0;
  /** The fetch that keeps the next entry from being applied. */
  #awaited: EntryFetch | null = null;

  constructor(options: EntryFetchesOptions) {
    this.#options = options;
  }

  /** Whether the rows of the next entry to apply are fetched. If not, a turn follows when they are. */
  isReady(entry: LogEntry): boolean {
    let fetch = this.#fetches.size === 0 ? undefined : this.#fetches.get(entry.index);
    if (fetch?.term !== entry.term) {
      const fetching = this.#options.machine.prefetch(this.#needsOf(entry));
      if (fetching === null) return true;
      fetch = this.#add(entry, 1, []);
      this.#follow(fetch, fetching);
    } else if (!fetch.isFetching && fetch.late.length > 0) {
      this.#follow(fetch, this.#options.machine.prefetch(fetch.late));
      fetch.late = [];
    }
    this.#awaited = fetch;
    return !fetch.isFetching;
  }

  /** Begins the fetches of entries that are in the log, even if they are not committed. */
  lookAhead(): void {
    const { limits, machine, raft } = this.#options;
    if (this.#fetches.size === 0 && !machine.isCold) return;
    const { appliedIndex, lastIndex, pendingSnapshot } = raft.log;
    for (const at of this.#fetches.keys()) if (at <= appliedIndex) this.#remove(at);
    const from = Math.max(appliedIndex, this.#lastIndex) + 1;
    // Half of the room must be free, because the entries may have to be read from the disk.
    const hasRoom = this.#needCount <= aheadNeedsMax / 2;
    if (!machine.isCold || !hasRoom || pendingSnapshot !== null || from > lastIndex) return;
    const through = Math.min(lastIndex, from + aheadNeedsMax / 2);
    for (const entry of raft.log.entries(index(from), index(through), limits.applyBytesMax)) {
      if (this.#needCount >= aheadNeedsMax) return;
      const needs = this.#needsOf(entry);
      const late = needs.filter((need) => !isEarly(need));
      const fetch = this.#add(entry, Math.max(1, needs.length), late);
      this.#follow(fetch, machine.prefetch(needs.filter(isEarly)));
    }
  }

  #needsOf(entry: LogEntry): Need[] {
    return needsOfEntry(entry, this.#options.machine);
  }

  #add(entry: LogEntry, needCount: number, late: readonly Need[]): EntryFetch {
    const fetch = { term: entry.term, needCount, isFetching: false, late };
    this.#remove(entry.index);
    this.#fetches.set(entry.index, fetch);
    this.#needCount += needCount;
    this.#lastIndex = entry.index;
    return fetch;
  }

  #remove(at: number): void {
    this.#needCount -= this.#fetches.get(at)?.needCount ?? 0;
    this.#fetches.delete(at);
  }

  #follow(fetch: EntryFetch, fetching: Fetching | null): void {
    fetch.isFetching = fetching !== null;
    fetching?.(() => {
      fetch.isFetching = false;
      if (fetch === this.#awaited) this.#options.schedule();
    });
  }
}
