/**
 * `npm run soak -- counter [--drains N] [--seed N]`: `examples/partitioned-counter.ts` on six processes. Each drain of a node
 * and each rebalance after it meets a kill, and in the end all nodes are killed at once. Calls come over HTTP, with and without
 * an idempotency key, and from clients. It fails if an answered call is lost or counted twice.
 */

import { randomInt, randomUUID } from "node:crypto";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect, KvError } from "../../client/client.ts";
import { counter } from "../../examples/partitioned-counter.ts";
import type { PlannedMove } from "../../server/store/keyspaces.ts";
import { Random } from "../raft/random.ts";
import { nodeOrigins } from "../e2e/client-scene.ts";
import { Cluster, formationMs } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
import { NoAnswer } from "../e2e/http.ts";
import { assertReplicasAgree, movesEnded, shardStatusAt } from "../e2e/keyspaces.ts";
import { kvOutput } from "../e2e/members-scene.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { drains, seed } = numbers({ drains: 6, seed: randomInt(1, 2 ** 30) });
const keyspace = "counters";
const countersOfWay = 8;
const callersOfWay = 6;
const pauseMs = 40;
const recoveryMs = 30_000;

/** The value that a call has returned, or the outcome of its failure. */
type Added = number | "not_applied" | "unknown";

/** The calls of `add` on one counter. */
class Tally {
  readonly results: number[] = [];
  unknown = 0;
  #highest = 0;

  async add(call: () => Promise<Added>): Promise<void> {
    const before = this.#highest;
    const added = await call();
    if (added === "unknown") this.unknown++;
    if (typeof added !== "number") return;
    assert.ok(added > before, `a call has returned ${added} after another one returned ${before}`);
    this.results.push(added);
    this.#highest = Math.max(this.#highest, added);
  }

  assertExplains(id: string, value: number): void {
    const { length } = this.results;
    const said = `${id} is ${value} after ${length} answered calls and ${this.unknown} unknown ones`;
    assert.ok(length > 0, said);
    assert.is(new Set(this.results).size, length, `two calls of ${id} have returned one value`);
    assert.ok(value >= this.#highest, `a call is lost: ${said}`);
    assert.ok(value <= length + this.unknown, `a call has counted twice: ${said}`);
  }
}

await run(async (scope) => {
  const startMs = performance.now();
  const random = new Random(seed);
  const cluster = await Cluster.prepare(scope, { size: 6, founders: 3 });
  const program = ["node_modules/.bin/bun", "examples/partitioned-counter.ts"];
  for (const node of cluster.nodes) node.program = program.map((path) => join(root, path));
  cluster.startAll();
  for (const node of cluster.nodes.slice(3)) await cluster.join(node);
  await cluster.whole();
  await kvOutput(scope, cluster.nodes, "keyspace", "create", keyspace, "--shards", "6");
  // Each client runs the methods itself, so they compete for the objects.
  const clients = [1, 2, 3].map(() => connect(nodeOrigins(cluster.nodes), { keyspace }));
  scope.onEnd(() => clients.forEach((kv) => void kv.close()));

  async function post(id: string, headers: Record<string, string> = {}): Promise<Added> {
    const path = `/keyspaces/${keyspace}/v1/objects/counter/${id}/add`;
    try {
      const answer = await random.pick(cluster.nodes).ask("POST", path, { headers });
      if (answer.status === 200) return Number(answer.text);
      assert.ok([429, 503, 504].includes(answer.status), answer.text);
      return answer.json()["outcome"] === "not_applied" ? "not_applied" : "unknown";
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
      return error.neverSent ? "not_applied" : "unknown";
    }
  }

  /** Each way has its own counters, so that the unknown calls of one cannot hide a fault of another. */
  const ways: Readonly<Record<string, (id: string) => Promise<Added>>> = {
    once: (id) => post(id),
    repeated(id) {
      const headers = { "Idempotency-Key": randomUUID() };
      return until("the call is answered", recoveryMs, async () => {
        const added = await post(id, headers);
        // A tenth of the answers count as lost.
        return typeof added === "number" && random.float() > 0.1 && added;
      });
    },
    library: (id) =>
      random
        .pick(clients)
        .object(counter, id)
        .add()
        .catch((error: unknown) => {
          if (!KvError.is(error)) throw error;
          return error.outcome === "unknown" ? "unknown" : "not_applied";
        }),
  };

  const load = new AbortController();
  scope.onEnd(() => load.abort());
  const errors: unknown[] = [];
  const counters = Object.entries(ways).flatMap(([way, add]) =>
    Array.from({ length: countersOfWay }, (_, at) => {
      return { way, add, id: `${way}-${at}`, tally: new Tally() };
    }),
  );
  async function keepCalling(way: string): Promise<void> {
    const own = counters.filter((each) => each.way === way);
    while (!load.signal.aborted) {
      const { add, id, tally } = random.pick(own);
      await tally
        .add(() => add(id))
        .catch((error: unknown) => errors.push(`${id}: ${String(error)}`));
      await pauseFor(pauseMs);
    }
  }
  const callers = Object.keys(ways).flatMap((way) =>
    Array.from({ length: callersOfWay }, () => keepCalling(way)),
  );

  async function allCount(): Promise<void> {
    const before = counters.map(({ tally }) => tally.results.length);
    await until("every counter has answered again", recoveryMs, () => {
      const hasGrown = counters.every(({ tally }, at) => tally.results.length > (before[at] ?? 0));
      return hasGrown || errors.length > 0;
    });
    assert.equal(errors, []);
  }

  const order = (method: string, path: string) =>
    until(`${method} ${path}`, recoveryMs, async () => {
      const answer = await cluster.node(1).ask(method, path);
      assert.is(answer.status, 200, answer.text);
      return (answer.json()["moves"] ?? []) as PlannedMove[];
    });

  const faults = { kills: 0, duringMoves: 0, moves: 0 };
  /** The victims are in turn the leader of a moving shard, the node that gets its replica, and the one that loses it. */
  async function killDuring(moves: readonly PlannedMove[]): Promise<void> {
    const { shard, from, to } = random.pick(moves.filter((move) => move.to.length > 0));
    const leader = await until(
      "the shard has a leader",
      recoveryMs,
      async () => (await shardStatusAt(cluster.node(1), keyspace, shard)).leaderId,
    );
    const victim = cluster.node([leader, to[0], from[0]][faults.kills++ % 3] ?? 1);
    await pauseFor(random.below(200));
    if ((await order("GET", "/v1/moves")).length > 0) faults.duringMoves++;
    await victim.kill();
    const killedMs = performance.now();
    await allCount();
    console.log(
      `${secondsSince(startMs)}: node ${victim.id} is killed; all counters have answered after ${secondsSince(killedMs)}`,
    );
    victim.start();
    await until(`node ${victim.id} is ready`, formationMs, () => victim.isReady());
    await movesEnded(cluster);
    faults.moves += moves.length;
  }

  await allCount();
  for (let drain = 0; drain < drains; drain++) {
    const { id } = random.pick(cluster.nodes);
    await killDuring(await order("PUT", `/v1/members/${id}/drain`));
    await order("DELETE", `/v1/members/${id}/drain`);
    await killDuring(await order("POST", "/v1/rebalance"));
  }
  await cluster.killAll();
  cluster.startAll();
  await allCount();
  load.abort();
  await Promise.all(callers);

  assert.equal(errors, []);
  await assertReplicasAgree(cluster);
  for (const { id, tally } of counters)
    tally.assertExplains(id, await random.pick(clients).object(counter, id).get());
  assert.ok(2 * faults.duringMoves >= faults.kills, "most kills have met a move");
  const answered = counters.reduce((sum, { tally }) => sum + tally.results.length, 0);
  const unknown = counters.reduce((sum, { tally }) => sum + tally.unknown, 0);
  console.log(
    `seed ${seed}: ${answered} calls answered, ${unknown} unknown; none is lost or counted twice`,
  );
  console.log(`${faults.moves} moves; ${faults.duringMoves} of ${faults.kills} kills during them`);
});
