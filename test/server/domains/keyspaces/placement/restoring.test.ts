/** A restore replaces a shard only if the replicas that are left of it cannot commit. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { replacedShard } from "../../../../../server/domains/keyspaces/placement/restoring.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import {
  emptyCatalog,
  newShard,
  withFoundingReplicas,
} from "../../../../../server/state/catalog/catalog.ts";

/** The shard has `voters` voters, of which the first `left` have their directories. */
function isReplaced(voters: number, left: number, fromNode: number | null): boolean {
  const place = { group: 1, keyspace: 1, number: 0, clusterId: "c", wanted: [] };
  const founders = Array.from({ length: voters }, (_, at) => ({
    node: nodeId(at + 1),
    incarnation: `i${at}`,
  }));
  const shard = withFoundingReplicas(newShard({ ...place, wallMs: 0, features: [] }), founders);
  const settings = { replicas: 3, maxBytes: null, zones: null };
  const catalog = {
    ...emptyCatalog,
    keyspaces: [{ id: 1, name: "mail", ...settings, createdMs: 0, isDeleted: false }],
    shards: [{ ...shard, replicas: shard.replicas.slice(0, left) }],
  };
  const source =
    fromNode === null ? { upload: "u", fromNode } : { upload: null, fromNode: nodeId(fromNode) };
  const asked = { name: "mail", shard: 0, ...source, settings, isForced: true, isDryRun: false };
  return replacedShard(catalog, asked, { clusterId: "c", silentIn: () => [] }).ok;
}

test("a minority is replaced, and a majority is not, even with force", () => {
  for (const voters of [1, 3, 5])
    for (let left = 0; left <= voters; left++)
      for (const fromNode of [null, 1])
        assert.is(isReplaced(voters, left, fromNode), left < voters / 2, `${left} of ${voters}`);
});

test("half of the voters may have removed another one, so only one of them can be the source", () => {
  for (const voters of [2, 4]) {
    assert.not.ok(isReplaced(voters, voters / 2, null));
    assert.ok(isReplaced(voters, voters / 2, 1));
  }
});

test.run();
