/** A browser has no asynchronous context, so the client cannot tell whose write it sends. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../client/client.ts";
import { story } from "../server/domains/jobs/lab/job-scene.ts";
import { rejection } from "./relayed-client.ts";
import { checkDrawn, checkTable } from "./transact-programs.ts";

const builtIn = process.getBuiltinModule.bind(process);
const withoutHooks = (name: string) => (name === "node:async_hooks" ? undefined : builtIn(name));
test.before(() => void Object.assign(process, { getBuiltinModule: withoutHooks }));
test.after(() => void Object.assign(process, { getBuiltinModule: builtIn }));

const numbersOf = (kv: Client) => kv.typed(json<number>(), "n/");

story("a function that conflicts with its own write ends after three runs", async (lab) => {
  const { kv } = lab;
  const n = numbersOf(kv);
  const writes = {
    put: (key: string) => n.incr(key),
    nested: (key: string) => kv.transact((tx) => tx.do({ op: "incr", key: `n/${key}` })),
  };
  const past = (key: keyof typeof writes) =>
    rejection(
      kv.transact(async (tx) => {
        await tx.get(n, key);
        await writes[key](key);
        tx.put(n, "b", 1);
      }),
    );
  for (const key of ["put", "nested"] as const) {
    const error = await past(key);
    assert.equal([error.code, error.outcome, error.key], ["conflict", "not_applied", `n/${key}`]);
    assert.match(error.message, /this program has written.*Only those writes are stored/);
    assert.is((await n.getAndDelete(key))?.value, 3);
  }
  await lab.times(10, () => past("put"));
  const runs = (await n.get("put"))?.value ?? NaN;
  assert.ok(runs <= 10 * 5, `${runs} runs`);
  await rejection(n.update("u", async () => (await n.get("u"), await n.incr("u"), 0)));
  assert.is((await n.get("u"))?.value, 4);
});

for (const pauseMs of [0, 30, 120, 400])
  story(`a slow function outlasts another writer with pauses of ${pauseMs} ms`, async (lab) => {
    const n = numbersOf(lab.kv);
    const writing = (async () => {
      for (let at = 0; at < 20; at++) {
        await n.incr("a");
        if (pauseMs > 0) await lab.sleep(pauseMs);
      }
    })();
    await lab.kv.transact(async (tx) => {
      const a = (await tx.get(n, "a")) ?? 0;
      await lab.sleep(200);
      tx.put(n, "a", a + 100);
    });
    await writing;
    assert.is((await n.get("a"))?.value, 120);
  });

story("parallel transactions of one client all commit", async (lab) => {
  const n = numbersOf(lab.kv);
  await lab.times(100, async (at) => {
    await lab.sleep(1 + at * 7);
    await lab.kv.transact(async (tx) => {
      const a = (await tx.get(n, "a")) ?? 0;
      await lab.sleep(10);
      tx.put(n, "a", a + 1);
    });
  });
  assert.is((await n.get("a"))?.value, 100);
});

story("parallel parts lose no update", async (lab) => {
  await checkTable(lab, ({ kv }, act) => kv.transact(act), false);
  await checkDrawn(lab, 60, false);
});

test.run();
