/** Messages and jobs from a method to another shard, as `docs/objects/messages.md` describes them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { AddOptions } from "../../../../../client/client.ts";
import { object, Refusal } from "../../../../../client/objects/object.ts";
import { simulate, type Lab, type Story } from "../../../../../lab/simulate.ts";
import { must } from "../../../../../server/base/assert.ts";
import { taken, until } from "../../jobs/lab/job-scene.ts";

const invoice = object(
  "invoice",
  { times: [] as number[] },
  {
    write({ state, now }, cents: number) {
      if (cents < 0) throw new Refusal("an invoice is not negative");
      state.times.push(now);
    },
    times: ({ state }) => state.times,
  },
);

const order = object(
  "order",
  {},
  {
    bill({ send }, id: string, cents: number, delay: number = 0) {
      send<typeof invoice>("invoice", id, { delay }).write(cents);
    },
    add({ addJob }, jobs: AddOptions[]) {
      for (const options of jobs) addJob("{mail}", 0, options);
    },
    mail({ addJob }, to: string) {
      addJob("{mail}", { to }, { delay: "500ms", retry: [] });
    },
  },
  { sendsTo: ["invoice", "{mail}"] },
);

const onShards = (name: string, story: Story): void =>
  test(name, () =>
    simulate({ objects: [order, invoice], keyspace: { shards: 2, replicas: 1 }, seeds: 1 }, story),
  );

/** An id whose object is not on the shard of `key`. */
const apartFrom = (lab: Lab, key: string, kind: string): string =>
  must(
    ["a", "b", "c", "d", "e", "f"].find((id) => lab.shardOf(`${kind}/${id}`) !== lab.shardOf(key)),
    "the ids are on both shards",
  );

onShards("a job reaches its queue with its options, and leaves no other key", async (lab) => {
  const mails = lab.kv.jobs("{mail}");
  await lab.get(order, apartFrom(lab, "{mail}/", "order")).mail("ada");
  assert.is(await mails.take({ wait: "400ms" }), undefined);
  const job = must(await mails.take({ wait: "3s" }), "the job is due");
  assert.equal(JSON.parse(job.text()), { to: "ada" });
  await job.giveBack();
  assert.equal(await lab.kv.jobs("{mail}/failed").count(), { due: 1, later: 0 });
  for (const prefix of ["order///", "{mail}/receipt/"])
    assert.is(await lab.kv.count({ prefix }), 0);
});

onShards(
  "a message waits for its delay, and a refused one stays with its receiver",
  async (lab) => {
    const [id, startMs] = [apartFrom(lab, "order/7", "invoice"), Date.now()];
    await lab.get(order, "7").bill(id, -1);
    await lab.get(order, "7").bill(id, 1, 1_500);
    await lab.sleep("2s");
    const times = await lab.get(invoice, id).times();
    assert.equal(
      times.map((ms) => ms >= startMs + 1_500),
      [true],
    );
    const failed = await Array.fromAsync(lab.kv.objects(invoice).failed());
    assert.equal(
      failed.map((call) => [call.id, call.error]),
      [[id, "an invoice is not negative"]],
    );
    assert.is(await lab.kv.count({ prefix: "order///" }), 0);
  },
);

const idsIn = (lab: Lab): Promise<string[]> =>
  Array.fromAsync(lab.kv.jobs("{mail}").list("due"), ({ id }) => id);
const delivered = (lab: Lab): Promise<void> =>
  until(lab, async () => (await lab.kv.count({ prefix: "order///" })) === 0);
const withoutShards = (name: string, story: Story): void =>
  test(name, () => simulate({ objects: [order, invoice], nodes: 1, seeds: 1 }, story));

for (const [where, story] of [
  ["on shards", onShards],
  ["without shards", withoutShards],
] as const) {
  story(`${where}, a job has all options of add`, async (lab) => {
    const mails = lab.kv.jobs("{mail}");
    const again = { id: "again", idUntil: "taken", priority: 2 } as const;
    await lab
      .get(order, "7")
      .add([
        { id: "dated", at: Date.now() + 3_600_000 },
        { id: "delayed", delay: "1h" },
        { id: "failing", retry: [], keysIfFailed: ["{mail}/lost"], contentType: "a/b" },
        { id: 7, priority: 1, keepResult: "1h", keepId: "2h" },
        again,
        again,
      ]);
    await delivered(lab);
    assert.equal(await mails.count(), { due: 3, later: 2 });
    await (await taken(mails)).finish();
    await (await taken(mails)).finish({ result: "sent" });
    await (await taken(mails)).giveBack();
    assert.ok((await mails.get(7))?.result);
    assert.is((await lab.kv.get("{mail}/lost"))?.contentType, "a/b");
    await lab.get(order, "7").add([{ id: 7 }, again]);
    await delivered(lab);
    assert.equal(await idsIn(lab), ["again"]);
  });

  story(`${where}, the jobs of an object keep their order`, async (lab) => {
    const jobs = Array.from({ length: 30 }, (_, at) => ({ id: `step:${at}` }));
    await lab.get(order, "7").add(jobs.slice(0, 20));
    for (const job of jobs.slice(20)) await lab.get(order, "7").add([job]);
    await delivered(lab);
    assert.equal(
      await idsIn(lab),
      jobs.map(({ id }) => id),
    );
  });
}

onShards("the jobs of an object keep their order through an outage of their queue", async (lab) => {
  const sender = lab.get(order, apartFrom(lab, "{mail}/", "order"));
  const ids = Array.from({ length: 12 }, (_, at) => `step:${at}`);
  const { leader } = lab.shardOf("{mail}/");
  leader.kill();
  for (const [at, id] of ids.entries()) {
    if (at === 8) leader.start();
    await sender.add([{ id }]);
    await lab.sleep(at < 8 ? "2s" : "200ms");
  }
  await delivered(lab);
  assert.equal(await idsIn(lab), ids);
});

onShards("successive jobs of an object share the commits of their queue", async (lab) => {
  const ids = Array.from({ length: 60 }, (_, at) => `step:${at}`);
  for (const part of [ids.slice(0, 30), ids.slice(30)])
    await lab.get(order, "7").add(part.map((id) => ({ id })));
  await delivered(lab);
  assert.equal(await idsIn(lab), ids);
  const rows = await Array.fromAsync(lab.kv.list({ prefix: "{mail}/due/" }));
  const commits = new Set(rows.map(({ revision }) => revision)).size;
  assert.ok(commits <= 15, `${commits} commits`);
});

test.run();
