/** The pauses of deliveries, with a clock that the test moves. */

import { setImmediate as turn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { DeliveryPauses, pauseMsMax } from "../../../node/service/runner/delivery-pauses.ts";

function scene() {
  const timers: { readonly ms: number; readonly run: () => void }[] = [];
  const after = (ms: number, run: () => void) => {
    timers.push({ ms, run });
    return { cancel() {} };
  };
  const pauses = new DeliveryPauses({ after });
  const events: string[] = [];
  const deliver = () => pauses.outside(async () => void events.push("delivered"));
  return { timers, pauses, events, deliver };
}

test("a pause waits for the deliveries in flight, and new ones wait for the last pause", async () => {
  const { pauses, events, deliver } = scene();
  const inFlight = Promise.withResolvers<void>();
  void pauses.outside(() => inFlight.promise);
  const backups = [new AbortController(), new AbortController()];
  for (const { signal } of backups) void pauses.pause(signal).then(() => events.push("paused"));
  void deliver();
  await turn();
  assert.equal(events, []);
  inFlight.resolve();
  for (const backup of backups) {
    await turn();
    assert.equal(events, ["paused", "paused"]);
    backup.abort();
  }
  await turn();
  assert.is(events.at(-1), "delivered");
});

test("a pause ends by itself", async () => {
  const { timers, pauses, events, deliver } = scene();
  await pauses.pause(new AbortController().signal);
  const delivered = deliver();
  await turn();
  assert.equal([events, timers[0]?.ms], [[], pauseMsMax]);
  timers[0]?.run();
  await delivered;
});

test.run();
