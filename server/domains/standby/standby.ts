/**
 * A standby is a node that follows another cluster, the *source*, at a distance. To the `Replica` it looks like a
 * member without a vote, and this file looks like its leader:
 *
 *   source ── entries, or a copy ──► Standby ── appends, snapshot chunks ──► Node
 *                                       ◄── acknowledgements ──
 *
 * 1. `Standby` asks the source for the entries after the last one in the log of this node. Entries that arrive are
 *    passed to the node as the appends of a leader. So crashes, full disks and damage are handled as on a member.
 * 2. If the log of the source does not reach back so far, `Standby` asks for a copy of the whole state. The node
 *    builds it beside the old state, which continues to answer reads until it is replaced.
 * 3. If the connection breaks, the next address of the source is asked.
 * 4. Now and then the source sends checksums of its state after an entry. If this node's differ, its data is replaced.
 *
 * Each group has a `Standby` of its own: group 0, and each followed shard (`followed-shards.ts`).
 *
 * The source decides alone what is committed. Nothing that happens here can delay it.
 */

import { decodeConfiguration } from "../../raft/configuration.ts";
import { sourceId } from "../../replica/loop/leadership.ts";
import type { PeerMessage, SnapshotOffer, SnapshotProgress } from "../../protocol/peer-message.ts";
import type { Network, Timer } from "../../ports.ts";
import { unreachable } from "../../base/assert.ts";
import {
  entryBytes,
  index,
  term,
  type NodeId,
  type Term,
  type Index,
  type LogEntry,
} from "../../raft/entry.ts";
import { featuresOfRelease } from "../../state/features/known-features.ts";
import { areEqualChecksums } from "../../replica/loop/replica-comparison.ts";
import { missingFeatures } from "../../replica/members/features.ts";
import { AgeQuestions } from "./age-questions.ts";
import type { Fed } from "./feed.ts";
import type { Append } from "../../raft/message.ts";
import type { StandbyState } from "../../store/standby.ts";
import { DeliveryWindow, withoutCommitted, type Bulk } from "./delivery-window.ts";
import { checksumsOf, readChecksums, readSuspended, type StateChecksums } from "./checksums.ts";
import type { StandbyReplica, StandbyOptions, StandbyStatus } from "./standby-options.ts";
import {
  connectionFailure,
  isWaiting,
  CopyNeed,
  failedCopies,
  type SourceConnection,
} from "./source-connection.ts";
import type { OpenedStream } from "./source.ts";

/** Time between two heartbeats to the node. It must be shorter than an election timeout. */
const tickMs = 200;
const retryMs = 500;
const refusedMs = 5_000;
/** Time after which the source is asked again if it needs a newer version of this node. */
const outdatedMs = 60_000;
/** The node drops a copy that pauses for long. So a copy waits at most this long for the shared rate, and the others longer. */
const copyPauseMsMax = 2_000;

const suspendedAtSource = "an operator of the source has suspended this standby; resume it there";

export class Standby implements Network {
  readonly #options: StandbyOptions;
  readonly #features: readonly string[];
  readonly #window: DeliveryWindow;
  #timer: Timer | null = null;
  #connection: SourceConnection | null = null;
  #addressNumber = 0;
  /** Set while this standby must not connect. */
  #rest: "suspended" | "off" | null = null;
  #retryAtMs = -Infinity;
  readonly #copy: CopyNeed;
  /** The newest term that the node has been sent. */
  #newestTerm = term(1);
  /** Checksums of the source that wait until the node has applied their entry. Nothing is read before. */
  #checksums: StateChecksums | null = null;
  #problem: string | null = null;
  /** Problems since the last connection. Each is logged once, because each retry repeats it. */
  readonly #logged = new Set<string>();
  #sourceIndex = index(0);
  /** The newest entry that the source has named in an answer to a question. */
  #answeredIndex = index(0);
  #receivedBytes = 0;
  readonly #questions: AgeQuestions;

  constructor(options: StandbyOptions) {
    this.#options = options;
    const { clock, source, features = featuresOfRelease(options.featuresOf) } = options;
    this.#features = features;
    this.#window = new DeliveryWindow(clock, (message) => this.#deliver(message));
    this.#copy = new CopyNeed(clock);
    this.#questions = new AgeQuestions({
      clock,
      source,
      pauseMs: options.questionPauseMs ?? (() => 0),
      address: () => this.#connection?.address ?? null,
      answer: (requestId, readIndex) => {
        this.#answeredIndex = readIndex;
        this.#receive({ type: "readIndexResponse", term: this.#newestTerm, requestId, readIndex });
      },
    });
  }

  /** `rest`: do not connect before `resume`. */
  start(rest: "suspended" | "off" | null = null): void {
    this.#rest = rest;
    this.#timer = this.#options.clock.every(tickMs, () => this.#tick());
  }

  /** Ends the connection and all work. */
  close(): void {
    this.#timer?.cancel();
    this.#rest = "off";
    this.#disconnect(null);
  }

  rest(how: "suspended" | "off"): void {
    this.#rest = how;
    this.#disconnect(null);
  }

  resume(): void {
    this.#rest = null;
    this.reconnect();
  }

  /** Connects again at once, with the current position and options. */
  reconnect(): void {
    this.#disconnect(null);
    this.#retryAtMs = -Infinity;
    this.#options.clock.soon(() => this.#tick());
  }

  /** Whether a copy is being asked for, or received. */
  get isCopying(): boolean {
    return this.#connection?.kind === "copy";
  }

  /** Whether an operator has interrupted or ended the following, here or at the source. */
  get isPaused(): boolean {
    return this.#rest !== null || this.#problem === suspendedAtSource;
  }

  get status(): StandbyStatus {
    return {
      state: this.#state,
      source: this.#connection?.address ?? this.#address,
      problem: this.#problem,
      sourceIndex: this.#sourceIndex,
      appliedIndex: this.#options.running()?.replica.machine.applied.appliedIndex ?? index(0),
      receivedBytes: this.#receivedBytes,
      copies: this.#copy.count,
    };
  }

  // ------------------------------------------------------------------ the leader, as the node sees it

  send(_to: NodeId, message: PeerMessage): boolean {
    switch (message.type) {
      case "appendAccepted":
        this.#window.acknowledged(message.matchIndex);
        this.#read();
        return true;
      case "appendRejected":
        this.#disconnect("this node lacks entries before the ones that the source has sent");
        return true;
      case "snapshotProgress":
        this.#copyAdvanced(message);
        return true;
      case "readIndex":
        this.#questions.add(message.requestId);
        return true;
      case "recoveryPoint": {
        if (this.#state !== "following" || this.#sourceIndex === 0) return false;
        const { requestId } = message;
        const answer = { requestId, lastIndex: this.#sourceIndex };
        this.#receive({ type: "recoveryPointResponse", term: this.#newestTerm, ...answer });
        return true;
      }
      default:
        return false;
    }
  }

  flush(): void {}

  isConnected(peer: NodeId): boolean {
    return peer === sourceId;
  }

  identityOf(): null {
    return null;
  }

  #receive(message: PeerMessage): void {
    this.#options.running()?.replica.receive(sourceId, message, "");
  }

  /** The term of a leader never decreases, and is at least that of its entries. */
  #raiseTerm(least: Term): Term {
    const known = this.#options.running()?.replica.leadership.term ?? 0;
    this.#newestTerm = term(Math.max(this.#newestTerm, least, known));
    return this.#newestTerm;
  }

  #deliver(message: Bulk): void {
    if (message.type === "snapshotChunk") {
      this.#receive(message);
      return;
    }
    const committed = this.#options.running()?.replica.info.commitIndex ?? index(0);
    const append = withoutCommitted(message, committed);
    if (append === null) this.#window.acknowledged(committed);
    else this.#receive({ ...append, term: this.#raiseTerm(append.term) });
  }

  // ------------------------------------------------------------------ connecting

  get #state(): StandbyState {
    if (this.#rest !== null) return this.#rest;
    if (!this.#connection?.stream) return "connecting";
    return this.#connection.kind === "copy" ? "copying" : "following";
  }

  get #address(): string {
    const addresses = this.#options.addresses();
    return addresses[this.#addressNumber % addresses.length] ?? "";
  }

  #tick(): void {
    const { replica, log } = this.#options.running() ?? {};
    if (!replica || !log) return;
    // The source sends only committed entries, so everything in the log is committed.
    const commitIndex = index(Math.max(replica.info.commitIndex, log.lastIndex));
    const heartbeat = { term: this.#raiseTerm(term(1)), commitIndex, readRound: 0 };
    this.#receive({ type: "heartbeat", ...heartbeat });
    this.#compare(replica);
    this.#window.tick();
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#connection !== null) {
      const { unansweredMs } = this.#questions;
      const failure = connectionFailure(this.#connection, { nowMs, unansweredMs });
      if (failure !== null) this.#disconnect(failure);
    } else if (this.#rest === null && nowMs >= this.#retryAtMs) this.#connect(nowMs);
  }

  #connect(nowMs: number): void {
    const log = this.#options.running()?.log;
    const { source, addresses, holders, mayCopy } = this.#options;
    if (!log || (this.#copy.isOpen && mayCopy?.() === false)) return;
    const address = this.#address;
    const connection: SourceConnection = {
      kind: this.#copy.isOpen ? "copy" : "entries",
      address,
      stream: null,
      isReading: true,
      waitsSinceMs: nowMs,
      offer: null,
      isTaken: false,
      offset: 0,
      stalePositions: 0,
      isPaced: false,
    };
    this.#connection = connection;
    this.#questions.connected();
    const done = (opened: OpenedStream): void => this.#opened(connection, opened);
    if (connection.kind === "copy") {
      source.copy(address, this.#copy.try(holders?.() ?? addresses().length), done);
      return;
    }
    const last = log.lastIndex;
    source.entries(address, { index: last, term: log.term(last) ?? term(0) }, done);
  }

  #opened(connection: SourceConnection, opened: OpenedStream): void {
    if (connection !== this.#connection) {
      if (opened.ok) opened.stream.close();
      return;
    }
    if (opened.ok) {
      connection.stream = opened.stream;
      connection.isReading = false;
      if (connection.kind === "entries") this.#connected(`following ${connection.address}`);
      this.#read();
      return;
    }
    if (opened.reason === "compacted") {
      this.#copy.isOpen = true;
      this.#options.log.info(`${opened.detail}; a copy is needed`);
      this.reconnect();
      return;
    }
    this.#disconnect(opened.detail, opened.reason === "refused" ? refusedMs : retryMs);
  }

  #connected(text: string): void {
    this.#problem = null;
    this.#logged.clear();
    this.#options.log.info(text);
  }

  /** `problem`: why the connection ended. Null if this node has ended it. */
  #disconnect(problem: string | null, pauseMs = retryMs): void {
    const connection = this.#connection;
    this.#connection = null;
    this.#window.clear();
    this.#checksums = null;
    connection?.stream?.close();
    if (problem === null) return;
    if (!this.#logged.has(problem)) this.#options.log.warn(problem);
    this.#logged.add(problem);
    this.#problem = problem;
    this.#addressNumber++;
    this.#retryAtMs = this.#options.clock.monotonicMs() + pauseMs;
  }

  // ------------------------------------------------------------------ receiving

  /** Asks for the next message if there is room for it. */
  #read(): void {
    const connection = this.#connection;
    const stream = connection?.stream;
    if (!connection || !stream || connection.isReading || connection.isPaced) return;
    if (this.#window.isFull || this.#checksums !== null || isWaiting(connection)) return;
    connection.isReading = true;
    connection.waitsSinceMs = this.#options.clock.monotonicMs();
    stream.next((fed) => {
      if (connection !== this.#connection) return;
      connection.isReading = false;
      const before = this.#receivedBytes;
      this.#take(connection, fed);
      this.#readAfter(connection, this.#receivedBytes - before);
    });
  }

  #readAfter(connection: SourceConnection, bytes: number): void {
    const pace = bytes > 0 ? this.#options.pace?.() : null;
    pace?.sent(bytes);
    if (!pace || pace.waitMs === 0) return this.#read();
    connection.isPaced = true;
    const pauseMs = Math.min(pace.waitMs, connection.kind === "copy" ? copyPauseMsMax : Infinity);
    this.#options.clock.after(pauseMs, () => {
      connection.isPaced = false;
      this.#read();
    });
  }

  #take(connection: SourceConnection, fed: Fed): void {
    this.#problem = null;
    switch (fed.type) {
      case "end":
        this.#disconnect(`${connection.address}: ${fed.detail}`);
        return;
      case "append":
        if (connection.kind === "copy") return;
        this.#sourceIndex = fed.commitIndex;
        if (fed.entries.length > 0 || fed.commitIndex >= this.#answeredIndex)
          connection.stalePositions = 0;
        else connection.stalePositions++;
        this.#takeEntries(fed);
        return;
      case "ask":
        this.#takeNotice(fed.body);
        return;
      case "snapshotOffer":
        if (missingFeatures(fed.configuration, this.#features).length > 0) {
          this.#disconnect(newerSource(fed.lastIndex, this.#options), outdatedMs);
          return;
        }
        connection.offer = fed;
        if (this.#copy.part?.id === fed.id) connection.offset = this.#copy.part.offset;
        else this.#connected(`copying ${megabytes(fed.bytes)} MB from ${connection.address}`);
        this.#receive({ ...fed, term: this.#raiseTerm(fed.term) });
        return;
      case "snapshotChunk":
        connection.offset = fed.offset + fed.data.byteLength;
        this.#receivedBytes += fed.data.byteLength;
        this.#window.add(fed);
        return;
      default:
        this.#disconnect(`${connection.address} sent an unexpected message: ${fed.type}`);
    }
  }

  #takeNotice(body: Uint8Array): void {
    const suspendedAt = readSuspended(body);
    if (suspendedAt === null) {
      this.#checksums = readChecksums(body);
      return;
    }
    this.#sourceIndex = suspendedAt;
    this.#problem = suspendedAtSource;
  }

  #takeEntries(append: Append): void {
    const newer = firstNewer(append.entries, this.#features);
    const entries = append.entries.filter((entry) => newer === null || entry.index < newer);
    for (const entry of entries) this.#receivedBytes += entryBytes(entry);
    if (entries.length > 0) this.#window.add({ ...append, entries });
    if (newer !== null) this.#disconnect(newerSource(newer, this.#options), outdatedMs);
  }

  #copyAdvanced({ id, offset, phase }: SnapshotProgress): void {
    const connection = this.#connection;
    if (connection?.offer?.id !== id) return;
    switch (phase) {
      case "receiving":
      case "building":
        this.#copy.part = { id, offset };
        this.#window.acknowledged(offset);
        if (!connection.isTaken && offset !== connection.offset) {
          // The node has another part of the file than the one that was asked for.
          this.reconnect();
          return;
        }
        connection.isTaken = true;
        this.#read();
        return;
      case "installed":
        this.#copyEnded(connection.offer);
        return;
      case "refused":
      case "damaged":
      case "noRoom":
      case "waiting":
        this.#copy.part = null;
        this.#disconnect(failedCopies[phase]);
        return;
      default:
        unreachable(phase);
    }
  }

  #copyEnded({ bytes }: SnapshotOffer): void {
    const seconds = this.#copy.fulfilled();
    this.#options.log.info(`copied ${megabytes(bytes)} MB in ${seconds} s`);
    this.reconnect();
  }

  /** Compares the checksums of the source when this node has applied their entry. */
  #compare(replica: StandbyReplica): void {
    const checksums = this.#checksums;
    if (checksums === null || replica.machine.applied.appliedIndex < checksums.index) return;
    this.#checksums = null;
    const own = checksumsOf(replica.machine);
    if (own.index === checksums.index && !areEqualChecksums(own, checksums)) {
      this.#disconnect(
        `the state of this node differs from that of the source at entry ${own.index}`,
      );
      this.#options.differs(`its state at entry ${own.index} differs from that of the source`);
      return;
    }
    this.#read();
  }
}

const megabytes = (bytes: number): string => (bytes / 1e6).toFixed(bytes < 1e7 ? 1 : 0);

/**
 * The first entry that a version with the features `known` cannot apply. Null if it can apply all.
 *
 * A source that was upgraded before its standby may send such entries. The standby stops before the first of them. So it
 * continues to answer reads, and can still be promoted.
 */
function firstNewer(entries: readonly LogEntry[], known: readonly string[]): Index | null {
  const isNewer = ({ kind, data }: LogEntry): boolean =>
    kind === "newer" ||
    (kind === "configuration" && missingFeatures(decodeConfiguration(data), known).length > 0);
  return entries.find(isNewer)?.index ?? null;
}

const newerSource = (entry: Index, { featuresOf }: StandbyOptions): string =>
  featuresOf
    ? `entry ${entry} of the source needs features that --features-of ${featuresOf} excludes: restart this node without that setting`
    : `entry ${entry} of the source needs a newer version of kv: upgrade this node`;
