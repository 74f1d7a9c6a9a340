/** Indexes and queues get the output of a schema. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json } from "../../client/client.ts";
import { object } from "../../client/objects/object.ts";
import { story, taken } from "../server/domains/jobs/lab/job-scene.ts";
import { rejection, relayedClient } from "./relayed-client.ts";

const user = z.object({ email: z.string().toLowerCase() });
const [ada, normalized] = [{ email: "Ada@Example.org" }, { email: "ada@example.org" }];

story(
  "an index finds the value that a read returns, and `drop` repairs an old value",
  async (lab) => {
    const { kv } = relayedClient(lab);
    const users = kv.typed(json(user, { unknownFields: "drop" }), "user/");
    const byEmail = users.index(["email"]);
    await byEmail.create();
    await users.put("new", ada);
    await kv.put("user/old", JSON.stringify(ada));
    assert.is(await byEmail.count({ equals: [normalized.email] }), 1);
    await users.update("old", (old) => old);
    assert.is(await byEmail.count({ equals: [normalized.email] }), 2);
    kv.close();
  },
);

story("jobs, results and schedules store the output", async (lab) => {
  const { kv } = relayedClient(lab);
  const [jobs, untyped] = [kv.jobs("mail", json(user), json(user)), kv.jobs("mail")];
  const { id } = await jobs.add(ada, { keepResult: "1m" });
  const job = await taken(jobs);
  assert.equal(job.json(), normalized);
  await job.finish({ result: ada });
  assert.equal(await untyped.result(id), normalized);
  await jobs.schedule("often", { every: "1s" }, ada, { keepResult: "1m" });
  const scheduled = await taken(untyped);
  assert.equal(scheduled.json(), normalized);
  assert.match((await rejection(scheduled.finish({ result: { to: new Set() } }))).message, "`to`");
  kv.close();
});

story("a queue takes a schema, and without one stores an object as JSON", async (lab) => {
  const { kv } = relayedClient(lab);
  const [jobs, untyped] = [kv.jobs("mail", user), kv.jobs("mail")];
  await untyped.add(ada);
  await kv.txn().and(untyped.adding(ada)).commit();
  await kv.txn().do({ op: "addJob", queue: "mail", value: ada }).commit();
  for (let left = 3; left > 0; left--) {
    const job = await taken(jobs);
    assert.equal([job.value, job.json(), job.contentType], [normalized, ada, "application/json"]);
  }
  assert.match((await rejection(untyped.add({ to: new Map() }))).message, "`to`");
  assert.match((await rejection(jobs.add({ ...ada, more: 1 } as never))).message, "`more`");
  kv.close();
});

story("signals, steps and objects keep the digits of large integers", async (lab) => {
  const { kv } = relayedClient(lab);
  const id = 9007199254740993n;
  const jobs = kv.jobs("mail");
  const added = await jobs.add({}, { keepResult: "1m" });
  await jobs.signal(added.id, "go", { id });
  const stop = new AbortController();
  const working = jobs.work(
    async (job) => {
      const kept: unknown = await job.step("first", () => [id]);
      await job.sleep("pause", "1s");
      return [kept, await job.waitFor("go", { timeout: "1m" })];
    },
    { signal: stop.signal },
  );
  assert.equal(await added.result(), [[id], { value: { id } }]);
  stop.abort();
  await working;
  await kv.put("counter/a", `{"id":${id},"n":0}`);
  const counter = object("counter", { n: 0 }, { add: (self) => ++self.state.n });
  await kv.object(counter, "a").add();
  assert.equal((await kv.get("counter/a"))?.json(), { id, n: 1 });
  kv.close();
});

test.run();
