/** The changes of an operator, on clusters that would be slow to start. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  replacementObstacle,
  withDeletion,
  withDrain,
  withNewKeyspace,
  withoutFormerMembers,
  withSettings,
} from "../../../../../server/domains/keyspaces/placement/decisions.ts";
import {
  replicasOnNodeMax,
  type Topology,
} from "../../../../../server/domains/keyspaces/placement/placement.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import type { CatalogAnswer } from "../../../../../server/replica/shards/catalog-access.ts";
import { emptyCatalog, type Catalog } from "../../../../../server/state/catalog/catalog.ts";
import type { KeyspaceSettings, ShardSettings } from "../../../../../server/store/keyspaces.ts";

/** One letter for the zone of each node. A capital letter: the node is down. */
const clusterOf = (zones: string): Topology => ({
  clusterId: "c",
  nodes: zones.split("").map((letter, at) => {
    const zone = letter.toLowerCase();
    return { id: nodeId(at + 1), zone, host: "h", isUp: zone === letter, isDrained: false };
  }),
});

const create = (catalog: Catalog, zones: string, settings: KeyspaceSettings & ShardSettings = {}) =>
  withNewKeyspace(catalog, clusterOf(zones), {
    ...{ name: `k${catalog.head.nextGroup}`, wallMs: 0, features: [], ...settings },
  });

function done(answer: CatalogAnswer): Catalog {
  if (!answer.ok) throw new Error(answer.detail);
  return answer.catalog;
}

const refusal = (answer: CatalogAnswer): string => (answer.ok ? "none" : answer.detail);
const wantedIn = ({ shards }: Catalog): string =>
  shards.map(({ wanted }) => wanted.join()).join(" ");

test("a refusal says why each node cannot have a replica", () => {
  assert.is(
    refusal(create(emptyCatalog, "aAbb", { zones: ["a"] })),
    "the keyspace k1 needs 3 nodes, but finds 1: node 2 is down, nodes 3, 4 are not in the zones a; start or add nodes, or give it --replicas 1",
  );
  assert.match(refusal(create(emptyCatalog, "abc", { zones: ["d"] })), "the zones are a, b, c");
  let full = emptyCatalog;
  for (let count = 0; count < replicasOnNodeMax; count++) full = done(create(full, "abc"));
  assert.match(refusal(create(full, "abc")), "nodes 1, 2, 3 are at the limit of 64 replicas");
});

test("a drain says if the other nodes lack space", () => {
  const catalog = done(create(emptyCatalog, "aaa", { replicas: 1 }));
  const topology = clusterOf("aaa");
  const nodes = topology.nodes.map((node) => ({ ...node, spareBytes: 0 }));
  const answer = withDrain(catalog, { ...topology, nodes }, { id: nodeId(1), isDrained: true });
  assert.match(refusal(answer), "nodes 2, 3 are short of disk space");
});

test("the shards of a new keyspace are even in replicas and in leaders", () => {
  const spread = (ids: readonly number[], zones: string): number => {
    const counts = zones.split("").map((_, at) => ids.filter((id) => id === at + 1).length);
    return Math.max(...counts) - Math.min(...counts);
  };
  for (const zones of [
    "aaa",
    "aaaa",
    "aaaaa",
    "abcabc",
    "aaaaaaa",
    "abcabcabc",
    "abc".repeat(16),
  ]) {
    for (const count of [2, 5, 6, 9, 12, 48, 63]) {
      const { shards } = done(create(done(create(emptyCatalog, zones)), zones, { shards: count }));
      const own = shards.slice(1).map(({ wanted }) => wanted);
      const leaders = own.flatMap((wanted) => wanted.slice(0, 1));
      assert.ok(spread(own.flat(), zones) <= 1, `${zones}, ${count}: ${own.join(" ")}`);
      assert.ok(spread(leaders, zones) <= 1, `${zones}, ${count}: ${own.join(" ")}`);
    }
  }
});

test("a keyspace with more shards than the nodes can hold is rejected as a whole", () => {
  assert.is(
    refusal(create(done(create(emptyCatalog, "abc")), "abc", { shards: 64 })),
    "the keyspace k2 needs 3 nodes for each of its 64 shards, but nodes 1, 2, 3 are at the limit of 64 replicas; add nodes, or use fewer shards or replicas",
  );
});

test("new zones move only the replicas outside of them", () => {
  const before = done(create(emptyCatalog, "abcabc"));
  const set = (catalog: Catalog, zones: readonly string[] | null) =>
    done(withSettings(catalog, clusterOf("abcabc"), { name: "k1", zones }));
  const limited = set(before, ["a", "b"]);
  assert.equal([before, limited, set(limited, null)].map(wantedIn), ["1,2,3", "1,2,4", "1,2,4"]);
});

test("a keyspace that lacks a node holds up neither its quota nor other keyspaces", () => {
  const short = withoutFormerMembers(done(create(emptyCatalog, "abc")), clusterOf("ab"));
  assert.is(wantedIn(short), "1,2");
  const raised = done(withSettings(short, clusterOf("ab"), { name: "k1", maxBytes: 2e6 }));
  assert.is(raised.keyspaces[0]?.maxBytes, 2e6);
  assert.is(wantedIn(done(create(short, "ab", { replicas: 1 }))), "1,2 2");
});

test("a drained replica stays in its zone, and the node keeps its zone while it is down", () => {
  const before = done(create(emptyCatalog, "abcabc"));
  const drained = done(withDrain(before, clusterOf("abCabc"), { id: nodeId(3), isDrained: true }));
  assert.is(wantedIn(drained), "1,2,6");
  assert.equal(drained.nodes, [{ id: 3, zone: "c", isDrained: true }]);
});

test("a keyspace that is created again in the same second begins above the deleted one", () => {
  const first = done(create(emptyCatalog, "abc"));
  const { shards } = done(create(done(withDeletion(first, clusterOf("abc"), "k1")), "abc"));
  const [before = 0, after = 0] = shards.map(({ start }) => start.index);
  assert.ok(after >= before + 2 ** 16);
});

test("a running node is not replaced while a move makes it the only replica", () => {
  const moving = done(create(emptyCatalog, "abc", { replicas: 1 }));
  const obstacleIn = (zones: string) => replacementObstacle(moving, clusterOf(zones), nodeId(1));
  assert.is(wantedIn(moving), "1");
  assert.match(obstacleIn("abc")?.detail ?? "none", /too few replicas of keyspace k1/);
  assert.is(obstacleIn("Abc"), null, "the successor of a lost node lets the move go on");
});

test.run();
