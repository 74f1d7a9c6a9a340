/** Two relays in simulated time, on a network whose faults a test chooses. Every message passes the real codec. */

import "../../server/app/domains.ts";
import { SimClock } from "../../lab/world/clock.ts";
import { SimTime } from "../../lab/world/time.ts";
import { defaultLimits } from "../../server/limits.ts";
import type { PeerMessage } from "../../server/protocol/peer-message.ts";
import type { Network } from "../../server/ports.ts";
import { assert } from "../../server/base/assert.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import type { RelayContent, RelayMessage } from "../../server/protocol/relay-message.ts";
import { decodePeerMessage, PeerEncoder } from "../../server/replica/peers/peer-codec.ts";
import type { RelayLimits } from "../../server/replica/relay/relay-limits.ts";
import { Relay, type RelayedRequest, type RelayResult } from "../../server/replica/relay/relay.ts";
import type { ExecuteRelayed } from "../../server/replica/relay/relayed.ts";
import { ResponseBudget } from "../../server/budget/response-budget.ts";
import { Random } from "../raft/random.ts";

/** The delay of each copy of a message: none if it is lost. "full": the outbox refuses it. */
export type RelayFate = (content: RelayContent, from: NodeId) => readonly number[] | "full";

export const relayedRequest = (changes: Partial<RelayedRequest> = {}): RelayedRequest => ({
  group: 7,
  method: "PUT",
  target: "/v1/kv/a",
  headers: [["authorization", "Bearer x"]],
  body: new Uint8Array(0),
  address: "10.0.0.1",
  isTrusted: false,
  ...changes,
});

/** Runs all promise callbacks that are ready. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class RelayEnd {
  readonly id: NodeId;
  relay: Relay;
  responses!: ResponseBudget;
  execute: ExecuteRelayed = () => null;
  /** While it is frozen, the node runs no timers, and messages to it wait. */
  #frozen: (() => void)[] | null = null;
  #life = 0;
  flushes = 0;
  timers = 0;
  readonly #pair: RelayPair;

  constructor(pair: RelayPair, id: number) {
    this.#pair = pair;
    this.id = nodeId(id);
    this.relay = this.#boot();
  }

  /** The process dies without a word, and a new one starts. */
  restart(): void {
    this.#life++;
    this.#frozen = null;
    this.relay = this.#boot();
  }

  freeze(): void {
    this.#frozen ??= [];
  }

  thaw(): void {
    const due = this.#frozen ?? [];
    this.#frozen = null;
    for (const run of due) run();
  }

  enter(run: () => void): void {
    if (this.#frozen === null) run();
    else this.#frozen.push(run);
  }

  #boot(): Relay {
    const pair = this.#pair;
    const { time, random, limits } = pair;
    const life = this.#life;
    const clock = new SimClock({ time, nowMs: () => time.nowMs }).port((run) => {
      if (life === this.#life) this.enter(run);
    });
    const network: Network = {
      send: (_, message) => life === this.#life && pair.carry(this, message),
      flush: () => void this.flushes++,
      isConnected: () => pair.isConnected,
      identityOf: () => null,
    };
    const counted =
      (start: typeof clock.after): typeof clock.after =>
      (ms, run) => {
        this.timers++;
        return start(ms, run);
      };
    this.responses = new ResponseBudget(defaultLimits, clock);
    return new Relay({
      responses: this.responses,
      clock: {
        ...clock,
        after: counted((ms, run) => clock.after(ms, run)),
        every: counted((ms, run) => clock.every(ms, run)),
      },
      random: {
        fraction: () => random.float(),
        bytes: (count) => Uint8Array.from({ length: count }, () => random.below(256)),
      },
      network,
      limits,
      onBug: (error) => pair.bugs.push(error),
      execute: (request, signal) => this.execute(request, signal),
    });
  }
}

/** A request on its way. */
export interface SentRelay {
  result: RelayResult | null;
  /** The simulated time from the request to its result. */
  tookMs: number;
  readonly controller: AbortController;
}

export class RelayPair {
  readonly time = new SimTime();
  readonly random: Random;
  readonly limits: Partial<RelayLimits>;
  readonly caller: RelayEnd;
  readonly executor: RelayEnd;
  readonly bugs: unknown[] = [];
  /** All messages that the outboxes have taken. */
  readonly sent: RelayContent[] = [];
  fate: RelayFate = () => [1];
  isConnected = true;
  readonly #encoder = new PeerEncoder();

  constructor(limits: Partial<RelayLimits> = {}, seed = 1) {
    this.limits = limits;
    this.random = new Random(seed);
    this.caller = new RelayEnd(this, 1);
    this.executor = new RelayEnd(this, 2);
  }

  otherThan(end: RelayEnd): RelayEnd {
    return end === this.caller ? this.executor : this.caller;
  }

  carry(from: RelayEnd, message: PeerMessage): boolean {
    assert(message.type === "relay", "a relay sends only its own messages");
    const delays = this.isConnected ? this.fate(message.content, from.id) : "full";
    if (delays === "full") return false;
    this.sent.push(message.content);
    const to = this.otherThan(from);
    const { head } = this.#encoder.encode(message);
    for (const ms of delays) {
      this.time.after(ms, () => to.enter(() => to.relay.receive(from.id, decoded(head.slice()))));
    }
    return true;
  }

  send(changes: Partial<RelayedRequest> = {}, from = this.caller): SentRelay {
    const sent: SentRelay = { result: null, tookMs: NaN, controller: new AbortController() };
    const startMs = this.time.nowMs;
    const { id } = this.otherThan(from);
    const note = (result: RelayResult): void => {
      sent.result = result;
      sent.tookMs = this.time.nowMs - startMs;
    };
    void from.relay.send(id, relayedRequest(changes), sent.controller.signal).then(note);
    return sent;
  }

  async run(ms: number): Promise<void> {
    const endMs = this.time.nowMs + ms;
    await settled();
    while (this.time.step(endMs)) await settled();
  }

  /** The number of open exchanges on both nodes. */
  get open(): number {
    const ends = [this.caller.relay.open, this.executor.relay.open];
    return ends.reduce((sum, { calls, executions }) => sum + calls + executions, 0);
  }
}

function decoded(bytes: Uint8Array): RelayMessage {
  const found = decodePeerMessage(bytes);
  assert(found.ok && found.message.type === "relay", "a relay sends valid messages");
  return found.message;
}
