/** The commands that move replicas, as processes of their own. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { keyspacesAt } from "./keyspaces.ts";
import { kvOutput } from "./members-scene.ts";
import { scenario } from "./scope.ts";

scenario("kv member drain ends only when the replica has moved", async (scope) => {
  const cluster = await Cluster.start(scope);
  const kv = (line: string) => kvOutput(scope, cluster.nodes, ...line.split(" "));
  await kv("keyspace create mail --replicas 1");
  const [before] = await keyspacesAt(cluster.node(1));
  const id = before?.nodes[0];
  assert.is(await kv(`member drain ${id}`), `node ${id} has no replicas\n`);
  const [after] = await keyspacesAt(cluster.node(1));
  assert.is(after?.state, "ready");
  assert.is.not(after?.nodes[0], id);
});

test.run();
