/** Placement on seeded clusters of up to 64 nodes. Small clusters are compared with a search of all placements. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import {
  replicasOnNodeMax,
  withNodeReplaced,
  withReplicasBalanced,
  withReplicasPlaced,
  type PlacementNode,
} from "../../../../../server/domains/keyspaces/placement/placement.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import {
  emptyCatalog,
  newShard,
  type Catalog,
  type Keyspace,
  type Shard,
} from "../../../../../server/state/catalog/catalog.ts";

const clusterId = "c";
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);
const between = (random: SeededRandom, min: number, max: number): number =>
  min + random.below(max - min + 1);

type Nodes = readonly PlacementNode[];

const nodesOf = (count: number, more: (id: number) => Partial<PlacementNode> = () => ({})): Nodes =>
  upTo(count).map((id) => ({
    ...{ id: nodeId(id), zone: null, host: `h${id}`, isUp: true, isDrained: false },
    ...more(id),
  }));

function created(catalog: Catalog, nodes: Nodes, more: Partial<Keyspace> = {}, shardCount = 1) {
  const id = catalog.head.nextGroup;
  const settings = { replicas: 3, maxBytes: null, zones: null, createdMs: 0, isDeleted: false };
  const common = { keyspace: id, clusterId, wanted: [], wallMs: 0, features: [] };
  const shards = upTo(shardCount).map((n) => newShard({ ...common, group: id + n - 1, number: n }));
  const next = {
    ...{ ...catalog, head: { ...catalog.head, nextGroup: id + shardCount } },
    keyspaces: [...catalog.keyspaces, { id, name: `k${id}`, ...settings, ...more }],
    shards: [...catalog.shards, ...shards],
  };
  return withReplicasPlaced(next, { clusterId, nodes }, ({ keyspace }) => keyspace === id);
}

const withKeyspaces = (count: number, nodes: Nodes, more: Partial<Keyspace> = {}): Catalog =>
  upTo(count).reduce((catalog) => created(catalog, nodes, more).catalog, emptyCatalog);

const balanced = (catalog: Catalog, nodes: Nodes): Catalog =>
  withReplicasBalanced(catalog, { clusterId, nodes }).catalog;
const placed = (catalog: Catalog, nodes: Nodes) =>
  withReplicasPlaced(catalog, { clusterId, nodes }, () => true);

type Wanted = readonly Pick<Shard, "wanted">[];

const countsOn = (shards: Wanted, nodes: Nodes): number[] =>
  nodes.map(({ id }) => shards.filter(({ wanted }) => wanted.includes(id)).length);
const leadersOn = (shards: Wanted, nodes: Nodes): number[] =>
  nodes.map(({ id }) => shards.filter(({ wanted }) => wanted[0] === id).length);
const rangeOf = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts);
const squares = (counts: readonly number[]): number => counts.reduce((sum, n) => sum + n * n, 0);

const copiesBetween = (before: Wanted, after: Wanted): number =>
  after.flatMap(({ wanted }, at) => wanted.filter((id) => !before[at]?.wanted.includes(id))).length;

const placesOf = ({ wanted }: Wanted[number], nodes: Nodes, kind: "zone" | "host") =>
  wanted.map((id) => nodes[id - 1]?.[kind]);

test("new keyspaces spread over zones, then hosts, and take turns to lead", () => {
  const nodes = nodesOf(9, (id) => ({ zone: "abc"[id % 3] ?? null }));
  const { shards } = withKeyspaces(9, nodes);
  for (const shard of shards) assert.is(new Set(placesOf(shard, nodes, "zone")).size, 3);
  assert.equal(new Set(countsOn(shards, nodes)), new Set([3]));
  assert.equal(new Set(leadersOn(shards, nodes)), new Set([1]));
  const onHosts = nodesOf(9, (id) => ({ host: `h${Math.ceil(id / 3)}` }));
  for (const shard of withKeyspaces(5, onHosts).shards)
    assert.is(new Set(placesOf(shard, onHosts, "host")).size, 3);
});

test("no machine of three gets a majority by a creation, a rebalance or a drain", () => {
  for (const zones of ["aaaaaaaaa", "aaabbbccc", "aaaaaabbb", "abcabcabc"]) {
    for (const replicas of [3, 5]) {
      const nodes = nodesOf(9, (id) => ({
        zone: zones[id - 1] ?? null,
        host: `h${Math.ceil(id / 3)}`,
      }));
      const on = (some: Nodes) => created(emptyCatalog, some, { replicas }, 9).catalog;
      const drained = nodes.map((node) => ({ ...node, isDrained: node.id === 1 }));
      const catalogs = [on(nodes), balanced(on(nodes.slice(0, 5)), nodes)];
      // If zones cut across machines, a drained replica stays in its zone.
      if (zones !== "abcabcabc") catalogs.push(placed(on(nodes), drained).catalog);
      for (const shard of catalogs.flatMap(({ shards }) => shards)) {
        const hosts = placesOf(shard, nodes, "host");
        const most = Math.max(...hosts.map((host) => hosts.filter((each) => each === host).length));
        assert.ok(2 * most < replicas, `${zones}: ${shard.wanted.join()}`);
      }
    }
  }
});

test("a new shard avoids nodes that are down, drained, full or in other zones", () => {
  const nodes = nodesOf(6, (id) => ({
    isUp: id > 1,
    isDrained: id === 2,
    zone: id > 3 ? "b" : "a",
  }));
  const wantedOf = (more: Partial<Keyspace>) => {
    const { catalog, lacking } = created(emptyCatalog, nodes, more);
    return [catalog.shards[0]?.wanted.toSorted((a, b) => a - b), lacking.length];
  };
  assert.equal(wantedOf({ replicas: 5 }), [[3, 4, 5, 6], 1]);
  assert.equal(wantedOf({ zones: ["b"] }), [[4, 5, 6], 0]);
  const full = withKeyspaces(replicasOnNodeMax, nodesOf(3));
  assert.is(created(full, nodesOf(3), { replicas: 1 }).lacking.length, 1);
  assert.equal(created(full, nodesOf(4), { replicas: 1 }).catalog.shards.at(-1)?.wanted, [4]);
});

test("a node that is down keeps its replicas, unless the keyspace needs fewer", () => {
  const before = withKeyspaces(4, nodesOf(3));
  const nodes = nodesOf(6, (id) => ({ isUp: id !== 1 }));
  assert.is(placed(before, nodes).catalog, before);
  assert.is(copiesBetween(before.shards, balanced(before, nodes).shards), 0);
  const keyspaces = before.keyspaces.map((each) => ({ ...each, replicas: 1 }));
  const { shards } = placed({ ...before, keyspaces }, nodes).catalog;
  assert.equal(countsOn(shards, nodes), [0, 2, 2, 0, 0, 0]);
});

test("shards of another cluster and deleted shards are left alone", () => {
  const before = withKeyspaces(6, nodesOf(3));
  const shards = before.shards.map((shard, at) =>
    at % 2 === 0 ? { ...shard, clusterId: "other" } : { ...shard, isDeleted: true, wanted: [] },
  );
  assert.is(balanced({ ...before, shards }, nodesOf(9)).shards, shards);
});

test("growth without zones copies no more replicas than evenness needs", () => {
  for (const seed of upTo(60)) {
    const random = new SeededRandom(seed);
    const first = between(random, 5, 20);
    const nodes = nodesOf(between(random, first, 64));
    const replicas = 2 * between(random, 0, 2) + 1;
    const before = withKeyspaces(between(random, 1, 60), nodes.slice(0, first), { replicas });
    const after = balanced(before, nodes);
    const fullestFirst = (catalog: Catalog) =>
      countsOn(catalog.shards, nodes).sort((a, b) => b - a);
    const goal = fullestFirst(after);
    const surplus = fullestFirst(before).map((count, at) => Math.max(0, count - (goal[at] ?? 0)));
    const needed = surplus.reduce((sum, count) => sum + count);
    assert.ok(rangeOf(goal) <= 1, `seed ${seed}: replicas`);
    assert.ok(rangeOf(leadersOn(after.shards, nodes)) <= 1, `seed ${seed}: leaders`);
    assert.is(copiesBetween(before.shards, after.shards), needed, `seed ${seed}: copies`);
  }
});

test("a drain moves only the replicas of that node, each to the emptiest node that lacks it", () => {
  for (const seed of upTo(40)) {
    const random = new SeededRandom(seed);
    const count = between(random, 4, 30);
    const before = withKeyspaces(between(random, 1, 40), nodesOf(count));
    const nodes = nodesOf(count, (id) => ({ isDrained: id === 1 }));
    const { shards } = placed(before, nodes).catalog;
    const counts = countsOn(shards, nodes);
    const countOn = (id: number): number => counts[id - 1] ?? 0;
    assert.is(countOn(1), 0);
    assert.is(copiesBetween(before.shards, shards), countsOn(before.shards, nodes)[0]);
    for (const [at, { wanted }] of shards.entries()) {
      const added = wanted.find((id) => !before.shards[at]?.wanted.includes(id));
      const others = nodes.slice(1).filter(({ id }) => !wanted.includes(id));
      const isBest = others.every(({ id }) => countOn(id) + 1 >= countOn(added ?? 1));
      assert.ok(isBest, `seed ${seed}: ${counts.join()}`);
    }
  }
});

test("any cluster is spread as far as it can be, and a second rebalance plans nothing", () => {
  for (const seed of upTo(120)) {
    const random = new SeededRandom(seed);
    const zoneCount = between(random, 1, 5);
    const nodes = nodesOf(between(random, 5, seed % 4 === 0 ? 64 : 16), () => {
      const zone = `z${between(random, 1, zoneCount)}`;
      return { zone, host: `${zone}/${between(random, 1, 4)}` };
    });
    const first = nodes.slice(0, between(random, 5, nodes.length));
    const before = upTo(between(random, 1, 12)).reduce((catalog) => {
      const shardCount = seed % 3 === 0 ? between(random, 1, 5) : 1;
      return created(catalog, first, { replicas: 2 * between(random, 0, 2) + 1 }, shardCount)
        .catalog;
    }, emptyCatalog);
    const after = balanced(before, nodes);
    for (const [at, shard] of after.shards.entries()) {
      const count = before.shards[at]?.wanted.length ?? 0;
      const zones = Math.min(count, new Set(nodes.map(({ zone }) => zone)).size);
      assert.is(new Set(shard.wanted).size, count, `seed ${seed}: replicas`);
      assert.is(new Set(placesOf(shard, nodes, "zone")).size, zones, `seed ${seed}: zones`);
    }
    assert.ok(balanced(after, nodes) === after, `seed ${seed}: stable`);
  }
});

test("a keyspace leaves the zones that it may no longer use, and a rebalance keeps it out", () => {
  for (const seed of upTo(30)) {
    const random = new SeededRandom(seed);
    const nodes = nodesOf(between(random, 9, 30), (id) => ({ zone: "abc"[id % 3] ?? null }));
    const before = withKeyspaces(between(random, 1, 20), nodes);
    const allowed = before.keyspaces.map(() => random.pick([["a"], ["b", "c"], ["a", "b", "c"]]));
    const keyspaces = before.keyspaces.map((each, at) => ({ ...each, zones: allowed[at] ?? null }));
    const limited = placed({ ...before, keyspaces }, nodes).catalog;
    for (const { shards } of [limited, balanced(limited, nodes)]) {
      const used = shards.map((shard) =>
        [...new Set(placesOf(shard, nodes, "zone"))].map(String).sort(),
      );
      assert.equal(used, allowed, `seed ${seed}`);
    }
  }
});

test("the shards of one keyspace are even among themselves", () => {
  const before = upTo(3).reduce((each) => created(each, nodesOf(3), {}, 6).catalog, emptyCatalog);
  const nodes = nodesOf(9, (id) => ({ zone: "abc"[id % 3] ?? null }));
  const { keyspaces, shards } = balanced(before, nodes);
  for (const own of [
    shards,
    ...keyspaces.map(({ id }) => shards.filter((s) => s.keyspace === id)),
  ]) {
    assert.is(rangeOf(countsOn(own, nodes)), 0);
    assert.ok(rangeOf(leadersOn(own, nodes)) <= 1);
  }
});

test("no placement of a small cluster with zones is more even, or as even with fewer copies", () => {
  for (const seed of upTo(25)) {
    const random = new SeededRandom(seed);
    const nodes = nodesOf(between(random, 4, 6), () => ({ zone: `z${between(random, 1, 3)}` }));
    const before = withKeyspaces(3, nodes.slice(0, between(random, 3, 4)));
    const ids = nodes.map(({ id }) => id);
    const triples = ids
      .flatMap((a) => ids.flatMap((b) => ids.map((c) => [a, b, c] as const)))
      .filter(([a, b, c]) => a < b && b < c)
      .map((wanted) => ({ wanted }));
    const zonesOf = (shard: Wanted[number]) => new Set(placesOf(shard, nodes, "zone")).size;
    const spread = triples.filter((each) => zonesOf(each) === Math.max(...triples.map(zonesOf)));
    const all = spread.flatMap((a) => spread.flatMap((b) => spread.map((c) => [a, b, c])));
    const costOf = (shards: Wanted) =>
      100 * squares(countsOn(shards, nodes)) + copiesBetween(before.shards, shards);
    const extra = costOf(balanced(before, nodes).shards) - Math.min(...all.map(costOf));
    assert.is(extra, 0, `seed ${seed}`);
  }
});

test("a node whose disk is low gets no replica, and keeps those that it has", () => {
  const nodes = nodesOf(4, (id) => ({ spareBytes: id === 4 ? 0 : 1 }));
  assert.equal(countsOn(withKeyspaces(3, nodes, { replicas: 1 }).shards, nodes), [1, 1, 1, 0]);
  const spread = withKeyspaces(4, nodesOf(4), { replicas: 1 });
  assert.is(placed(spread, nodes).catalog, spread);
  assert.is(balanced(withKeyspaces(8, nodesOf(3)), nodes).shards.some(isOn(4)), false);
});

const isOn = (id: number) => (shard: Shard) => shard.wanted.includes(nodeId(id));

test("a disk must hold all replicas that are still to arrive there, twice", () => {
  const before = withKeyspaces(3, nodesOf(3));
  const shardBytes = new Map(before.shards.map(({ group }) => [group, 100]));
  const nodes = nodesOf(4, (id) => ({ isUp: id !== 1, spareBytes: 450 }));
  const lost = { id: nodeId(1), selects: () => true };
  const after = withNodeReplaced(before, { clusterId, nodes, shardBytes }, lost);
  assert.equal(countsOn(after.shards, nodes), [1, 3, 3, 2]);
  const allUp = nodes.map((node) => ({ ...node, isUp: true, spareBytes: 250 }));
  const even = withReplicasBalanced(before, { clusterId, nodes: allUp, shardBytes }).catalog;
  assert.is(even.shards.filter(isOn(4)).length, 1);
});

test("a replica stays on a drained node until another node can take it", () => {
  const before = withKeyspaces(1, nodesOf(3));
  const drained = (count: number) => nodesOf(count, (id) => ({ isDrained: id > 1 && id < 4 }));
  const idsIn = ({ shards }: Catalog) => shards[0]?.wanted.toSorted((a, b) => a - b);
  const { catalog, lacking } = withReplicasBalanced(before, { clusterId, nodes: drained(3) });
  assert.equal([idsIn(catalog), lacking.length], [[1, 2, 3], 1]);
  assert.equal(idsIn(balanced(before, drained(4))), [1, 2, 4]);
  assert.equal(idsIn(balanced(before, drained(5))), [1, 4, 5]);
  // Node 3 has been removed.
  assert.equal(idsIn(placed(before, drained(2)).catalog), [1, 2]);
});

test.run();
