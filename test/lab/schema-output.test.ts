/** Indexes and queues get the output of a schema. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json } from "../../client/client.ts";
import { story, taken } from "./job-scene.ts";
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

test.run();
