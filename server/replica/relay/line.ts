/** What all exchanges of a relay share: one flush for each turn of the event loop, and one timer while any is open. */

import type { Clock, Timer } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { RelayContent } from "../../protocol/relay-message.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import type { RelayLimits } from "./relay-limits.ts";
import type { RelayOptions } from "./relay.ts";

export interface RelayLineOptions extends Pick<RelayOptions, "clock" | "network" | "random"> {
  readonly limits: RelayLimits;
  readonly responses: ResponseBudget;
  /** Returns true if further ticks are needed. */
  readonly tick: () => boolean;
}

export class RelayLine {
  readonly clock: Clock;
  readonly limits: RelayLimits;
  readonly responses: ResponseBudget;
  readonly #options: RelayLineOptions;
  #ticker: Timer | null = null;
  #isFlushDue = false;

  constructor(options: RelayLineOptions) {
    this.#options = options;
    this.clock = options.clock;
    this.limits = options.limits;
    this.responses = options.responses;
  }

  isConnected(peer: NodeId): boolean {
    return this.#options.network.isConnected(peer);
  }

  /** Returns false if the message was certainly not sent. */
  send(to: NodeId, content: RelayContent): boolean {
    if (!this.#options.network.send(to, { type: "relay", content })) return false;
    if (!this.#isFlushDue) this.clock.soon(this.#flush);
    this.#isFlushDue = true;
    return true;
  }

  /** A random number of 48 bits, which no earlier life of this node has used. */
  drawId(): number {
    return this.#options.random.bytes(6).reduce((id, byte) => id * 256 + byte, 0);
  }

  startTicks(): void {
    this.#ticker ??= this.clock.every(this.limits.tickMs, () => {
      if (!this.#options.tick()) this.#stopTicks();
    });
  }

  /** Flushes at once, because the connections may be closed next. */
  close(): void {
    this.#stopTicks();
    this.#options.network.flush();
  }

  #stopTicks(): void {
    this.#ticker?.cancel();
    this.#ticker = null;
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    this.#options.network.flush();
  };
}
