/** The rights that the cancellation of a tree of jobs needs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene } from "./job-scene.ts";

/** Takes a job, which adds two children. Resolves to its token. */
async function addChildren(scene: JobScene, queue: string, childQueue: string): Promise<string> {
  const token = String((await scene.take(queue))?.["token"]);
  const record = { op: "putStep", queue, token, kind: "children", name: "all", at: 0, total: 2 };
  const child = { op: "addJob", queue: childQueue, value: "v" };
  await scene.ok("POST", "/v1/txn", { then: [record, child, child] });
  return token;
}

for (const state of ["taken", "failed"])
  test(`without the right on a grandchild, a ${state} parent keeps its whole tree`, async () => {
    const scene = new JobScene();
    await scene.add("q", "v", { id: "j" });
    const token = await addChildren(scene, "q", "kids");
    await addChildren(scene, "kids", "leaves");
    if (state === "failed") await scene.ok("POST", `q/${token}/back`, { retry: false });
    const [stored, write] = [[...scene.keys.keys()], ["q/", "kids/"]];
    const tokens = [{ write }, { write, read: ["leaves/"] }, { write: [...write, "leaves/"] }];
    const [blind, reading, whole] = await Array.fromAsync(
      tokens.entries(),
      async ([at, rights]) => {
        const made = await scene.store.tokens.create({ name: `t${at}`, rights });
        return { authorization: `Bearer ${made.ok ? made.text : ""}` };
      },
    );
    const cancel = (headers = {}) =>
      scene.ask("DELETE", "q/job?id=j&running=true", undefined, headers);
    const left = () => [...scene.keys.keys()].filter((key) => stored.includes(key));
    for (const headers of [blind, reading]) {
      const { status, json } = await cancel(headers);
      assert.equal([status, json["outcome"], left()], [403, "not_applied", stored]);
      assert.match(String(json["detail"]), "give it `write` on leaves/");
    }
    assert.is((await cancel(whole)).json["cancelled"], true);
    assert.equal(
      left().filter((key) => !key.startsWith("\0")),
      [],
    );
  });

test.run();
