/** A node whose data directory was deleted gets its data from the other nodes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { fillSampleStreams } from "../server/domains/streams/node/shards/sample-streams.ts";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { healed } from "./wipe.ts";

scenario("a wiped node becomes a voter again, and has the data", async (scope) => {
  const cluster = await Cluster.start(scope);
  const node = cluster.node(1);
  await node.mustPut("kept", "value");
  await cluster.assertSameState();
  using kv = connect(`127.0.0.1:${node.httpPort}`, { discover: false });
  const assertStreams = await fillSampleStreams(kv);
  await node.kill();
  node.wipe();
  node.start();
  await healed(cluster, node);
  assert.is((await node.get("kept")).text, "value");
  await assertStreams(kv);
  await cluster.assertSameState();
});

test.run();
