/** The parts that 2.0.0 has stored as keys, and the command of 2.0.0. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { progressType } from "../../../../client/wire/job-progress.ts";
import { userAgent } from "../../../../node/outbound/http-transport.ts";
import { partKeyOf } from "../../../../server/domains/jobs/state/part-addresses.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { type JobScene, testScene, upgraded } from "./job-scene.ts";

async function finishKept(scene: JobScene, id: string): Promise<void> {
  await scene.ok("PUT", `/v1/kv/q/job/${id}.done?ttl=1h`, { attempt: 1, keepResultMs: 5 });
  await scene.ok("PUT", `/v1/kv/q/job/${id}.result?ttl=1h`, {});
}

async function keysOf(scene: JobScene, query: string, headers = {}): Promise<string[]> {
  const { rows } = await scene.ok(
    "GET",
    `/v1/kv?keys=true&limit=1000&${query}`,
    undefined,
    headers,
  );
  return (rows as { key: string }[]).map(({ key }) => key);
}

test("before the parts have moved, the deletion of a queue tells them from the keys of users", async () => {
  const own = ["q/due/_limit", "q/job/8.done", "q/job/8.result", "q/job/8.steps000"];
  // With one of these numbers, a page ends between a kept id and its result.
  for (const ownCount of [3, 4]) {
    const mine = own.slice(0, ownCount);
    const scene = await upgraded(async (held) => {
      for (let nth = 0; nth < 66; nth++) await finishKept(held, `kept${nth}`);
      for (const key of mine) await held.ok("PUT", `/v1/kv/${key}`, {});
      assert.ok(held.keys.has("q/job/kept0.result"));
    });
    for (let part: Record<string, unknown> = { more: true }; part["more"] === true;)
      part = await scene.ok("POST", "q/delete", { after: part["after"] });
    assert.equal(await keysOf(scene, "jobs=true"), mine);
  }
});

test("an upgrade moves a setting, also if the store has never had a job", () => {
  const nodes = new SimulatedNodes({ count: 1 });
  const id = nodes.awaitLeader();
  const written = nodes.put(id, "q/due/_paused", "");
  nodes.time.until(() => written.answer !== null, 2_000);
  const isHidden = (): boolean =>
    nodes.host(id).machine.readRows((rows) => rows.get(partKeyOf("q/due/_paused")) !== null);
  assert.not(isHidden());
  nodes.crash(id);
  nodes.host(id).features = ["release-3", "queue-parts"];
  nodes.start(id);
  nodes.time.until(isHidden, 10_000);
});

test("the deletion of a group finds the progress that has moved after the end of its job", async () => {
  const scene = await upgraded(async (held) => {
    await held.add("q", "", { id: "7", group: "g" });
    await held.ok("PUT", "/v1/kv/q/progress/7?ttl=1h", {}, { "content-type": progressType });
  });
  await scene.drain("q");
  assert.ok((await scene.store.transact(transactionOf([], { op: "migrateParts" }))).ok);
  for (let part: Record<string, unknown> = { more: true }; part["more"] === true;) {
    const after =
      typeof part["after"] === "string" ? `&after=${encodeURIComponent(part["after"])}` : "";
    part = await scene.ok("DELETE", `q/group?group=g${after}`);
  }
  assert.equal(await keysOf(scene, "prefix=q/progress/"), []);
});

testScene("the import of 2.0.0 sees the kept ids, and other lists do not", async (scene) => {
  await finishKept(scene, "7");
  const listedBy = (agent: string) => keysOf(scene, "prefix=q/job/", { "user-agent": agent });
  assert.equal(await listedBy("kv"), ["q/job/7.done", "q/job/7.result"]);
  assert.equal(await listedBy(userAgent), []);
});

test.run();
