/** The four lines of `docs/use/customers.md` leave nothing of a customer, and take nothing from another one. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, text, type Jobs } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { ReplicaStore } from "../../../../../server/app/replica-store.ts";
import { must } from "../../../../../server/base/assert.ts";
import { afterEveryKey } from "../../../../../server/state/commands/key-range.ts";
import { startWorker, story, until } from "./job-scene.ts";

const kinds = ["running", "sleeping", "waiting", "failing", "finishing", "parent", "delayed"];

/** The keys of all rows, also hidden ones, that have the marker. No request shows such rows, so a read gives away its store. */
async function rowsWith(lab: Lab, marker: string): Promise<string[]> {
  const list = Object.getOwnPropertyDescriptor(ReplicaStore.prototype, "list") ?? {};
  const stores: ReplicaStore[] = [];
  ReplicaStore.prototype.list = function (options) {
    stores.push(this);
    return (list.value as ReplicaStore["list"]).call(this, options);
  };
  try {
    await lab.kv.list({ limit: 1 }).toArray();
  } finally {
    Object.defineProperty(ReplicaStore.prototype, "list", list);
  }
  const store = must(stores[0], "a store has answered");
  const pages = await Promise.all([
    store.list({ prefix: "\0", limit: 10_000 }),
    store.list({ start: "\u0001", end: afterEveryKey, limit: 10_000 }),
  ]);
  return pages.flatMap((page) => {
    assert.ok(page.ok && !page.more, JSON.stringify(page));
    return page.rows
      .filter(({ key, value }) => key.includes(marker) || Buffer.from(value).includes(marker))
      .map(({ key }) => key);
  });
}

/** The value of a job is its kind and its customer. `parts` gets the children. */
function work(lab: Lab, queue: Jobs, parts: (name: string) => Jobs) {
  const notes = lab.kv.typed(text, "t/");
  return startWorker(
    queue,
    async (job) => {
      const [kind, name = ""] = job.text().split(" ");
      job.progress({ name });
      await job.step("first", async (tx) => {
        const output = await job.output(lab.kv.stream(`t/${name}/log/${job.id}`, json<string>()));
        await output.write(name);
        tx.put(notes, `${name}/first/${job.id}`, name);
        return name;
      });
      if (kind === "failing") return job.fail(`${name} has no card`);
      if (kind === "running") await lab.sleep("20s");
      if (kind === "sleeping") await job.sleep("rest", "7d");
      if (kind === "waiting") await job.waitFor("never", { timeout: "7d" });
      if (kind === "parent")
        await job.children("all", parts(name), [`sleeping ${name}`, `finishing ${name}`]);
      job.progress({ name, isLate: true });
      await job.step("last", (tx) => tx.put(notes, `${name}/last/${job.id}`, name));
      return name;
    },
    { concurrency: 10 },
  );
}

story("a deleted customer leaves no row, and none comes back", async (lab) => {
  const { kv } = lab;
  const [orders, hooks] = [kv.jobs("orders"), kv.jobs("hooks")];
  const grouped = (queue: Jobs) => (name: string) => queue.with({ group: name, keep: "90d" });
  const own = (queue: string) => (name: string) =>
    kv.jobs(`t/${name}/${queue}`).with({ keep: "90d" });
  const workers = [work(lab, orders, grouped(hooks)), work(lab, hooks, grouped(hooks))];
  for (const name of ["acme", "zenith"]) {
    workers.push(...["work", "parts"].map((queue) => work(lab, own(queue)(name), own("parts"))));
    await orders.group(name).limit({ max: 100, per: "1h" });
    await own("work")(name).groupLimit({ max: 100, per: "1h" });
    await own("work")(name).schedule("monthly", { cron: "0 0 29 2 *" }, `finishing ${name}`);
    await kv.stream(`t/${name}/chat`).append(name);
    for (const [at, queue] of [grouped(orders)(name), own("work")(name)].entries()) {
      for (const kind of kinds) {
        const options = { id: `${name}-${kind}-${at}`, delay: kind === "delayed" ? "7d" : 0 };
        await queue.add(`${kind} ${name}`, { ...options, group: name });
      }
      await kv.jobs(queue.name).signal(`${name}-waiting-${at}`, "other", name);
      await queue.add(`delayed ${name}`, { id: `${name}-cancelled`, delay: "1d", group: name });
      await kv.jobs(queue.name).cancel(`${name}-cancelled`);
    }
  }
  await lab.sleep("3s");
  const states = await Promise.all(kinds.map((kind) => orders.get(`acme-${kind}-0`)));
  assert.is(
    states.map((job) => job?.state).join(),
    "taken,delayed,delayed,failed,finished,delayed,delayed",
  );
  const others = await rowsWith(lab, "zenith");
  assert.ok(others.some((key) => key.startsWith("\0ended/")));

  for (const queue of [orders, hooks]) await queue.group("acme").delete();
  await kv.queues({ prefix: "t/acme/" }).delete();
  await kv.streams({ prefix: "t/acme/" }).delete();
  await kv.deleteRange({ prefix: "t/acme/", queues: "keep" });

  // The messages of deleted streams are swept in the background.
  await lab.sleep("2s");
  assert.equal(await rowsWith(lab, "acme"), []);
  assert.equal(await rowsWith(lab, "zenith"), others);
  await lab.sleep("20s");
  assert.equal(await rowsWith(lab, "acme"), []);
  // An idle worker keeps a skip from leaving out time.
  for (const worker of workers) await worker.stop();
  await lab.skip("30d");
  work(lab, orders, grouped(hooks));
  work(lab, hooks, grouped(hooks));
  for (const name of ["acme", "zenith"])
    for (const queue of ["work", "parts"]) work(lab, own(queue)(name), own("parts"));
  // Each queue has six jobs that finish, and two children.
  await until(lab, async () => (await kv.count({ prefix: "t/zenith/last/" })) === 16);
  assert.equal(await rowsWith(lab, "acme"), []);
  assert.is(await orders.result("zenith-parent-0"), "zenith");
  assert.is((await orders.get("zenith-failing-0"))?.state, "failed");
});

test.run();
