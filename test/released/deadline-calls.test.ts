/** Today's client library with the simulated nodes of 1.1.0: a call about a deadline or an index falls back, or says that it needs newer nodes. */

import { join } from "node:path";
import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { json, type Client } from "../../client/client.ts";
import type { Lab, simulate } from "../../lab/simulate.ts";
import { shared } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { rejection, relayedClient } from "../lab/relayed-client.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

const reason = whyNoHistory("6755b4cf");

const releasedLab = shared(async (scope) => {
  if (reason !== null) return null;
  const file = join(checkOutReleased(scope, "6755b4cf"), "lab/simulate.ts");
  return (await import(file)) as { simulate: typeof simulate };
});

const story = (name: string, run: (kv: Client, lab: Lab) => Promise<void>): void =>
  test(name, async () => {
    if (reason !== null) return skipped(reason);
    await releasedLab()?.simulate({ nodes: 1, seeds: 1 }, (lab) =>
      run(relayedClient(lab, undefined, { sharesRequests: true }).kv, lab),
    );
  });

story("each newer call is rejected with `not_implemented`, and changes nothing", async (kv) => {
  const expiresAt = new Date(Date.now() + 60_000);
  const calls = [
    kv.put("a", "", { expiresAt }),
    kv.put("b", "", { expiresAt, idempotencyKey: "b" }),
    kv.update("c", () => "", { expiresAt }),
    kv.touch("d", expiresAt),
    kv.touch("e", null),
    kv.txn().do({ op: "put", key: "f", value: "", ttl: "keep" }).commit(),
  ];
  for (const { code, outcome, message } of await Promise.all(calls.map(rejection))) {
    assert.equal([code, outcome], ["not_implemented", "not_applied"], message);
    assert.match(message, "1.2.0");
  }
  assert.is(await kv.count(), 0);
});

story("each call of an index is rejected with `not_implemented`", async (kv) => {
  const index = kv.typed(json(), "user/").index(["team"]);
  const calls = [index.create(), index.drop(), index.status(), index.first(), index.count()];
  for (const { code, message } of await Promise.all(calls.map(rejection))) {
    assert.is(code, "not_implemented", message);
    assert.match(message, "1.2.0");
  }
});

story("updates and adapters with dates write a time to live", async (kv, lab) => {
  const db = await openKv(library, kv, { expiry: "date" });
  await Promise.all([1, 2, 3].map((value) => db.set(["a"], value, { expireIn: 20_000 })));
  const storage = secondaryStorage(kv, { prefix: "", expiry: "date" });
  for (const key of ["a", "b"]) await storage.set(key, "0", 20);
  await lab.sleep("6s");
  await Promise.all([
    kv.update("a", (old) => `${old?.text()}1`),
    kv.put("b", "2", { ttl: "keep" }),
  ]);
  const values = async () => [
    await storage.get("a"),
    await storage.get("b"),
    (await db.get(["a"])).value,
  ];
  assert.equal(await values(), ["01", "2", 3]);
  await lab.sleep("30s");
  assert.equal(await values(), [null, null, null]);
  db.close();
});

test.run();
