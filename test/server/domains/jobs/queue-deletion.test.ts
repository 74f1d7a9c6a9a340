/** The deletion of a queue that needs several requests. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type JobScene, testScene } from "./job-scene.ts";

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

test.run();
