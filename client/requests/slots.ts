/**
 * Limits how many requests of a client are under way. A program may make thousands of calls at once. If all of them
 * were sent, most would time out behind the others, and the outcome of writes would be unknown.
 *
 *   1. A call that finds no free *slot* waits in the order of arrival. Its time limit begins when it is sent.
 *   2. If no node answers, calls that have waited for the time of a call are rejected. They were not sent.
 */

import { KvError } from "../values/error.ts";
import type { Call, Reply } from "./call.ts";
import type { RequestLoop } from "./request-loop.ts";
import { WaitingCalls } from "./waiting-calls.ts";

/** The maximum number of requests under way: enough for a cluster whose answers take 100 ms. */
const runningMax = 128;
/** The maximum size of their bodies. A node that gets more needs longer than its head start, and gets all of it again. */
const bytesMax = 8 << 20;

export class Slots {
  readonly #requests: Pick<RequestLoop, "ask">;
  readonly #reads: SlotQueue;
  /** Writes have slots of their own, because a slow disk delays only them. */
  readonly #writes: SlotQueue;
  /** Calls of methods have slots of their own, because a service stores their changes with this client. */
  readonly #methods: SlotQueue;

  /** `timeoutMs` is the time limit of a call. All waiting calls are rejected when `closing` aborts. */
  constructor(requests: Pick<RequestLoop, "ask">, timeoutMs: number, closing: AbortSignal) {
    this.#requests = requests;
    this.#reads = new SlotQueue(timeoutMs, closing);
    this.#writes = new SlotQueue(timeoutMs, closing);
    this.#methods = new SlotQueue(timeoutMs, closing);
  }

  ask(call: Call): Promise<Reply> {
    // A call that waits for a change would hold up others.
    if ((call.waitMs ?? 0) > 0) return this.#requests.ask(call);
    const writes = call.needsMethod === true ? this.#methods : this.#writes;
    return (call.write ? writes : this.#reads).run(call, () => this.#requests.ask(call));
  }
}

class SlotQueue {
  /** Each call has the size of its body. */
  readonly #waiting: WaitingCalls<number>;
  #running = 0;
  /** The size of the bodies under way. */
  #bytes = 0;

  constructor(timeoutMs: number, closing: AbortSignal) {
    this.#waiting = new WaitingCalls(timeoutMs, closing);
  }

  /** Calls `ask` when the call has a slot. */
  async run(call: Call, ask: () => Promise<Reply>): Promise<Reply> {
    const waiting = this.#waiting;
    const bytes = call.body?.length ?? 0;
    if (waiting.calls.size > 0 || !this.#hasRoom(bytes)) await waiting.add(call, bytes).begun;
    else this.#take(bytes);
    try {
      const reply = await ask();
      waiting.answered();
      return reply;
    } catch (error) {
      if (KvError.is(error) && error.status === null) waiting.rejectOverdue(error);
      else waiting.answered();
      throw error;
    } finally {
      this.#running--;
      this.#bytes -= bytes;
      for (const { about: nextBytes, begin } of waiting.calls) {
        if (!this.#hasRoom(nextBytes)) break;
        this.#take(nextBytes);
        begin();
      }
    }
  }

  #hasRoom(bytes: number): boolean {
    if (this.#running === 0) return true;
    return this.#running < runningMax && this.#bytes + bytes <= bytesMax;
  }

  #take(bytes: number): void {
    this.#running++;
    this.#bytes += bytes;
  }
}
