/** A few at a time, the others in line. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Semaphore } from "../../../../server/replica/requests/semaphore.ts";

test("no more than so many are inside, and the line moves in order", async () => {
  const semaphore = new Semaphore({ runningMax: 1, waitingMax: 2 });
  const order: number[] = [];
  assert.ok(await semaphore.enter());
  const second = semaphore.enter().then(() => order.push(2));
  const third = semaphore.enter().then(() => order.push(3));
  assert.equal(order, []);
  semaphore.leave();
  await second;
  assert.equal(order, [2]);
  semaphore.leave();
  await third;
  assert.equal(order, [2, 3]);
});

test("who comes when the line is full is turned away at once", async () => {
  const semaphore = new Semaphore({ runningMax: 1, waitingMax: 0 });
  assert.ok(await semaphore.enter());
  assert.not.ok(await semaphore.enter());
  semaphore.leave();
  assert.ok(await semaphore.enter());
});

test.run();
