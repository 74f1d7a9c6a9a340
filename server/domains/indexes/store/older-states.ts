/**
 * An index has the stored state of an object, and a read shows the result of the kind's `migrate`. Only the client has that
 * function, so it compares the two (`client/objects/migrated-fields.ts`). It asks a replica for the *older states* that it has
 * not compared yet: the states below the version of its code.
 *
 * The first request for a kind and a version starts a *tracker*, which follows the later writes:
 *
 *   - A response has the older states that were written after `since`, also the replaced ones.
 *   - If the replica has not kept all of those, a scan of the stored states begins. Its pages have the later writes too, so it ends
 *     however long it takes, unless the client falls behind the writes.
 *   - The tracker notes the keys that have no older state, so after a migration only one client pays for the scan.
 *
 * Trackers are in the memory of one replica.
 */

import type { Following, ReplicaAccess } from "../../../api/access/replica-access.ts";
import type { Index } from "../../../raft/entry.ts";
import { compareKeys } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import type { KeyFollower, RowChanged } from "../../../state/port/changes.ts";
import type { Result } from "../../../store/failure.ts";
import { replacedState } from "../queries/scan.ts";
import { objectIn } from "../state/field-encoding.ts";

export interface OlderStatesQuery {
  /** The name of the kind, and a slash. */
  readonly prefix: string;
  readonly version: number;
  /** The `revision` of the page before, or 0. */
  readonly since: number;
  /** Continues a scan. */
  readonly cursor?: string | undefined;
}

export interface OlderStatesPage {
  /** The writes after `since`, up to `revision`. Undefined if they were not kept, so that a scan has begun. */
  readonly writes: readonly Row[] | undefined;
  readonly revision: Index;
  /** The stored states in a page of a scan. */
  readonly rows: readonly Row[];
  /** Only in a scan: the rows may lack the states that were replaced up to this revision. */
  readonly scannedAt?: Index;
  /** The cursor of the next page. Null after the last one. */
  readonly next: string | null;
  /** Differs after a restart. A node may start with an earlier copy of its data, and use the same revisions for other writes. */
  readonly trackedSinceMs: number;
}

type Access = Pick<ReplicaAccess, "list" | "follow" | "clock" | "responses">;

/** Each write informs each tracker. */
const trackersMax = 256;
/** The kept writes of all trackers, and the memory of one write beside its key and value. */
const [keptBytesMax, rowOverheadBytes] = [8 << 20, 200];
/** A short page leaves time for the writes. */
const pageBytesMax = 1 << 20;

const versionStart = /^\["kv:version",(\d+),/;
const utf8 = new TextDecoder();

/** Infinity if the value is no state. A version in another spelling counts as 1, because the client parses each returned state. */
function versionOf({ value }: Row): number {
  const version = versionStart.exec(utf8.decode(value.subarray(0, 32)))?.[1];
  return version !== undefined ? Number(version) : objectIn(value) === null ? Infinity : 1;
}

const bytesOf = ({ key, value }: Row): number => key.length + value.byteLength + rowOverheadBytes;

const noScan = { ok: true, rows: [], next: null } as const;

interface Tracker {
  readonly prefix: string;
  readonly version: number;
  readonly startMs: number;
  /** Each older state that was written after this revision is kept. */
  keptAfter: Index;
  /** Only the keys after `after` may have an older state. Null if no key has one. */
  unscanned: { readonly after: string } | null;
}

export class OlderStates implements KeyFollower {
  readonly #access: Access;
  /** The tracker that was used last is the last. */
  readonly #trackers = new Map<string, Tracker>();
  /** In the order of their revisions. */
  #kept: { readonly tracker: Tracker; readonly row: Row }[] = [];
  #keptBytes = 0;
  #following: Following | null = null;

  constructor(access: Access) {
    this.#access = access;
  }

  async list(query: OlderStatesQuery, minRevision: Index): Promise<Result<OlderStatesPage>> {
    const following = this.#follow();
    if (!following.ok) return following;
    const { revision } = following;
    if (revision < minRevision) return replacedState;
    const tracker = this.#trackerOf(query, revision);
    const writes = this.#writesAfter(query.since, tracker);
    using held = this.#access.responses.collect();
    const noRoom = held.set((writes ?? []).reduce((sum, row) => sum + bytesOf(row), 0));
    if (noRoom !== null) return noRoom;
    const cursor = writes === undefined ? query.prefix : query.cursor;
    const page = cursor === undefined ? noScan : await this.#scan(tracker, cursor, revision);
    return page.ok ? { ...page, writes, revision, trackedSinceMs: tracker.startMs } : page;
  }

  #writesAfter(since: number, tracker: Tracker): Row[] | undefined {
    if (since < tracker.keptAfter) return undefined;
    const start = this.#kept.findLastIndex(({ row }) => row.revision <= since) + 1;
    return this.#kept.slice(start).flatMap((each) => (each.tracker === tracker ? each.row : []));
  }

  /** The result has the applied revision. A follower is informed once, however often it follows. */
  #follow(): Result<Following> {
    if (this.#following?.isCurrent() === false) this.replaced();
    const following = this.#access.follow(this);
    if (following.ok) this.#following = following;
    return following;
  }

  #trackerOf({ prefix, version }: OlderStatesQuery, applied: Index): Tracker {
    const name = `${version} ${prefix}`;
    const tracker = this.#trackers.get(name) ?? {
      prefix,
      version,
      startMs: this.#access.clock.wallMs(),
      keptAfter: applied,
      unscanned: { after: prefix },
    };
    this.#trackers.delete(name);
    const [oldest = ""] = this.#trackers.keys();
    if (this.#trackers.size === trackersMax) this.#trackers.delete(oldest);
    this.#trackers.set(name, tracker);
    return tracker;
  }

  async #scan(
    tracker: Tracker,
    cursor: string,
    revision: Index,
  ): Promise<Result<Pick<OlderStatesPage, "rows" | "scannedAt" | "next">>> {
    const { prefix, version, unscanned } = tracker;
    if (unscanned === null) return { ...noScan, scannedAt: revision };
    const after = compareKeys(cursor, unscanned.after) > 0 ? cursor : unscanned.after;
    // The delimiter skips the rows, results and alarms of an object.
    const page = await this.#access.list({
      prefix,
      after,
      delimiter: "/",
      onlyKeys: true,
      bytesMax: pageBytesMax,
      level: "local",
      minRevision: revision,
    });
    if (!page.ok) return page;
    const end = this.#follow();
    if (!end.ok) return end;
    const rows = page.rows.filter((row) => versionOf(row) < version);
    const next = page.more ? page.last : null;
    if (rows.length === 0 && tracker.unscanned === unscanned && after === unscanned.after)
      tracker.unscanned = next === null ? null : { after: next };
    return { ok: true, rows, scannedAt: end.revision, next };
  }

  // ------------------------------------------------------------------ called by the state machine

  changed(key: string, row: Row | null, change?: RowChanged): void {
    if (row === null || change === undefined) return;
    const prefix = key.slice(0, key.lastIndexOf("/") + 1);
    let version: number | undefined;
    for (const tracker of this.#trackers.values()) {
      if (tracker.prefix !== prefix || (version ??= versionOf(row)) >= tracker.version) continue;
      tracker.unscanned = { after: prefix };
      // The value may be a view of a whole log entry.
      this.#kept.push({ tracker, row: { ...row, value: new Uint8Array(row.value) } });
      this.#keptBytes += bytesOf(row);
    }
    if (this.#keptBytes > keptBytesMax) this.#dropOldest();
  }

  /** Drops an eighth of the bytes at once, so that few writes pay for the copy of the list. */
  #dropOldest(): void {
    let count = 0;
    for (const { tracker, row } of this.#kept) {
      if (this.#keptBytes <= (7 / 8) * keptBytesMax) break;
      tracker.keptAfter = row.revision;
      this.#keptBytes -= bytesOf(row);
      count++;
    }
    this.#kept = this.#kept.slice(count);
  }

  replaced(): void {
    this.#following?.end();
    this.#following = null;
    this.#trackers.clear();
    this.#kept = [];
    this.#keptBytes = 0;
  }
}
