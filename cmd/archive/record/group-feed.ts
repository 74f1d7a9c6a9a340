/** Follows the log of one group without a gap, and keeps a base for it. After a gap, another feed takes its place. */

import { after, pause } from "../../../client/values/time.ts";
import { StartError } from "../../../node/process/exit.ts";
import type { Fed } from "../../../server/features/standby/feed.ts";
import type { SourceStream } from "../../../server/features/standby/source.ts";
import { entryBytes, type LogEntry } from "../../../server/raft/entry.ts";
import type { ArchiveBase, FeedState } from "../read/format.ts";
import type { GroupSource } from "./group-source.ts";
import { isHousekeeping } from "./lag-report.ts";
import type { Recording } from "./recording.ts";

/** The source sends a message in each second. */
const silenceMs = 5_000;
/** A node that has lost the others sends no entries. It is left after this many messages, if another node has more. */
const staleMessagesMax = 3;
const lookMs = 10;
const reconnectMs = 200;
/** A new base is due when the entries after the last one are larger than it, and larger than this. */
const logBytesMin = 64 << 20;
/** Housekeeping alone leads to a new base after this time, because a restore reads all segments since the base. */
const idleBaseMs = 7 * 86_400_000;

export interface GroupFeedOptions {
  readonly recording: Recording;
  readonly source: GroupSource;
  /** Such as `keyspace shop, shard 2`. */
  readonly label: string;
  /** Called if no node has the next entry. The feed has ended then. */
  readonly broken: (detail: string) => void;
}

export class GroupFeed {
  state: FeedState;
  /** The last entry that is more than housekeeping. */
  lastWrite: number;
  readonly #options: GroupFeedOptions;
  readonly #ended = new AbortController();
  #stream: SourceStream | null = null;
  /** The newest entry that the cluster is known to have. */
  #wanted = 0;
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

  /** Resolves when the entry has arrived, or the feed has ended. */
  async reach(revision: number): Promise<void> {
    this.#wanted = revision;
    while (this.state.through < revision && !this.hasEnded) await pause(lookMs, this.#ended.signal);
  }

  async #follow(): Promise<void> {
    const { recording, source, label, broken } = this.#options;
    const { signal } = this.#ended;
    const open = async () => {
      const opened = await source.entriesAfter(this.state);
      if (opened.ok || opened.reason === "compacted") return opened;
      return source.fail(new StartError(opened.detail));
    };
    while (!this.hasEnded) {
      const opened = await recording.troubles.retry(`reading the log of ${label}`, signal, open);
      if (opened?.ok === true) await this.#read(opened.stream).finally(() => opened.stream.close());
      else if (opened !== null && !signal.aborted) {
        this.end();
        broken(opened.detail);
      }
      await pause(reconnectMs, signal);
    }
  }

  async #read(stream: SourceStream): Promise<void> {
    const { signal } = this.#ended;
    this.#stream = stream;
    for (let staleMessages = 0; staleMessages < staleMessagesMax;) {
      while (this.#options.recording.isFull() && !signal.aborted) await pause(reconnectMs, signal);
      const cancel = after(silenceMs, () => stream.close());
      const fed = await new Promise<Fed>((done) => stream.next(done)).finally(cancel);
      if (fed.type === "end" || signal.aborted) return;
      if (fed.type !== "append") continue;
      if (fed.previousIndex !== this.state.through) return;
      const isStale = fed.entries.length === 0 && this.state.through < this.#wanted;
      staleMessages = isStale ? staleMessages + 1 : 0;
      this.#add(fed.entries);
    }
  }

  #add(entries: readonly LogEntry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    if (entries.some(({ kind }) => kind === "newer"))
      throw new StartError("the cluster runs a later version; upgrade the archiver");
    const write = entries.findLast((entry) => !isHousekeeping(entry));
    let { logBytes } = this.state;
    if (write !== undefined) for (const entry of entries) logBytes += entryBytes(entry);
    this.lastWrite = write?.index ?? this.lastWrite;
    this.state = { ...this.state, through: last.index, term: last.term, logBytes };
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
    if (!this.#isMakingBase && this.#isBaseDue) this.#makeBase().catch(recording.fatal);
    return this.state.base;
  }

  get #isBaseDue(): boolean {
    const { baseEveryMs, keepMs, basesSinceMs, nowMs } = this.#options.recording;
    const { base, logBytes, through } = this.state;
    if (base === null || base.madeMs < basesSinceMs()) return true;
    if (through <= base.revision) return false;
    const ageMsMax =
      logBytes === 0 ? Math.max(Math.min(keepMs, idleBaseMs), baseEveryMs) : baseEveryMs;
    return nowMs() - base.madeMs >= ageMsMax || logBytes > Math.max(logBytesMin, base.bytes);
  }

  async #makeBase(): Promise<void> {
    const { recording, source, label } = this.#options;
    const earlierBytes = this.state.logBytes;
    this.#isMakingBase = true;
    const made = await recording.bases.make(source, label, this.#ended.signal);
    this.#isMakingBase = false;
    if (made === null) return;
    const base = { ...made, logFrom: Math.max(made.logFrom, this.state.base?.logFrom ?? 0) };
    this.state = { ...this.state, base, logBytes: this.state.logBytes - earlierBytes };
  }
}
