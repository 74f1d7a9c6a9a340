/**
 * Follows the log of one group without a gap, and keeps a base for it. After a gap, another feed takes its place.
 *
 * Index and term do not identify a history: a cluster whose machines are rolled back may use both again. So each connection
 * begins one entry early, and compares that entry with the last one of the archive. Its time, and the random run id in a
 * command, differ in any other history. If no such comparison is possible, the next point waits for a new base.
 */

import { crc32 } from "node:zlib";
import { StartError } from "../../../node/process/exit.ts";
import type { Fed } from "../../../server/domains/standby/feed.ts";
import type { OpenedStream, SourceStream } from "../../../server/domains/standby/source.ts";
import { entryBytes, type LogEntry } from "../../../server/raft/entry.ts";
import { crc32After } from "../../../server/base/checksum.ts";
import { placeOfBase, type ArchiveBase, type FeedState } from "../read/format.ts";
import { isHousekeeping } from "../read/housekeeping.ts";
import type { GroupSource } from "./ports.ts";
import { idleSegmentMs, type Recording } from "./recording.ts";

/** The source sends a message in each second. */
const silenceMs = 5_000;
/** A node that has lost the others sends no entries. It is left after this many messages, if another node has more. */
const staleMessagesMax = 3;
const lookMs = 10;
const reconnectMs = 200;
/** A new base is due when the entries after the last one are larger than it, and larger than this. */
const logBytesMin = 64 << 20;
/** In an idle archive, housekeeping alone leads to a new base after this time, because a restore reads all segments since the base. */
const idleBaseMs = 7 * 86_400_000;

export const otherHistory = "the cluster has other entries than the archive";

const checksumOf = ({ index, term, kind, timeMs, data }: LogEntry): number =>
  crc32After(data, crc32(`${index} ${term} ${kind} ${timeMs}`));

export interface GroupFeedOptions {
  readonly recording: Recording;
  readonly source: GroupSource;
  /** Such as `keyspace shop, shard 2`. */
  readonly label: string;
  /** Called if no node has the next entry. The feed has ended then. */
  readonly broken: (detail: string) => void;
}

/** A stream, and the entry and term after which it begins. */
type Connection = OpenedStream & { readonly after: Pick<FeedState, "through" | "term"> };

export class GroupFeed {
  state: FeedState;
  /** The last entry that is more than housekeeping. */
  lastWrite: number;
  readonly #options: GroupFeedOptions;
  readonly #ended = new AbortController();
  #stream: SourceStream | null = null;
  /** Whether a connection has got as far as the archive. */
  #isFollowing = false;
  /** The newest entry that the cluster is known to have. */
  #wanted = 0;
  /** Counts the connections that have ended or failed. */
  #interruptions = 0;
  /** The entry at which the feed has first reconnected since the last base began. */
  #reconnectedAt = Infinity;
  #isMakingBase = false;

  constructor(state: FeedState, options: GroupFeedOptions) {
    this.state = state;
    this.lastWrite = state.through;
    this.#options = options;
    this.#follow().catch(options.recording.fatal);
  }

  get hasEnded(): boolean {
    return this.#ended.signal.aborted;
  }

  end(): void {
    this.#ended.abort();
    this.#stream?.close();
  }

  /** Resolves to true when the entry has arrived. False if the feed ends or is interrupted first, because the entry may no longer exist then. */
  async reach(revision: number): Promise<boolean> {
    const interruptions = this.#interruptions;
    while (!this.hasEnded && this.#interruptions === interruptions) {
      this.#wanted = Math.max(this.#wanted, revision);
      if (this.#isFollowing && this.state.through >= revision) return true;
      await this.#options.recording.clock.pause(lookMs, this.#ended.signal);
    }
    return false;
  }

  async #follow(): Promise<void> {
    const { recording, source, label } = this.#options;
    const { signal } = this.#ended;
    const open = async (): Promise<Connection> => {
      const opened = await this.#connect();
      if (opened.ok || opened.reason === "compacted") return opened;
      this.#interrupt();
      return source.fail(new StartError(opened.detail));
    };
    while (!this.hasEnded) {
      const opened = await recording.troubles.retry(`reading the log of ${label}`, signal, open);
      if (opened?.ok === true) {
        await this.#read(opened.stream, opened.after).finally(() => opened.stream.close());
        this.#interrupt();
      } else if (opened !== null) this.#break(opened.detail);
      await recording.clock.pause(reconnectMs, signal);
    }
  }

  #interrupt(): void {
    this.#interruptions++;
    this.#isFollowing = false;
    this.#wanted = 0;
  }

  #break(detail: string): void {
    if (this.hasEnded) return;
    this.end();
    this.#options.broken(detail);
  }

  /** Begins one entry early, if the log of a node still has that entry. */
  async #connect(): Promise<Connection> {
    const { source } = this.#options;
    const { through, term, last } = this.state;
    // Before its first entry, a feed has to guess the term of the entry before.
    const terms = last === undefined ? [term, term - 1] : [last.previousTerm];
    for (const previousTerm of through > 0 ? terms.filter((each) => each >= 0) : []) {
      const after = { through: through - 1, term: previousTerm };
      const opened = await source.entriesAfter(after);
      if (opened.ok || opened.reason !== "compacted") return { ...opened, after };
      if (opened.isDiverged !== true) break;
      if (last !== undefined) return { ...opened, after };
    }
    return { ...(await source.entriesAfter(this.state)), after: this.state };
  }

  async #read(stream: SourceStream, after: Connection["after"]): Promise<void> {
    const { clock, isFull } = this.#options.recording;
    const { signal } = this.#ended;
    this.#stream = stream;
    this.#reconnectedAt = Math.min(this.#reconnectedAt, this.state.through);
    this.#isFollowing = after.through === this.state.through;
    // Without a base, nothing depends on the history so far.
    let isProven = this.state.base === null;
    for (let staleMessages = 0, sent = after.through; staleMessages < staleMessagesMax;) {
      while (isFull() && !signal.aborted) await clock.pause(reconnectMs, signal);
      const cancel = clock.after(silenceMs, () => stream.close());
      const fed = await new Promise<Fed>((done) => stream.next(done)).finally(cancel);
      if (fed.type === "end" || signal.aborted) return;
      if (fed.type !== "append") continue;
      if (fed.previousIndex !== sent) return;
      let { entries } = fed;
      const [first] = entries;
      sent += entries.length;
      const isStale = first === undefined && sent < Math.max(this.#wanted, this.state.through);
      staleMessages = isStale ? staleMessages + 1 : 0;
      if (first !== undefined && !this.#isFollowing) {
        const [checksum, { last }] = [checksumOf(first), this.state];
        if (first.term !== this.state.term || (last !== undefined && last.checksum !== checksum))
          return this.#break(otherHistory);
        isProven ||= last !== undefined;
        if (isProven) this.state = { ...this.state, last: { checksum, previousTerm: after.term } };
        this.#isFollowing = true;
        entries = entries.slice(1);
      }
      if (!isProven && entries.length > 0) this.state = { ...this.state, base: null };
      isProven ||= entries.length > 0;
      this.#add(entries);
    }
  }

  #add(entries: readonly LogEntry[]): void {
    const newest = entries.at(-1);
    if (newest === undefined) return;
    if (entries.some(({ kind }) => kind === "newer"))
      throw new StartError("the cluster runs a later version; upgrade the archiver");
    const write = entries.findLast((entry) => !isHousekeeping(entry));
    let { logBytes } = this.state;
    if (write !== undefined) for (const entry of entries) logBytes += entryBytes(entry);
    this.lastWrite = write?.index ?? this.lastWrite;
    const last = {
      checksum: checksumOf(newest),
      previousTerm: (entries.at(-2) ?? this.state).term,
    };
    this.state = { ...this.state, through: newest.index, term: newest.term, last, logBytes };
    this.#options.recording.add({ group: this.state.group, entries });
  }

  // ------------------------------------------------------------------ bases

  /** Returns the base for the next point, and begins a new base if one is due. */
  currentBase(): ArchiveBase | null {
    const { recording } = this.#options;
    const { base, through } = this.state;
    // The base of an idle group must not keep the segments of the other groups.
    if (base !== null && through <= base.revision)
      this.state = { ...this.state, base: { ...base, logFrom: recording.sequence() } };
    if (!this.#isMakingBase && this.#isBaseDue) {
      this.#isMakingBase = true;
      this.#makeBase()
        .catch(recording.fatal)
        .finally(() => (this.#isMakingBase = false));
    }
    return this.state.base;
  }

  get #isBaseDue(): boolean {
    const { baseEveryMs, basesFrom, clock, keepMs, sequence } = this.#options.recording;
    const { base, logBytes, through } = this.state;
    if (base === null || (placeOfBase(base.name)?.sequence ?? 0) < basesFrom()) return true;
    if (through <= base.revision) return false;
    const ageMs = clock.stampMs - base.madeMs;
    // A restore of this group also reads the segments that other groups have caused.
    const isIdle = logBytes === 0 && sequence() - base.logFrom <= 2 * (ageMs / idleSegmentMs + 2);
    const ageMsMax = isIdle ? Math.max(Math.min(keepMs, idleBaseMs), baseEveryMs) : baseEveryMs;
    return ageMs >= ageMsMax || logBytes > Math.max(logBytesMin, base.bytes);
  }

  /** A base counts only if the connection that was open at its beginning has brought its entries. Otherwise it may be of another history. */
  async #makeBase(): Promise<void> {
    const { recording, source, label } = this.#options;
    const earlierBytes = this.state.logBytes;
    if (!(await this.reach(0))) return;
    const begins = (): void => void (this.#reconnectedAt = Infinity);
    const made = await recording.bases.make({ source, label, signal: this.#ended.signal, begins });
    if (made === null) return;
    const hasArrived = this.state.through >= made.revision || (await this.reach(made.revision));
    if (!hasArrived || this.#reconnectedAt < made.revision) return;
    const base = { ...made, logFrom: Math.max(made.logFrom, this.state.base?.logFrom ?? 0) };
    this.state = { ...this.state, base, logBytes: this.state.logBytes - earlierBytes };
  }
}
