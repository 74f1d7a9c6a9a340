/** The rights that the cancellation of a tree of jobs needs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { lineOf } from "../../../../server/domains/jobs/state/step-pages.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { JobScene } from "./job-scene.ts";

function childrenBody(queue: string, token: string, childQueue: string) {
  const record = { op: "putStep", queue, token, kind: "children", name: childQueue, total: 2 };
  const child = { op: "addJob", queue: childQueue, value: "v" };
  return { then: [{ ...record, at: 0 }, child, child] };
}

/** Takes a job, which adds two children. Resolves to its token. */
async function addChildren(scene: JobScene, queue: string, childQueue: string): Promise<string> {
  const token = String((await scene.take(queue))?.["token"]);
  await scene.ok("POST", "/v1/txn", childrenBody(queue, token, childQueue));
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

type Action = () => Promise<unknown>;

/** `j` of `q` has children in `kids`. The token may write only names with `q/` and `kids`. */
async function sceneWithToken() {
  const scene = new JobScene();
  await scene.add("q", "v", { id: "j" });
  const ofParent = await addChildren(scene, "q", "kids");
  const ofChild = String((await scene.take("kids"))?.["token"]);
  const headersFor = async (name: string, write: string[]) => {
    const made = await scene.store.tokens.create({ name, rights: { write } });
    return { authorization: `Bearer ${made.ok ? made.text : ""}` };
  };
  const [all, own] = [await headersFor("all", [""]), await headersFor("own", ["q/", "kids"])];
  /** `meanwhile` runs just before the commit, and `afterwards` between the commit and its slices. */
  const cancel = async (meanwhile: Action, headers = own, afterwards?: Action) => {
    const transact = scene.store.transact.bind(scene.store);
    scene.store.transact = async (sent, options) => {
      if (sent.then[0]?.op === "cancelById") await meanwhile();
      const done = await transact(sent, options);
      if (sent.then[0]?.op === "cancelById") await afterwards?.();
      return done;
    };
    const then = [{ op: "cancelJob", queue: "q", id: "j" }];
    const { json } = await scene.ask("POST", "/v1/txn", { then }, headers);
    await transact(transactionOf([], { op: "cancelOrphans" }));
    const left = [...scene.keys.keys()].flatMap((key) => /^(\w+)\/due\/[^_]/.exec(key)?.[1] ?? []);
    return { detail: String(json["detail"]), left: [...new Set(left)].sort() };
  };
  const addBelow = (queue: "q" | "kids", childQueue: string) => {
    const body = childrenBody(queue, queue === "q" ? ofParent : ofChild, childQueue);
    return scene.ok("POST", "/v1/txn", body, all);
  };
  return { scene, all, own, ofChild, cancel, addBelow };
}

test("a transaction is rejected if the parent has just got children beyond the token", async () => {
  const { cancel, addBelow } = await sceneWithToken();
  const { detail, left } = await cancel(() => addBelow("q", "other"));
  assert.equal(left, ["kids", "other", "q"]);
  assert.match(detail, /may not write the queue "other"/);
});

test("a transaction is rejected if a child has just got children beyond the token", async () => {
  const { cancel, addBelow } = await sceneWithToken();
  const { detail, left } = await cancel(() => addBelow("kids", "other"));
  assert.equal(left, ["kids", "other", "q"]);
  assert.match(detail, /may not write the queue "other"/);
});

test("the slices cancel later descendants where the token may write", async () => {
  const { cancel, addBelow } = await sceneWithToken();
  const { left } = await cancel(async () => {
    await addBelow("kids", "kids2");
    await addBelow("q", "kids3");
  });
  assert.equal(left, []);
});

test("after the commit, no descendant adds children, but a job of another tree does", async () => {
  const { scene, all, own, ofChild, cancel, addBelow } = await sceneWithToken();
  await addBelow("kids", "kids2");
  await scene.ok("POST", "other", { value: "v" }, all);
  const take = async (queue: string) =>
    ((await scene.ok("POST", `${queue}/take`, {}, all))["job"] as { token: string }).token;
  await scene.ok("POST", "/v1/txn", childrenBody("other", await take("other"), "kids3"), all);
  const tokens = { kids: ofChild, kids2: await take("kids2"), kids3: await take("kids3") };
  const statuses: number[] = [];
  const addLate = async () => {
    for (const [queue, token] of Object.entries(tokens)) {
      const body = childrenBody(queue, token, `late_${queue}`);
      statuses.push((await scene.ask("POST", "/v1/txn", body, all)).status);
    }
  };
  const { left } = await cancel(async () => {}, own, addLate);
  assert.equal(left, ["kids3", "late_kids3", "other"]);
  assert.equal(statuses, [409, 409, 200]);
});

test("a tree that is too large for one check needs a token for all keys", async () => {
  const { scene, all, cancel } = await sceneWithToken();
  const ids = Array.from({ length: 10_001 }, (_, at) => `c${at}`);
  const line = lineOf({ kind: "children", name: "many", at: 0, queue: "kids", link: "l", ids });
  scene.store.plantRow({
    ...must(scene.store.rows.get("\0part/q/job/j.steps000"), "the parent has steps"),
    value: line,
  });
  const { detail, left } = await cancel(async () => {});
  assert.equal(left, ["kids", "q"]);
  assert.match(detail, "cancel it outside a transaction");
  assert.not.ok((await cancel(async () => {}, all)).left.includes("q"));
});

test("a token for all keys cancels later children, and ended children need no right", async () => {
  const whole = await sceneWithToken();
  assert.equal((await whole.cancel(() => whole.addBelow("q", "other"), whole.all)).left, []);
  const { scene, all, cancel, addBelow } = await sceneWithToken();
  await addBelow("q", "other");
  const { jobs } = await scene.ok("POST", "other/next", { take: 2 }, all);
  const finish = (jobs as { token: string }[]).map(({ token }) => token);
  await scene.ok("POST", "other/next", { finish, take: 0 }, all);
  assert.equal((await cancel(async () => {})).left, []);
});

test.run();
