/** The deletion of a queue that needs several requests, and the life of its parts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene } from "./job-scene.ts";
import { progressType } from "../../../../client/wire/job-progress.ts";
import type { Row } from "../../../../server/state/commands/row.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";

/** Resolves to the number of deleted jobs. */
async function deleteQueue(scene: JobScene): Promise<number> {
  let deleted = 0;
  for (let part: Record<string, unknown> = { more: true }; part["more"] === true;) {
    part = await scene.ok("POST", "q/delete", { after: part["after"] });
    deleted += Number(part["deleted"]);
  }
  return deleted;
}

const kinds = {
  "plain jobs": () => ({}),
  "a few groups": (nth: number) => ({ group: `g${nth % 3}` }),
  "groups with a limit": (nth: number) => ({ group: `g${nth % 3}`, groupMax: 1 }),
  "many groups": (nth: number) => ({ group: `g${nth % 100}`, groupMax: 1 }),
};

for (const [kind, optionsOf] of Object.entries(kinds)) {
  testScene(`a deletion of ${kind} leaves nothing, and counts each once`, async (scene) => {
    for (let nth = 0; nth < 300; nth++) await scene.add("q", "v", optionsOf(nth));
    await scene.take("q");
    const suspended = String((await scene.take("q"))?.["token"]);
    await scene.ok("POST", `q/${suspended}/suspend`, { wakeAt: 1 });
    await scene.ok("POST", "q/pause");
    const others = Array.from({ length: 200 }, (_, nth) => `q/due/note${1_000 + nth}`);
    for (const key of others)
      await scene.ok("POST", "/v1/txn", { then: [{ op: "put", key, value: "v" }] });
    const deleted = await deleteQueue(scene);
    assert.equal([...scene.keys.keys()].filter((key) => key.includes("q/")).sort(), others);
    assert.is(deleted, 300);
  });
}

test("during a hold, a deletion that must keep a queue is rejected", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  await scene.add("q", "");
  const statusOf = async (query: string) => (await scene.ask("DELETE", `/v1/kv?${query}`)).status;
  assert.equal([await statusOf("prefix=q/&queues=keep"), await scene.count("q")], [501, [1, 0]]);
  assert.is(await statusOf("prefix=other/&queues=keep"), 200);
  assert.equal([await statusOf("prefix=q/&queues=delete"), await scene.count("q")], [200, [0, 0]]);
  assert.is(await statusOf("prefix=q/&queues=all"), 400);
});

testScene("an overdue part is missing for each request that names it", async (scene) => {
  const put = { op: "put", contentType: progressType, value: "1", ttl: "1s" };
  const keys = ["q/progress/a", "q/progress/b"];
  await scene.ok("POST", "/v1/txn", { then: keys.map((key) => ({ ...put, key })) });
  scene.store.timeMs += 5_000;
  assert.is((await scene.ask("GET", "/v1/kv/q/progress/a")).status, 404);
  const { results } = await scene.ok("POST", "/v1/txn", { then: [{ op: "delete", key: keys[1] }] });
  assert.equal(results, [{ deleted: 0 }]);
});

testScene(
  "a list with jobs has each part once at each revision of their migration",
  async (scene) => {
    const keys = Array.from({ length: 300 }, (_, at) => `q/progress/${1_000 + at}`);
    const { revision } = await scene.ok("POST", "/v1/txn", {
      then: [{ op: "put", key: "q/a", value: "" }],
    });
    const part = {
      value: new Uint8Array(),
      contentType: progressType,
      revision,
      createRevision: revision,
    };
    for (const key of keys) scene.store.plantRow({ ...part, key } as Row);
    scene.store.forgetHistory();
    const revisions = [revision];
    for (const _ of [1, 2]) {
      const done = await scene.store.transact(transactionOf([], { op: "migrateParts" }));
      revisions.push(done.ok && done.revision);
    }
    const listed = async (query: string): Promise<string[]> => {
      const found: string[] = [];
      for (let cursor = ""; ;) {
        const page = await scene.ok("GET", `/v1/kv?prefix=q/&limit=70&${query}${cursor}`);
        found.push(...(page["rows"] as Row[]).map(({ key }) => key));
        if (page["cursor"] === undefined) return found;
        cursor = `&cursor=${page["cursor"] as string}`;
      }
    };
    const keyCounts: number[] = [];
    for (const at of revisions) {
      assert.equal(await listed(`jobs=true&revision=${Number(at)}`), ["q/a", ...keys]);
      keyCounts.push((await listed(`revision=${Number(at)}`)).length);
    }
    assert.equal(keyCounts, [301, 45, 1]);
  },
);

test.run();
