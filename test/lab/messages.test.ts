/** Messages and jobs from a method to another shard, as `docs/objects/messages.md` describes them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, Refusal } from "../../client/objects/object.ts";
import { simulate, type Lab, type Story } from "../../lab/simulate.ts";
import { must } from "../../server/base/assert.ts";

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

test.run();
