/**
 * Lists of locks, elections and leases. They are hidden rows (`state/rows/hidden-rows.ts`). A list of queues takes one read
 * for the names, and two for each queue: its first place, and the number of places. So a queue with many waiting clients costs
 * no more than a short one. The queues are read one after the other, at or after the revision of the names.
 */

import type { Result } from "../../store/failure.ts";
import type { ListedPart } from "../../store/options.ts";
import type { LeaseState, QueueKind, QueueState, SessionLists } from "../../store/sessions.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import { defaultLimits } from "../../limits.ts";
import type { Store } from "../../store/store.ts";
import { integerOfBytes } from "../../state/commands/integer.ts";
import type { Row } from "../../state/commands/row.ts";
import type { Index } from "../../raft/entry.ts";
import { closedSentinel, tokenOfKey } from "../../api/access/token-table.ts";
import {
  leaseKey,
  leaseOfKey,
  queueNameOf,
  queueOfPlace,
  queuePrefix,
  tokenOfPlace,
} from "../../state/rows/hidden-rows.ts";
import type { Prefetcher } from "../../state/port/prefetch.ts";
import type { LeaseContent } from "../../state/rows/leased-keys.ts";

const sliceMs = 10;
/** Maximum places that the list names for one lease. */
const placesMax = 10;

type ListedStore = Pick<Store, "list" | "count"> & {
  /** Default: the parts of a response are not counted. */
  readonly responses?: Pick<ResponseBudget, "collect" | "scanTime">;
  readonly prefetch?: Prefetcher["prefetch"];
};

export class StoreSessionLists implements SessionLists {
  readonly #store: ListedStore;

  readonly #contentOf: (lease: number) => LeaseContent;

  constructor(store: ListedStore, contentOf: (lease: number) => LeaseContent) {
    this.#store = store;
    this.#contentOf = contentOf;
  }

  async queues(kind: QueueKind, { prefix, after, limit }: ListedPart) {
    const listed = await this.#store.list({
      // Without its end, because names that begin with `prefix` continue.
      prefix: queuePrefix(`${kind}/${prefix}`).slice(0, -1),
      delimiter: "\0",
      after: after === null ? null : queuePrefix(`${kind}/${after}`),
      limit,
    });
    if (!listed.ok) return listed;
    const { prefixes, revision, more } = listed;
    const queues: QueueState[] = [];
    using parts = this.#store.responses?.collect();
    let last: string | null = null;
    let bytes = 0;
    for (const queue of prefixes) {
      if (bytes >= defaultLimits.listBytesMax) break;
      const state = await this.#stateOf(queue, revision);
      if (!state.ok) return state;
      last = queue;
      // The last client may have left since the names were read.
      if (state.queue === null) continue;
      queues.push(state.queue);
      bytes += queue.length + state.queue.value.byteLength;
      const full = parts?.set(bytes);
      if (full) return full;
    }
    const hasMore = more || last !== (prefixes.at(-1) ?? null);
    return { ok: true, queues, more: hasMore ? queueNameOf(last ?? "") : null, revision } as const;
  }

  async #stateOf(
    prefix: string,
    minRevision: Index,
  ): Promise<Result<{ readonly queue: QueueState | null }>> {
    const read = { prefix, level: "local", minRevision } as const;
    const counted = await this.#store.count(read);
    if (!counted.ok) return counted;
    // The value is read last, because the budget of responses would not count it during another read.
    const places = await this.#store.list({ ...read, limit: 1 });
    if (!places.ok) return places;
    const [first] = places.rows;
    if (first === undefined) return { ok: true, queue: null };
    const { createRevision: token, lease, value } = first;
    const waiting = Math.max(0, counted.count - 1);
    return { ok: true, queue: { name: queueNameOf(prefix), token, lease, value, waiting } };
  }

  async leases({ after, limit }: Omit<ListedPart, "prefix">) {
    const prefix = leaseKey("");
    const from = after === null ? null : leaseKey(after);
    const list = () => this.#store.list({ prefix, after: from, limit });
    const first = await list();
    const rehearsal = first.ok ? this.#rehearse(first.rows) : null;
    const listed = rehearsal === null ? first : await rehearsal.then(list);
    if (!listed.ok) return listed;
    const { rows, more, revision } = listed;
    const all = rows.map(({ key, value, ttlMs = 0 }): LeaseState => {
      const id = leaseOfKey(key) ?? 0;
      const attached = this.#attachedTo(id);
      return { id, ttlMs: Number(integerOfBytes(value)), remainingMs: ttlMs, ...attached };
    });
    // Without this lease, a cluster that has no token would be open.
    const leases = all.filter(({ accessToken }) => accessToken !== closedSentinel);
    return { ok: true, leases, more: more ? String(all.at(-1)?.id) : null, revision } as const;
  }

  /** Caches the index of these leases in slices. Returns null if one slice was enough, so that no other work has run. */
  #rehearse(rows: readonly Row[]): Promise<void> | null {
    const time = this.#store.responses?.scanTime;
    if (time === undefined) return null;
    const left = rows.map(({ key }) => leaseOfKey(key) ?? 0);
    const runSlice = (): void =>
      time.measure(sliceMs, (isOver) => {
        while (left.length > 0 && !isOver()) this.#contentOf(left.pop() as number);
      });
    const finish = async (): Promise<void> => {
      while (left.length > 0) await time.run(runSlice);
    };
    const fetching = this.#store.prefetch?.(
      left.map((lease) => ({ kind: "lease", lease, use: "count" })),
    );
    if (fetching) return new Promise<void>(fetching).then(finish);
    runSlice();
    return left.length === 0 ? null : finish();
  }

  #attachedTo(lease: number): Omit<LeaseState, "id" | "ttlMs" | "remainingMs"> {
    const { count, hidden } = this.#contentOf(lease);
    const keys = count - hidden.length;
    const places: NonNullable<LeaseState["places"]>[number][] = [];
    let owner: string | undefined;
    for (const key of hidden) {
      const accessToken = tokenOfKey(key);
      // A token has a lease of its own.
      if (accessToken !== null) return { keys, accessToken };
      const [kind, name = ""] = queueOfPlace(key)?.split(/\/(.*)/s) ?? [];
      if (kind === "owner") owner = name;
      if ((kind === "lock" || kind === "election") && places.length < placesMax)
        places.push({ kind, name, token: tokenOfPlace(key) });
    }
    return { keys, ...(owner !== undefined && { owner }), ...(places.length > 0 && { places }) };
  }
}
