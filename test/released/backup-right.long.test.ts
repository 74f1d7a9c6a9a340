/** A token for backups on a node of 1.1.0, which does not know that right. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ArchiveScene } from "../e2e/archive/scene.ts";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

const release = "6755b4cf";

scenario("a node of 1.1.0 lets a token for backups only monitor, and revokes it", async (scope) => {
  const obstacle = whyNoHistory(release);
  if (obstacle !== null) return skipped(obstacle);
  buildReleased(scope, release);
  const cluster = await Cluster.prepare(scope);
  cluster.node(2).program = commandLineOf(release);
  cluster.startAll();
  await cluster.whole();
  const scene = new ArchiveScene(scope, cluster);
  const directory = scope.temporaryDirectory();
  const at = (id: number, token: string | null) => (line: string) =>
    scene.run(line, {
      KV_ENDPOINTS: `127.0.0.1:${cluster.node(id).httpPort}`,
      ...(token !== null && { KV_TOKEN_FILE: `${directory}/${token}` }),
    });
  assert.match(await at(1, null)(`token create ops --admin --out ${directory}/ops`), /^0 /);
  assert.match(
    await at(1, "ops")(`token create copy --backup --out ${directory}/copy`),
    /^0 .*older nodes treat --backup as --monitor/s,
  );
  assert.match(await at(1, "ops")("status"), /deadlines.*node 2|node 2.*deadlines/);
  const [asAdmin, asBackup] = [at(2, "ops"), at(2, "copy")];
  assert.match(await asBackup("token whoami"), /"copy": monitor, until/);
  for (const line of ["put key value", "token create more --admin"])
    assert.match(await asBackup(line), /may not/);
  assert.match(await asAdmin("token create other --backup --monitor"), "does not know --backup");
  assert.match(await asAdmin("token create other --backup"), /^2 .*does not know --backup/);
  assert.match(await asAdmin("token revoke copy"), /^0 revoked token/);
});

test.run();
