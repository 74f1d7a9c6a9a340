/**
 * An index has the stored state of an object, and a read shows the result of the kind's `migrate`. Only the client has that
 * function, so it compares the two (`client/objects/migrated-fields.ts`). It asks a replica for the *older states* that it has
 * not compared yet: the states below the version of its code.
 *
 * The first request for a kind and a version starts a *tracker*, which follows the later writes:
 *
 *   - If the replica has kept all older states that were written after `since`, it returns them, also the replaced ones.
 *   - Otherwise the client pages through the stored states. The tracker notes the keys that have no older state, so after a
 *     migration only one client pays for that scan.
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
  /** Only the states that were written after this revision. */
  readonly since: number;
  /** Continues a scan. */
  readonly cursor?: string | undefined;
}

export interface OlderStatesPage {
  readonly rows: readonly Row[];
  /** The page may lack the states that were written after this revision. */
  readonly revision: Index;
  /** Only in a scan: the page may lack the states that were replaced up to this revision. */
  readonly scannedAt?: Index;
  /** The cursor of the next page. Null after the last one. */
  readonly next: string | null;
}

/** Each write informs each tracker. */
const trackersMax = 256;
/** The kept writes of all trackers, and the memory of one write beside its key and value. */
const [keptBytesMax, rowOverheadBytes] = [4 << 20, 200];

const versionStart = /^\["kv:version",(\d+),/;
const utf8 = new TextDecoder();

/** Infinity if the value is no state. A version in another spelling counts as 1, because the client parses each returned state. */
function versionOf({ value }: Row): number {
  const version = versionStart.exec(utf8.decode(value.subarray(0, 32)))?.[1];
  return version !== undefined ? Number(version) : objectIn(value) === null ? Infinity : 1;
}

const bytesOf = ({ key, value }: Row): number => key.length + value.byteLength + rowOverheadBytes;

interface Tracker {
  readonly prefix: string;
  readonly version: number;
  /** Each older state that was written after this revision is kept. */
  keptAfter: Index;
  /** Only the keys after `after` may have an older state. Null if no key has one. */
  unscanned: { readonly after: string } | null;
}

export class OlderStates implements KeyFollower {
  readonly #access: Pick<ReplicaAccess, "list" | "follow">;
  /** The tracker that was used last is the last. */
  readonly #trackers = new Map<string, Tracker>();
  /** In the order of their revisions. */
  #kept: { readonly tracker: Tracker; readonly row: Row }[] = [];
  #keptBytes = 0;
  #following: Following | null = null;

  constructor(access: Pick<ReplicaAccess, "list" | "follow">) {
    this.#access = access;
  }

  async list(query: OlderStatesQuery, minRevision: Index): Promise<Result<OlderStatesPage>> {
    const following = this.#follow();
    if (!following.ok) return following;
    const { revision } = following;
    if (revision < minRevision) return replacedState;
    const tracker = this.#trackerOf(query, revision);
    if (query.cursor !== undefined || query.since < tracker.keptAfter)
      return this.#scan(tracker, query, revision);
    const start = this.#kept.findLastIndex(({ row }) => row.revision <= query.since) + 1;
    const rows = this.#kept.slice(start).flatMap((it) => (it.tracker === tracker ? it.row : []));
    return { ok: true, rows, revision, next: null };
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
    { prefix, version, since, cursor = prefix }: OlderStatesQuery,
    revision: Index,
  ): Promise<Result<OlderStatesPage>> {
    const { unscanned } = tracker;
    if (unscanned === null)
      return { ok: true, rows: [], revision, scannedAt: revision, next: null };
    const after = compareKeys(cursor, unscanned.after) > 0 ? cursor : unscanned.after;
    // The delimiter skips the rows, results and alarms of an object.
    const page = await this.#access.list({
      prefix,
      after,
      delimiter: "/",
      onlyKeys: true,
      level: "local",
      minRevision: revision,
    });
    if (!page.ok) return page;
    const end = this.#follow();
    if (!end.ok) return end;
    const older = page.rows.filter((row) => versionOf(row) < version);
    const next = page.more ? page.last : null;
    if (older.length === 0 && tracker.unscanned === unscanned && after === unscanned.after)
      tracker.unscanned = next === null ? null : { after: next };
    const rows = older.filter((row) => row.revision > since);
    return { ok: true, rows, revision, scannedAt: end.revision, next };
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
