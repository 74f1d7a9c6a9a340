/** Two standbys with the same `--nodeid` follow one source. */

import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { followersText } from "../../../cmd/requests/standby.ts";
import { followerMetrics } from "../../../node/standby/standby-metrics.ts";
import { fullNameOf, type FollowerInfo } from "../../../server/store/standby.ts";
import { must } from "../../../server/base/assert.ts";
import { askPort } from "../../e2e/http.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { loneNode } from "./backup-scene.ts";
import { settleMs } from "./keyspace-nodes.ts";
import { standbyOf } from "./standby-scene.ts";

scenario("each standby has a name of its own, and a sample in the metrics", async (scope) => {
  const [cluster = ""] = (await freeCluster()).split(",");
  const source = await loneNode(scope, { id: 1, cluster, dataDir: scope.temporaryDirectory() });
  const { port } = must(source.server.http.listener, "the port is open");
  const ask = async (method: string, path: string) =>
    (await askPort(port, method, `/v1/followers${path}`)).json()["followers"] as FollowerInfo[];
  const follow = `127.0.0.1:${port}`;
  const standby = await standbyOf(scope, { follow });
  await standbyOf(scope, { follow });
  const both = await until("both standbys follow", settleMs, async () => {
    const followers = await ask("GET", "");
    return followers.filter(({ state }) => state === "following").length === 2 && followers;
  });
  const [first, second] = both.map(fullNameOf);
  assert.is.not(first, second);
  const metrics = (await askPort(port, "GET", "/metrics")).text;
  for (const name of [first, second]) {
    assert.match(metrics, `kv_follower_lag_entries{follower="${name}"}`);
    assert.match(followersText(both), `${name}   `);
  }

  const suspendedAfter = async (path: string) =>
    (await ask("POST", path)).filter(({ state }) => state === "suspended").map(fullNameOf);
  assert.equal(await suspendedAfter(`/${second}/suspend`), [second]);
  assert.equal(await suspendedAfter("/standby-1/suspend"), [first, second]);
  assert.equal(await suspendedAfter("/standby-1/resume"), []);

  // The source still responds, so only a forced promotion would succeed.
  assert.is((await standby.ask("POST /v1/standby/promote?force=false")).status, 409);
  assert.is((await standby.ask("POST /v1/standby/off?dry_run=true")).status, 400);
});

scenario("a node of the source stores a pause, and starts without a damaged one", async (scope) => {
  const [cluster = ""] = (await freeCluster()).split(",");
  const options = { id: 1, cluster, dataDir: scope.temporaryDirectory() };
  let source = await loneNode(scope, options);
  const { port } = must(source.server.http.listener, "the port is open");
  await askPort(port, "POST", "/v1/followers/standby-1/suspend");
  await source.stop();
  source = await loneNode(scope, options);
  const { untilInfo } = await standbyOf(scope, { follow: `127.0.0.1:${port}` });
  await untilInfo("it is suspended", ({ problem }) => problem?.includes("has suspended"));
  await source.stop();
  writeFileSync(`${options.dataDir}/node-1/suspended-standbys`, "[");
  source = await loneNode(scope, options);
  assert.match(source.lines.join(), "suspended-standbys is damaged");
  await untilInfo("it follows", ({ revision }) => revision > 0);
});

test("two streams of one standby get different labels", () => {
  const stream: FollowerInfo = {
    ...{ name: "standby-1", address: null, state: "following", lagEntries: 0, lagMs: null },
  };
  const labels = JSON.stringify(followerMetrics([stream, stream], 0)).match(/"labels":\{.*?\}/g);
  assert.equal(labels?.slice(0, 2), [
    '"labels":{"follower":"standby-1"}',
    '"labels":{"follower":"standby-1","connection":2}',
  ]);
});

test.run();
