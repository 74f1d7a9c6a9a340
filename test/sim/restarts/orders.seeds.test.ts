/** Each order of stop, delete and start ends with a cluster that serves, or with advice that works. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sharedNumbers } from "../../harness/share.ts";
import { checkOrder, ordersOfSharedDirectory, ordersOfStoppedNodes } from "./orders.ts";
import { RestartScene } from "./scene.ts";

for (const [name, orders] of [
  ["each directory is deleted while its node is stopped", ordersOfStoppedNodes()],
  ["the shared directory is deleted at any moment", ordersOfSharedDirectory()],
] as const) {
  test(`starting over works in every order if ${name}`, async () => {
    const share = new Set(sharedNumbers(orders.length));
    for (const [seed, order] of orders.entries())
      if (share.has(seed)) await checkOrder(order, seed);
  });
}

test("equal seeds give equal runs", async () => {
  const courseOf = async (seed: number) => {
    const scene = await RestartScene.start(seed);
    await scene.wipe([1]);
    return [
      scene.serves(),
      scene.time.nowMs,
      scene.time.scheduled,
      scene.machine(1).replica?.machine.digest(),
    ];
  };
  assert.equal(await courseOf(1), await courseOf(1));
});

test.run();
