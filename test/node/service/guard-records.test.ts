/** The keys and the errors that the guard stores, as other code recognises them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { postponedError, wasPostponed } from "../../../client/objects/call-error.ts";
import { errorWith } from "../../../client/values/error.ts";
import type { RunNote } from "../../../node/service/guard/method-note.ts";
import {
  lateText,
  processEndedText,
  storedEndOf,
} from "../../../node/service/guard/stored-ends.ts";
import { needsTrial, trialNeededError, Trials } from "../../../node/service/guard/trials.ts";
import { must } from "../../../server/base/assert.ts";
import { isMethodLock } from "../../../server/domains/objects/quota.ts";
import { scenario } from "../../e2e/scope.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { loneNode } from "../shards/backup-scene.ts";

scenario("the lock and the verdict of a trial count as method locks", async (scope) => {
  const [cluster = ""] = (await freeCluster()).split(",");
  const { kv, server } = await loneNode(scope, {
    id: 1,
    cluster,
    dataDir: scope.temporaryDirectory(),
  });
  const rowUnder = async (prefix: string) => {
    const listed = await server.store.list({ prefix, limit: 1 });
    return must((listed.ok && listed.rows[0]) || null, "the guard has written a key");
  };
  for (const [kind, id] of [
    ["cart", "7"],
    ["mail-box", "a/{b}\nü"],
  ] as const) {
    const call = { object: `${kind}/${id}`, record: "call 1" };
    const note = { isLeftOver: true, fatal: call, create() {} } as unknown as RunNote;
    const trials = new Trials({ kv, nodeId: () => 2 ** 32 - 1, note: () => note });
    const lock = await trials.run(call, () => rowUnder(kind));
    await trials.report([], new AbortController().signal);
    const verdict = await rowUnder(kind);
    assert.is(new TextDecoder().decode(verdict.value), '"fatal"');
    assert.equal([lock, verdict].map(isMethodLock), [true, true]);
    assert.ok(isMethodLock({ ...lock, key: `${kind}///slow/add` }), "the lock of 1.0.0");
    assert.not(isMethodLock({ ...lock, key: call.object }));
    assert.not(isMethodLock({ ...lock, value: new Uint8Array(17) }));
    await kv.put(lock.key, "1");
    assert.not(isMethodLock(await rowUnder(kind)), "a lock expires");
  }
});

test("the stored sentences are written and read unchanged", () => {
  const run = { label: 'top.spin of "top/a"', timeoutMs: 1000 };
  const died = 'the process has ended while top.spin of "top/a" ran';
  const late = 'top.spin of "top/a" did not return within 1000 ms, so it was ended';
  assert.equal([processEndedText(run.label), lateText(run)], [died, late]);
  const ends = [died, `${late}; advice`, "no stock", { toString: 1 }, undefined].map((error) =>
    storedEndOf(error, run),
  );
  assert.equal(ends, ["processEnded", "late", null, null, null]);
  assert.is(storedEndOf(late, { ...run, timeoutMs: 2000 }), null);
});

test("the need for a trial does not depend on the message", () => {
  const error = trialNeededError();
  assert.ok(wasPostponed(error));
  assert.ok(needsTrial(errorWith(error, { message: "other words" })));
  assert.not(needsTrial(postponedError(error.message)));
});

test.run();
