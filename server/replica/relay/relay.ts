/**
 * The relay passes an HTTP request to a node with a replica of its shard, and brings the answer back. The *caller* has the
 * client, the *executor* has the replica, and an *exchange* is one request with its answer.
 *
 *     caller                                   executor
 *       hello                ------------->                once for each connection
 *                            <-------------    welcome     names the session
 *       request              ------------->                with the first 64 KiB of the body
 *                            <-------------    answer      with the first 64 KiB of the body, or: rejection
 *
 * The rest of a body, and all of a stream, follows in parts. The receiving side gives *credit* for them, so a slow client
 * stops only its own stream (`exchange.ts`).
 *
 * The network may lose, repeat and reorder messages, and either node may restart. No message of an exchange is sent again:
 *
 * - **At most once.** The executor draws the id of a session, and remembers which exchanges of it it has seen. After a
 *   restart it knows no session, so it executes no old request (`executor.ts`).
 * - **Progress.** At each tick, both sides list their open exchanges, and how many messages they have sent for each. An
 *   exchange breaks if the other side does not list it, or if a message stays missing (`session.ts`). So a long poll lasts
 *   as long as both nodes live, and no request needs a timer.
 *
 * A process has one relay for its whole life.
 */

import { defaultLimits } from "../../limits.ts";
import type { Clock, Network, Random } from "../../ports.ts";
import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { RelayMessage } from "../../protocol/relay-message.ts";
import { ResponseBudget } from "../../budget/response-budget.ts";
import { RelayCaller } from "./caller.ts";
import { RelayExecutor } from "./executor.ts";
import { RelayLine } from "./line.ts";
import { defaultRelayLimits, type RelayLimits } from "./relay-limits.ts";
import type { ExecuteRelayed, RelayedRequest, RelayResult } from "./relayed.ts";

export type { RelayedAnswer, RelayedRequest, RelayResult } from "./relayed.ts";

export interface RelayOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Network;
  /** Gets an exception of `execute` or of its stream, unless it is a `CutOff`. The exchange breaks. */
  readonly onBug: (error: unknown) => void;
  readonly execute: ExecuteRelayed;
  readonly limits?: Partial<RelayLimits>;
  /** The budget of the whole node. Default: the relay has one of its own. */
  readonly responses?: ResponseBudget;
}

export class Relay {
  /** The requests for shards that this node has sent to another one. */
  sentCount = 0;
  readonly #line: RelayLine;
  readonly #caller: RelayCaller;
  readonly #executor: RelayExecutor;

  constructor({ clock, random, network, onBug, execute, limits, responses }: RelayOptions) {
    this.#line = new RelayLine({
      clock,
      random,
      network,
      limits: { ...defaultRelayLimits, ...limits },
      responses: responses ?? new ResponseBudget(defaultLimits, clock),
      tick: () => this.#tick(),
    });
    this.#caller = new RelayCaller(this.#line);
    this.#executor = new RelayExecutor(this.#line, { execute, onBug });
  }

  /** The number of open exchanges in which this node is the caller, and the executor. */
  get open(): { readonly calls: number; readonly executions: number } {
    return { calls: this.#caller.open, executions: this.#executor.open };
  }

  /**
   * Never rejects. `request.body` must not be changed afterwards. `signal` ends the exchange, also while its answer is streamed.
   * A stream that breaks fails with a `RelayBroken`.
   */
  send(to: NodeId, request: RelayedRequest, signal: AbortSignal): Promise<RelayResult> {
    if (request.group > 0) this.sentCount++;
    return new Promise((resolve) => this.#caller.send(to, { request, signal, resolve }));
  }

  /** Whether `peer` is not connected, or has not reacted for about a second. It is false again when the peer is back. */
  isSilent(peer: NodeId): boolean {
    return this.#caller.isSilent(peer);
  }

  receive(from: NodeId, { content }: RelayMessage): void {
    this.#caller.heard(from);
    switch (content.kind) {
      case "hello":
      case "request":
        return this.#executor.receive(from, content);
      case "welcome":
      case "noSession":
      case "rejection":
      case "answer":
        return this.#caller.receive(from, content);
      case "part":
      case "progress":
      case "abort":
        return (content.isFromCaller ? this.#executor : this.#caller).receive(from, content);
      default:
        unreachable(content);
    }
  }

  /** Breaks all exchanges with `peer`, because messages to it may be lost. */
  disconnected(peer: NodeId): void {
    this.#caller.disconnected(peer);
    this.#executor.disconnected(peer);
  }

  /** Breaks all exchanges. Further requests are rejected, in both directions. */
  close(): void {
    this.#caller.close();
    this.#executor.close();
    this.#line.close();
  }

  /** Returns true if further ticks are needed. */
  #tick(): boolean {
    this.#caller.tick();
    this.#executor.tick();
    return this.#caller.needsTicks || this.#executor.open > 0;
  }
}
