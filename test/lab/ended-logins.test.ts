/** The results of the adapters after all nodes were stopped for longer than a login lasts. The nodes are simulated. */

import { promisify } from "node:util";
import * as library from "@deno/kv";
import { Keyv } from "keyv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { openKv } from "../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import type { Lab } from "../../lab/simulate.ts";
import { session } from "../client/libraries.ts";
import { story } from "../server/domains/jobs/lab/job-scene.ts";

const lifeMs = 300_000;

async function outage(lab: Lab): Promise<void> {
  for (const node of lab.nodes) node.kill();
  await lab.sleep("6m");
  for (const node of lab.nodes) node.start();
}

for (const options of [{}, { expiry: "ttl" }] as const) {
  const isDated = !("expiry" in options);
  const result = isDated ? "by default, an outage counts for" : "with `ttl`, an outage pauses";

  story(`${result} a session whose cookie has no date`, async (lab) => {
    const store = sessionStore(session, lab.kv, { ...options, ttl: lifeMs });
    const ids = ["set", "touched"];
    for (const id of ids) await promisify(store.set.bind(store))(id, { cookie: {} });
    await promisify(store.touch.bind(store))("touched", { cookie: {} });
    await outage(lab);
    for (const id of ids)
      assert.equal(
        await promisify(store.get.bind(store))(id),
        isDated ? undefined : { cookie: {} },
      );
  });

  story(`${result} a code of Better Auth; its rate limits always pause`, async (lab) => {
    const storage = secondaryStorage(lab.kv, options);
    await storage.set("code", "7", lifeMs / 1_000);
    await storage.set("longer", "8", 3_600);
    await storage.increment("limit", lifeMs / 1_000);
    await outage(lab);
    assert.is(await storage.getAndDelete("code"), isDated ? null : "7");
    assert.equal([await storage.get("longer"), await storage.get("limit")], ["8", "1"]);
  });

  story(`${result} \`expireIn\` of Deno KV`, async (lab) => {
    const db = await openKv(library, lab.kv, options);
    await db.set(["alone"], 3, { expireIn: lifeMs });
    await Promise.all([1, 2, 3].map((value) => db.set(["shared"], value, { expireIn: lifeMs })));
    await db
      .atomic()
      .set(["longer"], 4, { expireIn: 2 ** 50 })
      .set(["lasting"], 5)
      .commit();
    await outage(lab);
    const found = await db.getMany([["alone"], ["shared"], ["longer"], ["lasting"]]);
    assert.equal(
      found.map(({ value }) => value),
      isDated ? [null, null, 4, 5] : [3, 3, 4, 5],
    );
    db.close();
  });
}

story("Keyv needs no option, because it checks a date in the value", async (lab) => {
  const cache = new Keyv({ store: keyvStore(lab.kv) });
  assert.ok(await cache.set("code", "7", lifeMs));
  await outage(lab);
  assert.ok(await lab.kv.get("keyv/keyv:code"));
  assert.is(await cache.get("code"), undefined);
});

test.run();
