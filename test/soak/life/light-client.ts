/** One caller of the client library. In each *round* it puts a new key, gets a stored document, and rests. */

import * as assert from "uvu/assert";
import { type Client, KvError } from "../../../client/client.ts";
import { pauseFor } from "../../e2e/wait.ts";

export interface ClientFigures {
  readonly roundsPerSecond: number;
  /** The longest time without a successful call. It includes one rest. */
  readonly longestPauseMs: number;
  readonly failures: number;
}

const prefix = "light/";
const valueOf = (key: string): string => key.padEnd(100, ".");
const newTally = () => ({ startMs: performance.now(), rounds: 0, longestPauseMs: 0, failures: 0 });

export class LightClient {
  /** Chooses the document to get. Null while the store is filled. */
  nextDocument: (() => { readonly key: string; readonly value: string }) | null = null;
  readonly #kv: Client;
  readonly #acknowledged = new Set<string>();
  readonly #unknown = new Set<string>();
  readonly #wrongReads: string[] = [];
  #tally = newTally();
  #servedMs = performance.now();
  #round: Promise<void> = Promise.resolve();
  #isStopped = false;
  readonly #running: Promise<void>;

  constructor(kv: Client, restMs: number) {
    this.#kv = kv;
    this.#running = this.#run(restMs);
  }

  /** The figures include the round that is in flight at the end of `work`. */
  async during(work: () => Promise<unknown>): Promise<ClientFigures> {
    this.#tally = newTally();
    await work();
    await this.#round;
    const { startMs, rounds, longestPauseMs, failures } = this.#tally;
    const nowMs = performance.now();
    return {
      roundsPerSecond: (1_000 * rounds) / (nowMs - startMs),
      longestPauseMs: Math.max(longestPauseMs, nowMs - this.#servedMs),
      failures,
    };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Compares the store with the results of all puts. Resolves to the number of acknowledged puts. */
  async verify(): Promise<number> {
    await this.stop();
    assert.equal(this.#wrongReads, [], "documents with a wrong value");
    const missing = new Set(this.#acknowledged);
    for await (const entry of this.#kv.list({ prefix })) {
      assert.ok(
        missing.delete(entry.key) || this.#unknown.has(entry.key),
        `${entry.key} was rejected, but exists`,
      );
      assert.is(entry.text(), valueOf(entry.key));
    }
    assert.equal([...missing], [], "acknowledged puts that are lost");
    return this.#acknowledged.size;
  }

  async #run(restMs: number): Promise<void> {
    for (let number = 0; !this.#isStopped; number++) {
      const key = `${prefix}${number}`;
      this.#round = this.#putAndGet(key).catch((error: unknown) => {
        if (!KvError.is(error) || error.outcome !== "not_applied") this.#unknown.add(key);
        if (this.#tally.failures++ === 0) console.log(`a call has failed: ${String(error)}`);
      });
      await this.#round;
      if (restMs > 0) await pauseFor(restMs);
    }
  }

  async #putAndGet(key: string): Promise<void> {
    await this.#kv.put(key, valueOf(key));
    this.#acknowledged.add(key);
    this.#noteSuccess();
    const document = this.nextDocument?.();
    if (document !== undefined) {
      const found = await this.#kv.get(document.key);
      if (found?.text() !== document.value) this.#wrongReads.push(document.key);
      this.#noteSuccess();
    }
    this.#tally.rounds++;
  }

  #noteSuccess(): void {
    const nowMs = performance.now();
    this.#tally.longestPauseMs = Math.max(this.#tally.longestPauseMs, nowMs - this.#servedMs);
    this.#servedMs = nowMs;
  }
}
