/**
 * The standbys that follow this node. Each has one connection: a stream of entries (`feed.ts`), or a copy
 * (`copy-feed.ts`).
 */

import type { Clock, SnapshotStore, SuspensionStore } from "../../ports.ts";
import { entryBytes, index, type Index, type Term } from "../../raft/entry.ts";
import { notApplied, staleFailure, type Failure, type Result } from "../../store/failure.ts";
import {
  fullNameOf,
  type FollowerChange,
  type FollowerInfo,
  type FollowersAnswer,
  type FollowerRequest,
} from "../../store/standby.ts";
import { Copies, CopyFeed, type CopyPart } from "./copy-feed.ts";
import { Feed, type Fed, type FeedSource } from "./feed.ts";
import { suspendedMessage } from "./checksums.ts";

export interface FollowersOptions {
  readonly clock: Clock;
  /** Null before the cluster has formed. */
  readonly source: () => (FeedSource & { readonly copies: SnapshotStore }) | null;
  /** All groups of a node have the same store. Null until the directory of the node is open. Default: null. */
  readonly suspensions?: () => SuspensionStore | null;
  /** For a replica of a shard: the standbys of its node, which count the sent bytes. */
  readonly ofNode?: Followers;
}

/** The stream to one standby. */
export interface FollowerStream {
  /** Calls `done` once with the next message. */
  next(done: (fed: Fed) => void): void;
  /** The connection has ended. */
  close(): void;
}

/** Maximum standbys of one group on a node. Each costs a reader of the log. */
const followersMax = 16;

const notFormed: Failure = {
  ok: false,
  code: "no_leader",
  detail: "the cluster has not formed yet; try again",
  retryAfterSeconds: 1,
};
const tooMany: Failure = {
  ok: false,
  code: "overloaded",
  detail: `this node has ${followersMax} standbys, which is the maximum; use another node`,
  retryAfterSeconds: 5,
};

/** Maximum names of suspended standbys. */
const suspendedMax = 64;
const saySuspendedMs = 1_000;
const tooManySuspended: Failure = {
  ok: false,
  code: "overloaded",
  detail: `${suspendedMax} standbys are suspended here, which is the maximum; resume one of them`,
  outcome: "not_applied",
};

const noRoom: Failure = {
  ok: false,
  code: "no_space",
  detail: "the disk of this node is full, so it cannot store the change; free space, and try again",
  outcome: "not_applied",
};

interface Connected extends Pick<FollowerRequest, "name" | "directory" | "address"> {
  readonly feed: Feed | CopyFeed;
}

export class Followers {
  readonly #options: FollowersOptions;
  readonly #copies: Copies;
  readonly #connected = new Set<Connected>();
  readonly #sent: { bytes: number };

  constructor(options: FollowersOptions) {
    const { clock, source, ofNode } = options;
    this.#options = options;
    this.#sent = ofNode === undefined ? { bytes: 0 } : ofNode.#sent;
    this.#copies = new Copies({
      clock,
      store: () => source()?.copies ?? null,
      firstLogIndex: () => source()?.log.firstIndex ?? index(1),
    });
  }

  /** Starts a stream of the entries after a position. */
  entries(
    after: { readonly index: Index; readonly term: Term },
    { name, directory, address, rateBytes }: FollowerRequest,
  ): Result<{ readonly stream: FollowerStream }> {
    const source = this.#options.source();
    if (source === null) return notFormed;
    if (this.#connected.size >= followersMax) return tooMany;
    const problem = problemOf(source, after);
    if (problem !== null) return problem;
    const { clock } = this.#options;
    const position = { after: after.index, term: after.term };
    const feed = new Feed({ clock, source, ...position, rateBytes });
    return this.#add({ name, directory, address, feed });
  }

  /** Starts the transfer of a copy of the whole state. `part` is at the standby already. */
  copy(
    part: CopyPart | null,
    { name, directory, address, rateBytes }: FollowerRequest,
  ): Result<{ readonly stream: FollowerStream }> {
    if (this.#options.source() === null) return notFormed;
    if (this.#connected.size >= followersMax) return tooMany;
    return this.#add({
      name,
      directory,
      address,
      feed: new CopyFeed(this.#copies, { part, rateBytes }),
    });
  }

  /** The name need not be connected to this node, because the standby may connect to it later. */
  change({ name, kind }: FollowerChange): FollowersAnswer {
    const store = this.#options.suspensions?.() ?? null;
    if (store === null) return notApplied(notFormed);
    // A short name also resumes the standbys that were suspended by their full names.
    const isResumed = (each: string): boolean =>
      each === name || each.replace(/\.[0-9a-f]{8}$/, "") === name;
    const names =
      kind === "resume"
        ? store.names.filter((each) => !isResumed(each))
        : [...new Set([...store.names, name])];
    if (names.length > suspendedMax) return tooManySuspended;
    if (names.length !== store.names.length && store.save(names) === "full") return noRoom;
    return { ok: true, followers: this.list };
  }

  #isSuspended(standby: Pick<Connected, "name" | "directory">): boolean {
    const names = this.#options.suspensions?.()?.names ?? [];
    return names.some((name) => name === standby.name || name === fullNameOf(standby));
  }

  get list(): readonly FollowerInfo[] {
    const newest = this.#newest;
    return [...this.#connected].map(({ name, directory, address, feed }) => ({
      name,
      ...(directory !== undefined && { directory }),
      address,
      state: this.#isSuspended({ name, directory })
        ? "suspended"
        : feed instanceof Feed
          ? "following"
          : "copying",
      lagEntries: Math.max(0, newest - feed.sent),
      lagMs: feed instanceof Feed ? feed.lagMs : null,
    }));
  }

  get #newest(): Index {
    return this.#options.source()?.machine.applied.appliedIndex ?? index(0);
  }

  /** Bytes of entries and copies that standbys were sent since the start, with those of the shards. */
  get sentBytes(): number {
    return this.#sent.bytes;
  }

  /**
   * The last entry that every standby has. The log should keep the entries after it, within its limits. Null without
   * standbys.
   */
  get keptIndex(): Index | null {
    const sent = [...this.#connected].flatMap(({ feed }) =>
      feed instanceof Feed ? feed.sent : [],
    );
    const pinned = this.#copies.pinnedIndex;
    const all = pinned === null ? sent : [...sent, pinned];
    return all.length === 0 ? null : index(Math.min(...all));
  }

  /** Ends all streams, because this node stops or replaces its files. */
  endAll(detail: string): void {
    this.#copies.closed();
    for (const { feed } of this.#connected) feed.end(detail);
    this.#connected.clear();
  }

  #add(connected: Connected): { readonly ok: true; readonly stream: FollowerStream } {
    const { feed } = connected;
    this.#connected.add(connected);
    const close = (): void => {
      this.#connected.delete(connected);
      feed.end("the connection has ended");
    };
    const next = (done: (fed: Fed) => void): void => {
      if (this.#isSuspended(connected) && this.#connected.has(connected)) {
        const { clock } = this.#options;
        clock.after(saySuspendedMs, () => {
          // The end of the feed tells why the connection has ended.
          if (this.#connected.has(connected)) done(suspendedMessage(this.#newest));
          else feed.next(done);
        });
        return;
      }
      feed.next((fed) => {
        this.#sent.bytes += bytesIn(fed);
        done(fed);
      });
    };
    return { ok: true, stream: { next, close } };
  }
}

function bytesIn(fed: Fed): number {
  if (fed.type === "snapshotChunk") return fed.data.byteLength;
  if (fed.type !== "append") return 0;
  return fed.entries.reduce((bytes, entry) => bytes + entryBytes(entry), 0);
}

/** Returns why the stream cannot begin after this position. */
function problemOf(
  { log, machine }: FeedSource,
  after: { readonly index: Index; readonly term: Term },
): Failure | null {
  const { appliedIndex } = machine.applied;
  if (after.index > appliedIndex) {
    return staleFailure(
      `this node has applied entry ${appliedIndex}, and the standby has entry ${after.index}`,
    );
  }
  const known = log.term(after.index);
  if (known === null) {
    const oldestRevision = log.firstIndex - 1;
    const detail = `the log of this node begins after entry ${oldestRevision}`;
    return { ok: false, code: "compacted", detail, oldestRevision };
  }
  if (known === after.term) return null;
  const detail =
    `entry ${after.index} has term ${known} here, and term ${after.term} on the standby, so each has entries that ` +
    "the other lacks; promote the standby to keep its entries, or give it another --data-dir to follow this cluster";
  return { ok: false, code: "conflict", detail };
}
