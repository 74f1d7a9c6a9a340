/**
 * A service with objects, and a caller that continues while its nodes are replaced. Each call sends a message to an
 * object on another shard and sets an alarm, so the sums show a call, a message or an alarm that is lost or counted twice.
 */

import * as assert from "uvu/assert";
import type { Client, Kind } from "../../client/client.ts";
import { shardOfKey } from "../../client/wire/shard-key.ts";
import { Pace } from "../e2e/pace.ts";
import { until } from "../e2e/wait.ts";
import { patience } from "../faults/form.ts";
import type { ClientModule } from "./upgrade-client.ts";

/** The keyspace of the objects. */
export const objectsKeyspace = "shop";
export const objectsLayout = { shards: 2, depth: 2 };

/** It runs with the package of 1cac0c90 and of each later version. */
export const tallyService = `
import { object, serve } from "kv/service";
const tally = object("tally", { calls: 0, messages: 0, alarms: 0 }, {
  add({ state, send, alarms }, to) {
    send("tally", to).receive();
    alarms.set("call " + state.calls, { delay: 200 }, "ring");
    return ++state.calls;
  },
  receive: ({ state }) => ++state.messages,
  ring: ({ state }) => ++state.alarms,
});
const service = await serve([tally], { keyspace: "${objectsKeyspace}" });
process.once("SIGTERM", () => service.stop().then(() => process.exit()));
`;

type Tally = Kind<object, { add(self: never, to: string): number }>;

/** For one call, all tries together. */
const callMs = 30_000;

/** The id of an object on each shard. Each sends its messages to the next one. */
function idsOnAllShards(name: string): string[] {
  const ids = Array.from({ length: 50 }, (_, at) => `${name}-${at}`);
  const byShard = new Map(ids.map((id) => [shardOfKey(`tally/${id}`, objectsLayout), id]));
  assert.is(byShard.size, objectsLayout.shards);
  return [...byShard.values()];
}

export class TallyCaller {
  /** Cycles that are over, each with one call of each object. */
  cycles = 0;
  /** What ended it before `stop`. */
  failure: Error | null = null;
  readonly pace = new Pace({ fastMs: 300, slowMs: 5_000 });
  readonly #ids: readonly string[];
  readonly #module: ClientModule;
  readonly #over = new AbortController();
  readonly #running: Promise<void>;

  /** No other caller may have the `name`. */
  constructor(module: ClientModule, endpoints: readonly string[], name: string) {
    this.#module = module;
    this.#ids = idsOnAllShards(name);
    this.#running = this.#withClient(endpoints, async (kv) => {
      while (!this.#over.signal.aborted) {
        await this.#cycle(kv);
        await this.pace.pause();
      }
      await this.#assertSums(kv);
    });
    this.#running.catch((reason: unknown) => {
      this.failure = reason instanceof Error ? reason : new Error(String(reason));
    });
  }

  /** Ends after the current cycle. Rejects unless each call, message and alarm has counted once. */
  async stop(): Promise<void> {
    this.#over.abort();
    this.pace.hurry();
    await this.#running;
  }

  /** After `stop`: one more cycle, in a cluster that has the same data. */
  continueAt(endpoints: readonly string[]): Promise<void> {
    return this.#withClient(endpoints, async (kv) => {
      await this.#cycle(kv);
      await this.#assertSums(kv);
    });
  }

  async #withClient(
    endpoints: readonly string[],
    use: (kv: Client) => Promise<void>,
  ): Promise<void> {
    using kv = this.#module.connect(endpoints, {
      timeout: patience * callMs,
      keyspace: objectsKeyspace,
    });
    await use(kv);
  }

  async #cycle(kv: Client): Promise<void> {
    const calls = this.#ids.map((id, at) =>
      kv.remote<Tally>("tally", id).add(this.#ids[(at + 1) % this.#ids.length] ?? ""),
    );
    assert.equal(await Promise.all(calls), Array(calls.length).fill(this.cycles + 1));
    this.cycles++;
  }

  async #assertSums(kv: Client): Promise<void> {
    const { cycles } = this;
    await until("all messages and alarms have run", callMs, async () => {
      for (const id of this.#ids) {
        assert.equal(await Array.fromAsync(kv.objects("tally").pending(id)), [], id);
        const state: unknown = (await kv.get(`tally/${id}`))?.json();
        assert.equal(state, { calls: cycles, messages: cycles, alarms: cycles }, id);
      }
      return true;
    });
  }
}
