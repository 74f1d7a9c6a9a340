/**
 * Reads whose work grows with the data: lists, counts, and reads of the history or of series. Such a read may be slow on a
 * healthy node, and a second request would only compete with the first. So the client judges the node, and not the read:
 *
 *   1. A *sign of life* is a part of the response, or a response to a probe that says that the node is ready.
 *   2. While there are signs of life, the node keeps the request, and the time limit of the call moves on, up to a maximum.
 *   3. Without them, the node is silent. `request-loop.ts` then asks the next node.
 *
 * A probe cannot show that the connection of the request has died, or that a proxy has passed the request to a frozen node.
 * So signs of life count only for a limited time: `timeout`, or half of `longReadTimeout` if that is less. Then the client
 * sends one more request, and uses the first response. That request takes a new connection, because idle connections often
 * die together. Not every `fetch` obeys that, so the request is doubted too, but only after at least a minute.
 *
 * Time is counted in ticks of a timer, so a program that blocks its event loop does not blame the node.
 */

import type { Call, Reply } from "./call.ts";
import type { Exchange } from "./exchange.ts";
import type { Limit } from "./limit.ts";
import type { Silence } from "../sockets/silence.ts";
import { after } from "../values/time.ts";

const tickMs = 250;
/** A node counts as alive for this time after a sign of life. */
const aliveMs = 1_000;

const longPath =
  /^\/v1\/(?:(?:kv|history|series|indexes\/rows)(?:\?|$)|kv\/[^?]*\?(?:.*&)?revision=|jobs\/[^/?]+$)/;

export const isLongRead = ({ method, path, waitMs = 0 }: Call): boolean =>
  method === "GET" ? waitMs === 0 && longPath.test(path) : /^\/v1\/query(?:\?|$)/.test(path);

export interface LongReadOptions {
  /** Sends the request, and calls `onData` for each part of the response. */
  readonly send: (onData: () => void) => Exchange;
  /** Resolves to whether the node has said that it is ready. */
  readonly probe: () => Promise<boolean>;
  /** Called for each sign of life after the first tick. */
  readonly onLife: () => void;
  readonly limit: Limit;
  /** The request ends if the node is silent for this time. */
  readonly shareMs: number;
  /** After this time the request counts as silent, although it goes on. */
  readonly trustedMs: number;
}

export class LongRead implements Exchange {
  readonly url: string;
  readonly ended: Promise<Reply | Silence>;
  readonly #options: LongReadOptions;
  readonly #exchange: Exchange;
  #ageMs = 0;
  /** The age at the last sign of life. Null before the first one. */
  #lifeMs: number | null = null;
  /** The age at the last part of the response. */
  #dataMs = 0;
  #isProbing = false;
  #hasEnded = false;
  #cancelTimer = (): void => {};

  constructor(options: LongReadOptions) {
    this.#options = options;
    this.#exchange = options.send(() => {
      this.#dataMs = this.#ageMs;
      this.#lives();
    });
    this.url = this.#exchange.url;
    this.ended = this.#exchange.ended.then((ended) => this.#end(ended));
    this.#tickLater();
  }

  get isAnswering(): boolean {
    return this.#exchange.isAnswering && this.silentMs < aliveMs;
  }

  get mayBeStale(): boolean {
    return this.#exchange.mayBeStale;
  }

  get silentMs(): number {
    const waitedMs = this.#ageMs - this.#dataMs;
    return waitedMs >= this.#options.trustedMs ? waitedMs : this.#sinceLifeMs;
  }

  giveUp(): void {
    this.#exchange.giveUp();
  }

  get #sinceLifeMs(): number {
    return this.#ageMs - (this.#lifeMs ?? 0);
  }

  #lives(): void {
    if (this.#hasEnded || this.#ageMs === 0) return;
    this.#lifeMs = this.#ageMs;
    this.#options.onLife();
  }

  #tickLater(): void {
    const ms = Math.max(1, Math.min(tickMs, this.#options.limit.leftMs));
    this.#cancelTimer = after(ms, () => this.#tick(ms));
  }

  #tick(ms: number): void {
    const { limit, shareMs } = this.#options;
    this.#ageMs += ms;
    if (limit.isOver || this.#sinceLifeMs >= shareMs) return this.giveUp();
    this.#tickLater();
    if (!this.#isProbing && ms === tickMs) void this.#probe();
  }

  async #probe(): Promise<void> {
    this.#isProbing = true;
    if (await this.#options.probe()) this.#lives();
    this.#isProbing = false;
  }

  #end(ended: Reply | Silence): Reply | Silence {
    this.#hasEnded = true;
    this.#cancelTimer();
    const isAlive = this.#lifeMs !== null && this.#sinceLifeMs < aliveMs;
    if (!("sent" in ended) || !isAlive || !this.#options.limit.isOver) return ended;
    const why = "the node is running, but has not finished the read in time";
    return { ...ended, why, remedy: "retry when the node has less load, or read a smaller range" };
  }
}
