/** The recipes of `docs/use/redis.md` under races and faults. The tests run the code of the page, and that of 1.3.0 for a parent. */

import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, type Client, type Job, type Jobs } from "../../client/client.ts";
import type { AddedJob, AddOptions } from "../../client/client.ts";
import { simulate, type FullLab } from "../../lab/simulate.ts";
import { kvErrorOf } from "../client/errors.ts";
import { scopedTest } from "../e2e/scope.ts";
import { codeBlocks, pageAt } from "../style/manual.ts";
import { startWorker, until } from "./job-scene.ts";
import { loadRecipes } from "./recipe-code.ts";
import { relayedClient } from "./relayed-client.ts";

interface Recipes {
  readonly logIn: (user: string) => Promise<string>;
  readonly visit: (id: string) => Promise<string | undefined>;
  readonly logOut: (id: string) => Promise<unknown>;
  readonly isAllowed: (name: string, max: number) => Promise<boolean>;
  readonly storeCode: (user: string, code: string) => Promise<void>;
  readonly useCode: (user: string, guess: string) => Promise<boolean>;
  readonly publish: (channel: string, text: string) => Promise<unknown>;
  readonly subscribe: (channel: string) => Promise<AsyncIterable<{ text(): string }>>;
  readonly parents: Jobs<unknown, number, unknown>;
  readonly children: Jobs<number, number, number>;
  readonly runParent: (job: Job<unknown, number>) => Promise<number>;
  readonly addParent: (values: number[], options?: AddOptions) => Promise<AddedJob<number>>;
  readonly work: (runChild: (job: Job<number, number>) => Promise<number>) => Promise<void>;
  /** Stands in for the process of the program. */
  readonly process: EventEmitter;
}

const programs = [
  ...codeBlocks(pageAt("docs/use/redis.md").text, "ts"),
  readFileSync(new URL("../released/parent-recipe.txt", import.meta.url), "utf8"),
];

type RecipeStory = (lab: FullLab, on: (kv: Client) => Recipes) => Promise<void>;

function recipe(name: string, run: RecipeStory, nodes = 3): void {
  scopedTest(name, async (scope) => {
    const make = await loadRecipes<Recipes>(scope, programs);
    await simulate({ nodes, seeds: 1, edition: 2027 }, (lab) =>
      run(lab, (kv) => make({ kv, json, KvError, process: new EventEmitter() })),
    );
  });
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);

/** The number of calls that resolve to true, if each node gets `count` calls at once. */
async function winners(lab: FullLab, count: number, call: (kv: Client) => Promise<boolean>) {
  const calls = lab.nodes.flatMap(({ kv }) => numbers(count).map(() => call(kv)));
  return (await Promise.all(calls)).filter(Boolean).length;
}

recipe("visits extend a session, and do not undo a logout", async (lab, on) => {
  const { logIn, visit, logOut } = on(lab.kv);
  const [busy, idle] = [await logIn("ada"), await logIn("bob")];
  await lab.skip("40m");
  await visit(busy);
  await lab.skip("40m");
  assert.equal([await visit(busy), await visit(idle)], ["ada", undefined]);
  await Promise.all([...lab.nodes.map(({ kv }) => on(kv).visit(busy)), logOut(busy)]);
  assert.is(await visit(busy), undefined);
});

recipe("a rate limit is exact, and rejected calls do not extend its window", async (lab, on) => {
  for (const allowed of [10, 0, 10]) {
    assert.is(await winners(lab, 10, (kv) => on(kv).isAllowed("ada", 10)), allowed);
    await lab.skip("40s");
  }
});

recipe("a code works once, and neither late nor after many guesses", async (lab, on) => {
  const { storeCode, useCode } = on(lab.kv);
  for (const user of ["ada", "bob", "cy"]) await storeCode(user, "7");
  assert.not(await useCode("ada", "8"));
  assert.is(await winners(lab, 3, (kv) => on(kv).useCode("ada", "7")), 1);
  assert.is(await winners(lab, 4, (kv) => on(kv).useCode("bob", "8")), 0);
  assert.not(await useCode("bob", "7"));
  await lab.skip("6m");
  assert.not(await useCode("cy", "7"));
});

recipe(
  "a subscriber gets each later message of its channel over a killed leader",
  async (lab, on) => {
    const follower = lab.nodes.find((node) => node !== lab.leader);
    assert.ok(follower);
    const { publish } = on(follower.kv);
    await publish("news", "earlier");
    const messages = await on(lab.kv).subscribe("news");
    await publish("newsletter", "other");
    for (const text of ["a", "a", "b"]) await publish("news", text);
    const received = [];
    for await (const message of messages) {
      received.push(message.text());
      if (message.text() === "c") break;
      if (message.text() !== "b") continue;
      lab.leader.kill();
      await publish("news", "c");
    }
    assert.equal(received, ["a", "a", "b", "c"]);
  },
);

recipe(
  "a parent of 500 children runs twice, each child once, and no key remains",
  async (lab, on) => {
    const { parents, children, addParent, runParent } = on(lab.kv);
    const parent = await addParent(numbers(500));
    const first = await parents.take();
    assert.ok(first);
    // The first attempt continues beside the second one, as after a lost lease.
    const stale = runParent(first).catch(() => 0);
    let runs = 0;
    const ofChildren = startWorker(
      children,
      async ({ value }) => {
        runs++;
        await lab.sleep("200ms");
        return value;
      },
      { concurrency: 50 },
    );
    await until(lab, () => runs > 100);
    await first.giveBack();
    const ofParents = startWorker(parents, runParent);
    assert.is(await parent.result(), (499 * 500) / 2);
    await Promise.all([stale, ofChildren.stop(), ofParents.stop()]);
    assert.equal([runs, ofParents.errors], [500, []]);
    await lab.skip("25h");
    assert.is(await lab.kv.count(), 0);
  },
  1,
);

recipe(
  "a child that fails for good ends its parent and the other children",
  async (lab, on) => {
    const { parents, children, addParent, runParent } = on(lab.kv);
    const parent = await addParent(numbers(500));
    const ofParents = startWorker(parents, runParent);
    let isBroken = true;
    const finished: number[] = [];
    const ofChildren = startWorker(
      children,
      async (job) => {
        if (isBroken && job.value === 3) await job.fail("no such file");
        else if (isBroken && job.value > 3) {
          await until(lab, () => !isBroken);
          throw new Error("too late");
        } else finished.push(job.value);
        return 1;
      },
      { concurrency: 50 },
    );
    assert.match((await kvErrorOf(parent.result())).message, "no such file");
    const { due, delayed, taken, failed } = await children.status();
    assert.equal([due, delayed, taken, failed], [0, 0, 0, 0]);
    isBroken = false;
    await parents.retryFailed();
    assert.equal([await parent.result(), finished.length, ofParents.errors], [500, 500, []]);
    await Promise.all([ofChildren.stop(), ofParents.stop()]);
  },
  1,
);

const slowSquare = (lab: FullLab) => (job: Job<number, number>) =>
  lab.sleep("5s").then(() => job.value ** 2);

recipe(
  "a parent gets its result in its last attempt, after killed workers",
  async (lab, on) => {
    const parent = await on(lab.kv).addParent([1, 2, 3]);
    for (let kills = 0; kills < 3; kills++) {
      let isDead = false;
      const { kv } = relayedClient(lab, (_request, send) =>
        isDead ? new Promise(() => {}) : send(),
      );
      void on(kv).work(slowSquare(lab));
      await lab.sleep("2s");
      isDead = true;
      await lab.sleep("31s");
    }
    const { kv, warnings } = relayedClient(lab, async ({ path }, send) => {
      // The parent has to begin before its children.
      if (path.includes("squares/next")) await lab.sleep("100ms");
      return send();
    });
    void on(kv).work(slowSquare(lab));
    assert.is(await parent.result({ wait: "20s" }), 14);
    assert.match(warnings.join(), "is isolated");
  },
  1,
);

recipe(
  "a parent that reuses an id gets its own children",
  async (lab, on) => {
    const { parents, addParent, work } = on(lab.kv);
    void work(slowSquare(lab));
    for (const options of [{ id: "a", idUntil: "ended" }, { id: "b" }] as const) {
      assert.is(await (await addParent([1, 2, 3], options)).result(), 14);
      await parents.cancel("b", { finished: true });
      assert.is(await (await addParent([10, 20, 30], options)).result(), 1_400);
    }
  },
  1,
);

recipe(
  "SIGTERM stops the workers while children wait, and the parent keeps its attempt",
  async (lab, on) => {
    const { parents, addParent, work, process } = on(lab.kv);
    const parent = await addParent(Array<number>(50).fill(2));
    const working = work(slowSquare(lab)).then(() => "stopped");
    await lab.sleep("1s");
    process.emit("SIGTERM");
    assert.is(await Promise.race([working, lab.sleep("5s")]), "stopped");
    assert.is((await parents.get(parent.id))?.attempts, 0);
    void on(lab.kv).work(slowSquare(lab));
    assert.is(await parent.result(), 200);
  },
  1,
);

test.run();
