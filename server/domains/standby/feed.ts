/**
 * The source's side of a standby: the committed entries after a position, as the appends of a leader. The
 * connection *pulls* the messages: it asks for the next one when it can send it. So a slow standby costs the
 * source no memory. The messages are:
 *
 *   entries     soon after this node has applied them
 *   position    an append without entries, once in `positionMs`: the last entry that this node has applied
 *   checksums   once in `checksumsMs`: the state after an entry, which the standby compares with its own
 */

import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Clock } from "../../ports.ts";
import { must } from "../../base/assert.ts";
import { entryBytes, index, type Index, type Term } from "../../raft/entry.ts";
import type { LogReader } from "../../raft/log-view.ts";
import type { Append } from "../../raft/message.ts";
import type { StateMachine } from "../../state/port/port.ts";
import { checksumsMessage, checksumsOf, type StateChecksums } from "./checksums.ts";
import { SendRate } from "./send-rate.ts";

/** The files of this node that a feed reads. */
export interface FeedSource {
  readonly log: LogReader;
  readonly machine: Pick<StateMachine, "applied" | "entryChainChecksum" | "stateChecksum">;
  /** Gets the errors of the log. They concern the whole node. */
  readonly failed?: ((error: unknown) => void) | undefined;
  /** Whether this node is sick, and gets new entries late or never. Default: false. */
  readonly isFailing?: () => boolean;
  /** Calls `run` when the entry is applied. Call the result to stop waiting. */
  readonly whenApplied: (entry: Index, run: () => void) => () => void;
}

export interface FeedOptions {
  readonly clock: Clock;
  readonly source: FeedSource;
  /** The last entry that the standby has, and its term. */
  readonly after: Index;
  readonly term: Term;
  /** Maximum bytes in a second. Null: no limit. */
  readonly rateBytes: number | null;
}

/** The next message, or the reason why no more will follow. */
export type Fed = PeerMessage | FeedEnd;
export interface FeedEnd {
  readonly type: "end";
  readonly detail: string;
  /** Nothing is missing: a copy is whole, or the entries end because the node stops. */
  readonly isComplete?: boolean;
  /** The exception that has ended the feed. */
  readonly bug?: unknown;
}

/** Maximum bytes of entries in a message. A larger entry is sent alone. */
const pieceBytes = 64 << 10;
const positionMs = 1_000;
/** After an entry, the feed waits for more. Each message costs the source and the standby some work. */
const gatherMs = 20;
const checksumsMs = 60_000;

const nothing = (): void => {};

export class Feed {
  readonly #options: FeedOptions;
  readonly #pace: SendRate;
  #sent: Index;
  #sentTerm: Term;
  #positionMs = -Infinity;
  #checksumsMs = -Infinity;
  /** The last time at which the standby had been sent all entries. Null: never. */
  #completeMs: number | null = null;
  /** Checksums that follow the entries up to their index. */
  #checksums: StateChecksums | null = null;
  #end: FeedEnd | null = null;
  /** The connection waits for a message. */
  #done: ((fed: Fed) => void) | null = null;
  #stopWaiting = nothing;

  constructor(options: FeedOptions) {
    this.#options = options;
    this.#pace = new SendRate(options.clock, options.rateBytes);
    this.#sent = options.after;
    this.#sentTerm = options.term;
  }

  /** The last entry that was sent. */
  get sent(): Index {
    return this.#sent;
  }

  /** Milliseconds since the standby had been sent all entries. Null: never. */
  get lagMs(): number | null {
    const { clock, source } = this.#options;
    if (this.#completeMs === null) return null;
    return this.#sent >= source.machine.applied.appliedIndex
      ? 0
      : clock.monotonicMs() - this.#completeMs;
  }

  /** Calls `done` once with the next message. Must not be called again before that. */
  next(done: (fed: Fed) => void): void {
    this.#done = done;
    this.#deliver();
  }

  /** No more messages follow. A connection that waits learns of it at once. */
  end(detail: string): void {
    this.#end ??= { type: "end", detail, isComplete: true };
    this.#deliver();
  }

  #deliver(): void {
    const done = this.#done;
    if (done === null) return;
    let fed: Fed | null;
    // Timers call this method, and their exceptions would end the process.
    try {
      this.#stopWaiting();
      fed = this.#end ?? (this.#pace.waitMs > 0 ? null : this.#take());
      if (fed === null) return this.#wait();
    } catch (bug) {
      fed = { type: "end", detail: "the source has failed", bug };
    }
    this.#done = null;
    done(fed);
  }

  #wait(): void {
    const { clock, source } = this.#options;
    const paceMs = this.#pace.waitMs;
    const positionInMs = this.#positionMs + positionMs - clock.monotonicMs();
    let timer = clock.after(Math.max(1, paceMs || positionInMs), () => this.#deliver());
    const gather = (): void => {
      timer.cancel();
      timer = clock.after(gatherMs, () => this.#deliver());
    };
    const forget = paceMs > 0 ? nothing : source.whenApplied(index(this.#sent + 1), gather);
    this.#stopWaiting = () => {
      this.#stopWaiting = nothing;
      timer.cancel();
      forget();
    };
  }

  /** Null if there is nothing to send now. */
  #take(): Fed | null {
    const { machine, log, isFailing } = this.#options.source;
    const { appliedIndex } = machine.applied;
    const nowMs = this.#options.clock.monotonicMs();
    if (
      this.#checksums === null &&
      nowMs - this.#checksumsMs >= checksumsMs &&
      appliedIndex >= this.#sent
    ) {
      this.#checksumsMs = nowMs;
      this.#checksums = checksumsOf(machine);
    }
    const through = this.#checksums?.index ?? appliedIndex;
    if (this.#sent < through) {
      if (log.firstIndex > this.#sent + 1) {
        return { type: "end", detail: `the log no longer has entry ${this.#sent + 1}` };
      }
      const entries = this.#entries(through);
      if (entries === null) return { type: "end", detail: "the source cannot read its log" };
      return this.#append(entries, appliedIndex);
    }
    const checksums = this.#checksums;
    this.#checksums = null;
    if (checksums !== null) return checksumsMessage(checksums);
    if (isFailing?.()) return { type: "end", detail: "the source is sick, and falls behind" };
    return nowMs - this.#positionMs >= positionMs ? this.#append([], appliedIndex) : null;
  }

  /** Null if the log has failed. */
  #entries(through: Index): Append["entries"] | null {
    const { log, failed } = this.#options.source;
    try {
      return log.entries(index(this.#sent + 1), through, pieceBytes);
    } catch (error) {
      if (failed === undefined) throw error;
      failed(error);
      return null;
    }
  }

  #append(entries: Append["entries"], commitIndex: Index): Append {
    const previous = { previousIndex: this.#sent, previousTerm: this.#sentTerm };
    this.#positionMs = this.#options.clock.monotonicMs();
    if (entries.length > 0) {
      const last = must(entries.at(-1), "there is a last entry");
      this.#sent = last.index;
      this.#sentTerm = last.term;
      this.#pace.sent(entries.reduce((bytes, entry) => bytes + entryBytes(entry), 0));
    }
    if (this.#sent >= commitIndex) this.#completeMs = this.#positionMs;
    return { type: "append", term: this.#sentTerm, ...previous, commitIndex, entries };
  }
}
