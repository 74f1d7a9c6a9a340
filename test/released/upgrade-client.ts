/**
 * A program that goes on while the nodes under it are replaced. It uses all that the client offers and
 * compares each answer with what it has written: nobody else writes its keys. Each of its writes has an
 * idempotency key, so none of them may fail or happen twice, whatever becomes of the nodes.
 */

import * as assert from "uvu/assert";
import type * as presentClient from "../../client/client.ts";
import type { Client, KvError } from "../../client/client.ts";
import { Pace } from "../e2e/pace.ts";
import { until } from "../e2e/wait.ts";
import { patience } from "../faults/form.ts";

/** `client/client.ts` of this version or of the released one. */
export type ClientModule = typeof presentClient;

export interface UpgradeClientOptions {
  readonly module: ClientModule;
  readonly endpoints: readonly string[];
  /** No other client may have it: it begins the names of keys, locks and elections. */
  readonly name: string;
  /** Default: the client names none. */
  readonly keyspace?: string | undefined;
  readonly token?: string | null;
}

/** For one call, all tries together. */
const callMs = 30_000;
/** One in so many cycles takes a lease, a lock and an election. */
const sessionEvery = 4;

export class UpgradeClient {
  /** Cycles that are over, each of them some ten requests. */
  cycles = 0;
  /** What ended it before `stop`. */
  failure: Error | null = null;
  readonly pace = new Pace({ fastMs: 20, slowMs: 5_000 });
  readonly #kv: Client;
  readonly #module: ClientModule;
  readonly #name: string;
  /** `revision key=value` of every change, as it was acknowledged. */
  readonly #acknowledged: string[] = [];
  /** The same, as it was watched. */
  readonly #watched: string[] = [];
  readonly #over = new AbortController();
  readonly #running: Promise<unknown>;

  constructor({ module, endpoints, name, keyspace, token }: UpgradeClientOptions) {
    this.#module = module;
    this.#name = name;
    this.#kv = module.connect(endpoints, {
      timeout: patience * callMs,
      ...(keyspace && { keyspace }),
      ...(token && { token }),
    });
    this.#running = this.#run();
    this.#running.catch((reason: unknown) => {
      this.failure = reason instanceof Error ? reason : new Error(String(reason));
    });
  }

  /** Ends after the current cycle. Rejects if an answer was wrong, or a change was not watched once. */
  async stop(): Promise<void> {
    this.#over.abort();
    this.pace.hurry();
    try {
      await this.#running;
    } finally {
      this.#kv.close();
    }
  }

  async #run(): Promise<void> {
    const { revision } = await this.#kv.put(`${this.#name}/begin`, "");
    const watching = this.#watch(revision);
    watching.catch(() => {});
    while (!this.#over.signal.aborted) {
      await this.#cycle(this.cycles);
      if (this.cycles % sessionEvery === 0) await this.#sessions(this.cycles);
      await this.#jobAndSeries(this.cycles);
      this.cycles++;
      await this.pace.pause();
    }
    const last = await this.#put("end", "");
    await Promise.race([
      watching,
      until("the last change is watched", callMs, () => this.#watched.at(-1) === last),
    ]);
    assert.equal(this.#watched, this.#acknowledged, `what ${this.#name} has watched`);
  }

  async #watch(since: number): Promise<void> {
    for await (const change of this.#kv.watch({ prefix: `${this.#name}/`, since })) {
      this.#watched.push(`${change.revision} ${change.key}=${change.text()}`);
    }
  }

  /** Returns how the change is to be watched. */
  async #put(key: string, value: string, ifMatch?: number): Promise<string> {
    const full = `${this.#name}/${key}`;
    const options = ifMatch === undefined ? {} : { ifMatch };
    const { revision } = await this.#kv.put(full, value, options);
    const change = `${revision} ${full}=${value}`;
    this.#acknowledged.push(change);
    return change;
  }

  async #cycle(cycle: number): Promise<void> {
    const kv = this.#kv;
    const row = `${this.#name}/row`;
    await this.#put("row", `${cycle}`);
    const entry = await kv.get(row);
    assert.is(entry?.text(), `${cycle}`, row);
    await this.#put("row", `${cycle}+`, entry?.revision);
    await this.#refuses("condition_failed", kv.put(row, "late", { ifMatch: entry?.revision ?? 0 }));
    // A word of the state machine's own: it is remembered with the idempotency key.
    const counter = `count-${this.#name}`;
    const counted = await kv
      .txn()
      .do({ op: "incr", key: counter, max: cycle + 1 })
      .commit();
    assert.equal(counted.results, [{ op: "incr", value: cycle + 1 }], counter);
    const again = kv
      .txn()
      .do({ op: "incr", key: counter, max: cycle + 1 })
      .commit();
    await this.#refuses("conflict", again);
    await this.#refuses("conflict", kv.incr(row));
  }

  async #sessions(cycle: number): Promise<void> {
    const kv = this.#kv;
    const session = await kv.lease("60s");
    const leased = `leased-${this.#name}`;
    await kv.put(leased, `${cycle}`, { lease: session.id });
    await session.end();
    assert.is(await kv.get(leased), undefined, leased);
    const lock = await kv.lock(`lock-${this.#name}`, { ttl: "60s" });
    await this.#refuses("conflict", kv.lock(`lock-${this.#name}`, { wait: 0 }));
    const fenced = kv.txn().when({ lock: lock.name, token: lock.token });
    const { succeeded } = await fenced.do({ op: "put", key: leased, value: "locked" }).commit();
    assert.ok(succeeded, `${lock.name} is held`);
    await lock.release();
    const leadership = await kv.campaign(`election-${this.#name}`, `${cycle}`, { ttl: "60s" });
    assert.is((await kv.leader(`election-${this.#name}`))?.text(), `${cycle}`);
    await leadership.resign();
  }

  async #jobAndSeries(cycle: number): Promise<void> {
    const jobs = this.#kv.jobs(`jobs-${this.#name}`);
    await jobs.add(`${cycle}`);
    const job = await jobs.take({ ttl: "60s", wait: "10s" });
    assert.equal([job?.text(), job?.attempt], [`${cycle}`, 1], `the job of ${this.#name}`);
    await job?.finish();
    assert.equal(await jobs.count(), { due: 0, later: 0 });
    const { series } = this.#kv;
    const name = `cycles-${this.#name}`;
    series.count(name);
    await series.flush();
    const points = (await series.get(name)).series[name] ?? [];
    assert.is(
      points.reduce((all, { sum }) => all + sum, 0),
      cycle + 1,
      name,
    );
  }

  async #refuses(code: KvError["code"], call: Promise<unknown>): Promise<void> {
    const error: unknown = await call.then(
      () => null,
      (reason: unknown) => reason,
    );
    assert.ok(this.#module.KvError.is(error, code), `${code} was expected, not ${String(error)}`);
  }
}
