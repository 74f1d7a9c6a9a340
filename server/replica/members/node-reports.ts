/**
 * Collects what each member tells about itself: its load, its disk and its memory. A client that asks one node learns it about
 * all of them.
 *
 *     client -> asked node -- askReport --> every connected member
 *                          <--- report ---
 *
 * Clients and the periodic check for findings ask. However many do, there is at most one question a second, or ten for new reports.
 */

import { delay } from "../../base/delay.ts";
import type { AskReport, MemberReport } from "../../protocol/peer-message.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { ReplicaPorts } from "../../ports.ts";
import type { Raft } from "../../raft/raft.ts";

export interface NodeReportsOptions extends Pick<
  ReplicaPorts,
  "clock" | "network" | "report" | "self"
> {
  readonly raft: Raft;
}

/** What a member has told, and how long ago. */
export interface ReceivedReport {
  readonly body: Uint8Array;
  readonly ageMs: number;
  /** The commit index of this node when the report arrived. */
  readonly commitIndex: Index;
}

interface StoredReport extends Omit<ReceivedReport, "ageMs"> {
  readonly atMs: number;
}

/** Most of it is for the replicas of shards. */
export const reportBytesMax = 32_768;
/** The minimum time between two questions. It is shorter than the pause of a client that asks once a second. */
const askMs = 900;
/** The minimum time between two questions for new reports. */
const askAnewMs = 100;
/** How long a client waits for members that are slow to answer. */
const answerMs = 500;
/** An older report says nothing about the present. */
const reportAgeMsMax = 10_000;

export class NodeReports {
  readonly #options: NodeReportsOptions;
  readonly #received = new Map<NodeId, StoredReport>();
  /** Members that have not answered the last question. */
  readonly #awaited = new Set<NodeId>();
  #askedMs = -Infinity;
  #answered = Promise.withResolvers<void>();
  /** Resolves when the next question for new reports is answered. Null once it is sent. */
  #nextAnswered: Promise<void> | null = null;

  constructor(options: NodeReportsOptions) {
    this.#options = options;
    this.#answered.resolve();
  }

  /** The newest reports of the other members. A member that does not answer has none. */
  collect(): Promise<ReadonlyMap<NodeId, ReceivedReport>> {
    if (this.#nowMs() - this.#askedMs >= askMs) this.#ask();
    return this.#answered.promise.then(() => this.#recent());
  }

  /** The reports after a question that is sent after this call. A member that is slow to answer has an older one, or none. */
  collectNew(): Promise<ReadonlyMap<NodeId, ReceivedReport>> {
    return (this.#nextAnswered ??= this.#askSoon()).then(() => this.#recent());
  }

  async #askSoon(): Promise<void> {
    await this.#answered.promise;
    await delay(this.#options.clock, Math.max(0, this.#askedMs + askAnewMs - this.#nowMs()));
    this.#nextAnswered = null;
    this.#ask();
    await this.#answered.promise;
  }

  #ask(): void {
    const { clock, network, raft, self } = this.#options;
    this.#askedMs = this.#nowMs();
    this.#awaited.clear();
    for (const { id } of raft.configuration.members) {
      if (id !== self && network.send(id, { type: "askReport" })) this.#awaited.add(id);
    }
    network.flush();
    if (this.#awaited.size === 0) return;
    const answered = Promise.withResolvers<void>();
    // The callers that wait for the earlier question get the answers to this one. Their own timer still runs.
    const earlier = this.#answered;
    void answered.promise.then(() => earlier.resolve());
    this.#answered = answered;
    clock.after(answerMs, () => answered.resolve());
  }

  #recent(): ReadonlyMap<NodeId, ReceivedReport> {
    const nowMs = this.#nowMs();
    const recent = [...this.#received].filter(([, { atMs }]) => nowMs - atMs <= reportAgeMsMax);
    return new Map(recent.map(([id, { atMs, ...told }]) => [id, { ...told, ageMs: nowMs - atMs }]));
  }

  receive(from: NodeId, message: AskReport | MemberReport): void {
    if (message.type === "report") {
      if (message.body.byteLength > reportBytesMax) return;
      const { commitIndex } = this.#options.raft.log;
      this.#received.set(from, { body: message.body, commitIndex, atMs: this.#nowMs() });
      this.#awaited.delete(from);
      if (this.#awaited.size === 0) this.#answered.resolve();
      return;
    }
    void this.#tell(from);
  }

  async #tell(to: NodeId): Promise<void> {
    const { network, report } = this.#options;
    if (report === undefined) return;
    network.send(to, { type: "report", body: await report() });
    network.flush();
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}
