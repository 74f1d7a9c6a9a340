/** The records of ended jobs, as a program reads them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../../../../client/client.ts";
import { labOptions } from "../../../../../lab/process/options.ts";
import { SimDisk } from "../../../../../lab/world/disk.ts";
import { defaultLimits } from "../../../../../server/limits.ts";
import { rejection } from "../../../../lab/relayed-client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { startWorker, taken, story, until } from "./job-scene.ts";

story(
  "after a crash of all nodes, a finished order shows its whole story, and can run again",
  async (lab) => {
    const orders = lab.kv.jobs("orders", json<{ sum: number }>(), json<string>());
    let charges = 0;
    const worker = startWorker(orders, async (job) => {
      await job.step("charge", () => ++charges);
      if (charges === 1 && worker.errors.length === 0) throw new Error("the printer is empty");
      await job.waitFor("approval", { timeout: "1h" });
      return "shipped";
    });
    const crash = async (): Promise<void> => {
      for (const node of lab.nodes) node.kill();
      await lab.sleep("20s");
      for (const node of lab.nodes) node.start();
    };
    const before = Date.now();
    await orders.add({ sum: 7 }, { id: 17, keepResult: "30d" });
    await until(lab, async () => (await orders.get(17))?.waitsFor);
    assert.is((await orders.get(17))?.errors?.length, 1);
    await crash();
    await orders.signal(17, "approval", { by: "sales" });
    await orders.result(17);
    const after = Date.now();
    await crash();

    const [order] = await orders.list("finished", { id: 17, since: new Date(0) }).toArray();
    assert.ok(order);
    assert.equal([order.value, order.result], [{ sum: 7 }, "shipped"]);
    assert.equal(
      order.steps.map(({ kind, name, value }) => [kind, name, value]),
      [
        ["step", "charge", 1],
        ["waitFor", "approval", { by: "sales" }],
      ],
    );
    assert.match(order.errors[0]?.error ?? "", "the printer is empty");
    const early = [order.addedAt, order.startedAt, order.steps[0]?.at, order.errors[0]?.at];
    for (const at of early) assert.ok(Math.abs(Number(at) - before) < 5_000, String(at));
    assert.ok(Math.abs(Number(order.endedAt) - after) < 5_000);
    assert.equal((await orders.status()).records?.oldestAt, order.endedAt);

    await orders.rerun(17);
    await orders.signal(17, "approval");
    await orders.result(17);
    const results = (await orders.list("finished").toArray()).map(({ result }) => result);
    assert.equal([charges, results], [2, ["shipped", undefined]]);
    const unset = async () => orders.list("finished", { group: undefined as never }).toArray();
    assert.is((await rejection(unset())).code, "bad_request");
    await worker.stop();
  },
  3,
);

test("on a low disk, records give way, and jobs with errors and results go on", async () => {
  const [limits, space] = [{ ...labOptions.limits }, Reflect.get(SimDisk.prototype, "space")];
  const { diskFreeBytesMin } = defaultLimits;
  let freeBytes = 2 ** 39;
  Object.assign(labOptions.limits, { diskFreeBytesMin });
  SimDisk.prototype.space = () => ({ freeBytes, totalBytes: 2 ** 40 });
  try {
    await simulate({ nodes: 1, seeds: 1 }, async (lab) => {
      const jobs = lab.kv.jobs("q");
      const recordCount = async () => (await jobs.list("finished").toArray()).length;
      for (let id = 0; id < 20; id++)
        await jobs.add(new Uint8Array(60_000), { id, retry: [0], keep: "1h" });
      await (await taken(jobs)).finish();
      assert.is(await recordCount(), 1);
      freeBytes = 0.9 * diskFreeBytesMin;
      await lab.sleep(2 * defaultLimits.diskCheckMs);
      assert.is((await rejection(jobs.add("new"))).code, "no_space");
      const worker = startWorker(jobs, ({ attempt }) =>
        attempt === 1 ? Promise.reject(new Error("once more")) : "done",
      );
      for (let id = 1; id < 20; id++) assert.is(await jobs.result(id, { wait: "1m" }), "done");
      await until(lab, async () => (await recordCount()) === 0);
      await worker.stop();
      assert.equal(worker.lost, []);
    });
  } finally {
    Object.assign(labOptions.limits, limits);
    SimDisk.prototype.space = space;
  }
});

story(
  "a take that reaches a restarted node before its election has its time",
  async (lab) => {
    const jobs = lab.kv.jobs("orders");
    await jobs.add("v", { id: "early" });
    for (const node of lab.nodes) node.kill();
    for (const node of lab.nodes) node.start();
    const [headers, body] = [{ "Content-Type": "application/json" }, '{"take":1,"ttl":"30s"}'];
    await lab.kv.request({ method: "POST", path: "/v1/jobs/orders/next", headers, body });
    await jobs.cancel("early", { running: true });
    const [record] = await jobs.list("cancelled").toArray();
    assert.instance(record?.startedAt, Date);
  },
  3,
);

test.run();
