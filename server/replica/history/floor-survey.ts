/** Asks the other members how far back their histories reach, for a request that the history of this replica cannot serve. */

import type { Clock, Network } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import { sendHistoryMessage, type HistoryMessageOf } from "./history-messages.ts";

export interface FloorSurveyOptions {
  readonly clock: Clock;
  readonly network: Network;
  readonly others: () => readonly NodeId[];
  readonly nextId: () => number;
}

export type Floors = ReadonlyMap<NodeId, number>;

/** How long a request waits for members that are slow to answer. */
const answerMs = 1_000;
/** A member that has not answered is awaited again after this time. */
const silentMs = 10_000;

interface Question {
  readonly id: number;
  readonly awaited: Set<NodeId>;
  readonly floors: Map<NodeId, number>;
  readonly answered: Promise<Floors>;
  readonly finish: () => void;
}

export class FloorSurvey {
  readonly #options: FloorSurveyOptions;
  /** When each silent member missed its last question. */
  readonly #missedMs = new Map<NodeId, number>();
  #question: Question | null = null;

  constructor(options: FloorSurveyOptions) {
    this.#options = options;
  }

  /** The floors of the members that answer. Concurrent calls share one question. */
  collect(): Promise<Floors> {
    if (this.#question !== null) return this.#question.answered;
    const { clock, network, nextId, others } = this.#options;
    const id = nextId();
    const asked = others().filter(
      (to) => network.isConnected(to) && sendHistoryMessage(network, to, { kind: "askFloor", id }),
    );
    const recentMs = clock.monotonicMs() - silentMs;
    const awaited = new Set(asked.filter((to) => (this.#missedMs.get(to) ?? -Infinity) < recentMs));
    const floors = new Map<NodeId, number>();
    if (awaited.size === 0) return Promise.resolve(floors);
    const { promise: answered, resolve } = Promise.withResolvers<Floors>();
    const finish = (): void => {
      timer.cancel();
      for (const silent of awaited) this.#missedMs.set(silent, clock.monotonicMs());
      this.#question = null;
      resolve(floors);
    };
    const timer = clock.after(answerMs, finish);
    this.#question = { id, awaited, floors, answered, finish };
    return answered;
  }

  heard(from: NodeId, { id, floor }: HistoryMessageOf<"floor">): void {
    const question = this.#question;
    this.#missedMs.delete(from);
    if (question?.id !== id) return;
    question.floors.set(from, floor);
    question.awaited.delete(from);
    if (question.awaited.size === 0) question.finish();
  }
}
