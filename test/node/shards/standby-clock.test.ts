/** A standby whose clock is two hours ahead of its source. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Clock } from "../../../server/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { endpointOf, loneNode } from "./backup-scene.ts";
import { codes, putDatedKeys } from "./dated-keys.ts";
import { recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { standbyOf } from "./standby-scene.ts";

/** Only the keyspaces `dated` have keys with a date. */
async function failOver(
  scope: Scope,
  dated: readonly string[],
  { isCorrected = false, restarts = false } = {},
) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const source = await loneNode(scope, { id: 1, cluster, dataDir: scope.temporaryDirectory() });
  await recordKeyspace(source.server, { name: "shop", on: [[1]] });
  await untilShardsSettle(source.server);
  for (const name of dated) await putDatedKeys(source.kv.keyspace(name));
  let aheadMs = 7_200_000;
  const clock = (own: Clock): Clock => ({ ...own, wallMs: () => own.wallMs() + aheadMs });
  const standby = await standbyOf(scope, {
    follow: endpointOf(source.server),
    clock,
  });
  for (const name of ["default", "shop"]) {
    await source.kv.keyspace(name).put("last", "v");
    await standby.untilValue(name, "last", "v");
  }
  const finding = "ahead of its source";
  await until("the log names the clock", settleMs, () =>
    standby.node().lines.join().includes(finding),
  );
  await until("health names the clock", settleMs, async () =>
    (await standby.ask("GET /v1/health")).text.includes(finding),
  );
  await source.stop();
  if (isCorrected) aheadMs = 0;
  if (restarts) {
    await standby.restart(undefined, { clock });
    for (const name of dated) await standby.untilValue(name, "last", "v");
  }
  const promoted = await standby.ask("POST /v1/standby/promote");
  assert.is(promoted.status, 200);
  const { kv } = standby.node();
  for (const name of dated)
    for (const key of codes) assert.ok(await kv.keyspace(name).get(key), key);
  await kv.get("last");
  const wasHeld = (await standby.ask("POST /v1/dates/resume")).json()["resumed"];
  return { warning: promoted.json()["warning"], wasHeld };
}

scenario("the promotion holds the dates, and says so", async (scope) => {
  const { warning, wasHeld } = await failOver(scope, ["default", "shop"]);
  assert.match(String(warning), /ahead of its source.*default, shop.*kv dates resume/);
  assert.is(wasHeld, true);
});

scenario("the standby remembers its clock over a restart without its source", async (scope) => {
  assert.is((await failOver(scope, ["default", "shop"], { restarts: true })).wasHeld, true);
});

scenario("nothing is held without dated keys", async (scope) => {
  assert.equal(await failOver(scope, []), { warning: undefined, wasHeld: false });
});

scenario("nothing is held if the clock was corrected after the source was lost", async (scope) => {
  const found = await failOver(scope, ["default"], { isCorrected: true });
  assert.equal(found, { warning: undefined, wasHeld: false });
});

test.run();
