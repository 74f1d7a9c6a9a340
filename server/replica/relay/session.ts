/** One side of a session: the open exchanges of one caller with one executor. */

import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type {
  ExchangeProgress,
  RelayContent,
  RelayPart,
  RelayProgress,
} from "../../protocol/relay-message.ts";
import type { RelayExchange } from "./exchange.ts";
import type { RelayLine } from "./line.ts";

/** Maximum exchanges in one message of progress. The outbox keeps room for small messages. */
const listedMax = 512;

export interface RelaySessionOptions {
  readonly line: RelayLine;
  readonly peer: NodeId;
  readonly id: number;
  /** This node is the caller. */
  readonly isCaller: boolean;
}

export class RelaySession<Exchange extends RelayExchange> {
  readonly line: RelayLine;
  readonly id: number;
  readonly isCaller: boolean;
  readonly exchanges = new Map<number, Exchange>();
  readonly #peer: NodeId;
  /** Exchanges that wait for room in the outbox, in the order in which they will send. */
  readonly #blocked = new Set<RelayExchange>();
  #isRetryDue = false;

  constructor({ line, peer, id, isCaller }: RelaySessionOptions) {
    this.line = line;
    this.id = id;
    this.isCaller = isCaller;
    this.#peer = peer;
  }

  remove(exchange: RelayExchange): void {
    this.exchanges.delete(exchange.id);
    this.#blocked.delete(exchange);
  }

  send(content: RelayContent): boolean {
    return this.line.send(this.#peer, content);
  }

  sendProgress(exchanges: readonly ExchangeProgress[]): void {
    this.send({ kind: "progress", session: this.id, isFromCaller: this.isCaller, exchanges });
  }

  sendAbort(id: number): void {
    this.send({ kind: "abort", session: this.id, id, isFromCaller: this.isCaller });
  }

  pumpLater(exchange: RelayExchange): void {
    this.#blocked.add(exchange);
    if (this.#isRetryDue) return;
    this.#isRetryDue = true;
    this.line.clock.after(this.line.limits.retryMs, () => {
      this.#isRetryDue = false;
      for (const blocked of this.#blocked) {
        this.#blocked.delete(blocked);
        if (!blocked.pump()) break;
      }
    });
  }

  /** Messages for an exchange that is over are ignored. */
  receive(content: RelayPart | RelayProgress): void {
    switch (content.kind) {
      case "part":
        this.exchanges.get(content.id)?.receivePart(content);
        break;
      case "progress":
        for (const one of content.exchanges) this.exchanges.get(one.id)?.receiveProgress(one);
        break;
      default:
        unreachable(content);
    }
  }

  tick(): void {
    for (const exchange of this.exchanges.values()) exchange.tick();
    const open = [...this.exchanges.values()].map(({ progress }) => progress);
    for (let at = 0; at < open.length; at += listedMax) {
      this.sendProgress(open.slice(at, at + listedMax));
    }
  }

  abortAll(): void {
    for (const exchange of [...this.exchanges.values()]) exchange.abort();
  }
}
