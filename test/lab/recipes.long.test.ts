/** `examples/redis-recipes.mjs` under races and faults. */

import { EventEmitter } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, type Client } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { scopedTest } from "../e2e/scope.ts";
import { pageAt } from "../style/manual.ts";
import { loadRecipes } from "./recipe-code.ts";

interface Recipes {
  readonly logIn: (user: string) => Promise<string>;
  readonly visit: (id: string) => Promise<string | undefined>;
  readonly logOut: (id: string) => Promise<unknown>;
  readonly isAllowed: (name: string, max: number) => Promise<boolean>;
  readonly storeCode: (user: string, code: string) => Promise<void>;
  readonly useCode: (user: string, guess: string) => Promise<boolean>;
  readonly publish: (channel: string, text: string) => Promise<unknown>;
  readonly subscribe: (channel: string) => Promise<AsyncIterable<{ text(): string }>>;
}

const programs = [pageAt("examples/redis-recipes.mjs").text];

type RecipeStory = (lab: Lab, on: (kv: Client) => Recipes) => Promise<void>;

function recipe(name: string, run: RecipeStory, nodes = 3): void {
  scopedTest(name, async (scope) => {
    const make = await loadRecipes<Recipes>(scope, programs);
    await simulate({ nodes, seeds: 1 }, (lab) =>
      run(lab, (kv) => make({ kv, json, KvError, process: new EventEmitter() })),
    );
  });
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);

/** The number of calls that resolve to true, if each node gets `count` calls at once. */
async function winners(lab: Lab, count: number, call: (kv: Client) => Promise<boolean>) {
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

test.run();
