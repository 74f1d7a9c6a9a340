/** A program that uses keyspaces through the client library with its default options, and notes every error. */

import * as assert from "uvu/assert";
import { type Client, connect } from "../../../client/client.ts";
import { nodeOrigins } from "../../e2e/client-scene.ts";
import type { ClusterNode } from "../../e2e/cluster.ts";
import { pauseFor, until } from "../../e2e/wait.ts";

const writersOfKeyspace = 2;
const pauseMs = 100;

/** Only one writer changes the key, so each `incr` has to add exactly one. */
interface Counter {
  readonly key: string;
  written: number;
  watched: number;
}

export class LibraryLoad {
  #calls = 0;
  #slowestMs = 0;
  #isOver = false;
  readonly #kv: Client;
  readonly #errors: string[] = [];
  readonly #counters: Counter[] = [];
  readonly #writers: Promise<void>[] = [];

  constructor(nodes: readonly ClusterNode[], keyspaces: readonly string[]) {
    this.#kv = connect(nodeOrigins(nodes));
    for (const name of keyspaces) {
      for (let writer = 0; writer < writersOfKeyspace; writer++) {
        const counter = { key: `${name}/counter-${writer}`, written: 0, watched: 0 };
        this.#counters.push(counter);
        this.#writers.push(this.#noting(counter, this.#write(this.#kv.keyspace(name), counter)));
      }
    }
  }

  /** Throws if a call has failed. Returns a summary of the calls since the last check. */
  check(): string {
    assert.equal(this.#errors, []);
    assert.ok(this.#calls > 0, "the program has made calls");
    const summary = `${this.#calls} calls, no error, the slowest ${this.#slowestMs.toFixed(0)} ms`;
    this.#calls = this.#slowestMs = 0;
    return summary;
  }

  /** Ends the writers, and waits until the watches have seen every write. */
  async finish(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#writers);
    const isSeen = ({ written, watched }: Counter): boolean => written === watched;
    await until("the watches are complete", 10_000, () => {
      return this.#errors.length > 0 || this.#counters.every(isSeen);
    });
    assert.equal(this.#errors, []);
  }

  close(): void {
    this.#isOver = true;
    this.#kv.close();
  }

  async #write(kv: Client, counter: Counter): Promise<void> {
    const { key } = counter;
    const { revision } = await kv.put(key, "0");
    void this.#noting(counter, this.#watch(kv, counter, revision));
    while (!this.#isOver) {
      const { value } = await this.#timed(kv.incr(key));
      assert.is(value, ++counter.written, `incr has returned ${value}`);
      const read = (await this.#timed(kv.get(key)))?.text();
      assert.is(read, String(value), `get has returned ${read} after ${value}`);
      await pauseFor(pauseMs);
    }
  }

  async #watch(kv: Client, counter: Counter, since: number): Promise<void> {
    for await (const change of kv.watch({ prefix: counter.key, since })) {
      assert.is(change.text(), String(++counter.watched), "the watch has every change once");
    }
  }

  #noting({ key }: Counter, work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => void this.#errors.push(`${key}: ${String(error)}`));
  }

  async #timed<T>(call: Promise<T>): Promise<T> {
    const startMs = performance.now();
    const result = await call;
    this.#calls++;
    this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startMs);
    return result;
  }
}
