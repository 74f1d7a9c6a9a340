/** Data that needs no service: counters, an index, series, locks and a schedule. Each name has its own shard key. */

import * as assert from "uvu/assert";
import { json, type Client } from "../../../client/client.ts";
import { must } from "../../../server/base/assert.ts";
import { patienceMs } from "../archive/scene.ts";
import type { GrowthScene, Tenant } from "./scene.ts";

const names = Array.from({ length: 18 }, (_, at) => `n${at}`);
const periodMs = 100;

export const inParallel = <T>(items: Iterable<T>, run: (item: T) => Promise<unknown>) =>
  Promise.all(Array.from(items, run));

const playersOf = (kv: Client) => kv.typed(json<{ cycle: number }>(), "player/");

const countVisit = (kv: Client, name: string, cycle: number) =>
  kv.incr(`visits/${name}`, 1, { idempotencyKey: `visit-${name}-${cycle}` });

/** Finishes the due jobs of a queue, and resolves to their values. */
export async function finishJobs(kv: Client, queue: string): Promise<string[]> {
  const values: string[] = [];
  for (;;) {
    const job = await kv.jobs(queue).take({ wait: 0 });
    if (job === undefined) return values;
    values.push(job.text());
    await job.finish();
  }
}

export class Stock {
  readonly #scene: GrowthScene;
  readonly #lockTokens = new Map<string, number>();
  #cycles = 0;
  #nextReportAt = 0;

  constructor(scene: GrowthScene) {
    this.#scene = scene;
  }

  /** Only the first home gets the index and the schedule. */
  async declare({ kv, reports }: Tenant): Promise<void> {
    await this.#scene.run("index create player/ cycle");
    const { nextAt } = await kv
      .jobs(reports)
      .schedule("often", { every: periodMs }, "sales", { catchUp: true });
    this.#nextReportAt = Number(nextAt);
  }

  /** Writes once more to each name, takes its lock, and works on the next occurrence of the schedule. */
  async addCycle(tenant: Tenant): Promise<void> {
    const { kv, reports } = tenant;
    const cycle = ++this.#cycles;
    await inParallel(names, async (name) => {
      await countVisit(kv, name, cycle);
      await playersOf(kv).put(`${name}-${cycle}`, { cycle });
      kv.series.count(`sales/${name}`);
      const { token } = (await this.#askLock(tenant, "POST", name)).json();
      assert.ok(Number(token) > (this.#lockTokens.get(name) ?? 0), `the token of ${name} grows`);
      this.#lockTokens.set(name, Number(token));
    });
    await kv.series.flush();
    const report = must(await kv.jobs(reports).take({ wait: patienceMs }), "a report is due");
    assert.is(Number(report.schedule?.at), this.#nextReportAt);
    await report.finish();
    this.#nextReportAt += periodMs;
  }

  /** Retries all increments, and releases the locks, which must still be held. */
  async resume(tenant: Tenant): Promise<void> {
    await this.assertIn(tenant.kv);
    await inParallel(this.#lockTokens, async ([name, oldToken]) => {
      for (let cycle = 1; cycle <= this.#cycles; cycle++)
        assert.is((await countVisit(tenant.kv, name, cycle)).value, cycle);
      assert.is((await this.#askLock(tenant, "POST", name)).status, 409);
      const shown = await this.#askLock(tenant, "GET", name);
      const { token } = shown.json()["holder"] as { token: number };
      assert.ok(token >= oldToken, `the token of ${name} fell from ${oldToken} to ${token}`);
      assert.is((await this.#askLock(tenant, "DELETE", `${name}?token=${token}`)).status, 200);
      this.#lockTokens.set(name, token);
    });
  }

  async assertIn(kv: Client): Promise<void> {
    await inParallel(names, async (name) => {
      assert.is((await kv.get(`visits/${name}`))?.text(), `${this.#cycles}`);
      const { series } = await kv.series.get([`sales/${name}`], { from: "-1h" });
      const sales = series[`sales/${name}`]?.reduce((all, { sum }) => all + sum, 0);
      assert.is(sales, this.#cycles, `the sales of ${name}`);
    });
    const byCycle = playersOf(kv).index(["cycle"]);
    for (let cycle = 1; cycle <= this.#cycles; cycle++) {
      const found = await Array.fromAsync(byCycle.keys({ equals: [cycle] }));
      assert.equal(found.toSorted(), names.map((name) => `${name}-${cycle}`).toSorted());
    }
  }

  /** The client would renew the lock during the move. */
  #askLock({ keyspace, token }: Tenant, method: string, path: string) {
    return this.#scene.cluster.node(1).ask(method, `/keyspaces/${keyspace}/v1/locks/${path}`, {
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      ...(method === "POST" && { body: JSON.stringify({ ttl: "1h", wait: 0 }) }),
    });
  }
}
