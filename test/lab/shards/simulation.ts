/**
 * Runs the real client library on a sharded keyspace, over simulated connections to the real HTTP servers.
 *
 *   1. In some runs, the clients first use a keyspace with the same name and other shards. It is deleted, so their maps are stale.
 *   2. Programs call (`callers.ts`) and watch (`watcher.ts`), while shards move and faults strike. The faults are those of
 *      the simulator of keyspaces, and broken connections. Most of them meet the answer to a write on its way.
 *   3. The faults end. Every move must end, every client must read all keys, and every watcher must catch up.
 *   4. The history of each key must be linearizable.
 *
 * The keyspace has two to four shards, and a quarter of the runs have stale maps. Further checks:
 *
 *   - A merged list counts as a read of every key in its range, so it may leave out none.
 *   - No write is executed twice, and no key is stored on a wrong shard.
 *   - A watch of all shards yields each change after its listing once, in the order of its shard, or ends with `compacted`.
 */

// Has to be the first import.
import { afterPromises, simulateRuntime } from "../client/surroundings.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim, type Coverage, type Trace } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import { GroupFaults } from "../../sim/groups/group-faults.ts";
import { drawNodes } from "../../sim/groups/group-operator.ts";
import { drawGroupOptions, type GroupRunOptions } from "../../sim/groups/group-options.ts";
import { ShardCallers } from "./callers.ts";
import { ShardWatcher } from "./watcher.ts";
import { ShardWorld } from "./world.ts";

export interface ShardRun {
  readonly seed: number;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  readonly trace: Trace;
  /** Null if every check has held. */
  readonly failure: Error | null;
}

const faultsMs = 4_000;
/** Time for calls, moves and watchers after the last fault. */
const endingMs = 60_000;

export async function simulateShards(seed: number): Promise<ShardRun> {
  const random = new SeededRandom(seed);
  const drawn = drawGroupOptions(random);
  // With few bytes, a list has several pages, and a shard is asked again when its share has ended.
  const limits = { ...drawn.limits, listBytesMax: random.pick([50, drawn.limits.listBytesMax]) };
  const options = { ...drawn, limits };
  const shards = random.pick([2, 3, 4]);
  const earlier = random.float() < 0.25 ? { shards: random.pick([1, 2, 5]) } : null;
  const first = earlier?.shards === 2 ? { ...earlier, shardDepth: 1 } : (earlier ?? { shards });
  // The faults lose directories only of the keyspace with this name.
  const keyspace = { ...first, name: "sturdy" };
  const world = new ShardWorld(random, { ...options, hasHistory: true, kinds: [], keyspace });
  const { connections, coverage, time, trace } = world;
  const restore = simulateRuntime(connections, { coverage, fail: (error) => world.fail(error) });
  const story = async (): Promise<void> => {
    await world.within(endingMs, () => (world.isReady ? null : "the keyspace is not ready"));
    for (let left = 3; left > 0; left--) world.connect();
    if (earlier !== null) await replaceKeyspace(world, shards);
    await callAndWatch(world, { ...options, losesShard: seed % 4 === 0 });
  };
  const failure = await play(world, story).catch((error: unknown) => error as Error);
  for (const client of world.clients) client.close();
  world.close();
  await restore();
  return { seed, simulatedMs: time.nowMs, coverage, trace, failure };
}

async function play(world: ShardWorld, story: () => Promise<void>): Promise<null> {
  const run = { isOver: false };
  world.start();
  story().then(
    () => (run.isOver = true),
    (error: unknown) => world.fail(error),
  );
  while (!run.isOver) {
    world.step(Infinity);
    await afterPromises();
  }
  return null;
}

async function replaceKeyspace(world: ShardWorld, shards: number): Promise<void> {
  for (const kv of world.clients) await kv.put("row/0/a", "of the earlier keyspace");
  await world.waits.sleep(100);
  const { keyspaces } = must(world.machines[0]?.process, "the node runs");
  const answer = await keyspaces.remove(world.name);
  claim(answer.ok && answer.state === "deleted", () => JSON.stringify(answer));
  await world.create({ shards });
  world.isReplaced = true;
  world.coverage.add("a keyspace is replaced by one with other shards");
}

async function callAndWatch(
  world: ShardWorld,
  options: GroupRunOptions & { readonly losesShard: boolean },
): Promise<void> {
  const { clients, random, time, waits } = world;
  const fail = (error: unknown): void => world.fail(error);
  const callers = new ShardCallers(world);
  await callers.begin(world.connect());
  if (options.losesShard) await loseAShard(world, callers);
  const watchers = [0, 1].map(
    () => new ShardWatcher(world, random.stream("watchers").pick(clients)),
  );
  for (const watcher of watchers) watcher.run().catch(fail);
  const repeat = (name: string, meanMs: number, run: () => void): void =>
    void time.after(2 * meanMs * random.stream(`times of ${name}`).float(), () => {
      if (world.isCalm) return;
      run();
      repeat(name, meanMs, run);
    });
  const moves: Promise<void>[] = [];
  const faults = new GroupFaults(world);
  const strike = (): void =>
    void (
      world.isCalm ||
      (random.stream("faults").float() < 0.3 ? resetConnections(world) : faults.strike())
    );
  repeat("calls", Math.min(100, options.thinkMs / 2), () =>
    callers.callSome(random.stream("clients").pick(clients)),
  );
  repeat("faults", options.faultEveryMs / 2, () =>
    random.stream("faults").float() < 0.7 ? world.duringNextWrite(strike) : strike(),
  );
  repeat(
    "plans",
    Math.max(1_000, options.planEveryMs),
    () => void moves.push(moveAShard(world).catch(fail)),
  );
  await waits.sleep(faultsMs);

  world.isCalm = true;
  // A fault may wait for a sync or for a disk operation.
  const healing = setInterval(() => {
    world.healAll();
    for (const machine of world.machines) machine.start();
  }, 200);
  await Promise.all(moves);
  await world.within(endingMs, () => (callers.running === 0 ? null : "a call has not returned"));
  await world.within(endingMs, () => watchers.find(({ owed }) => owed !== null)?.owed ?? null);
  await Promise.all(clients.map((kv) => callers.readAll(kv)));
  clearInterval(healing);
  callers.check();
}

/** The last shard has no majority for longer than a request waits. If possible, the first shard keeps its majority. */
async function loseAShard(world: ShardWorld, callers: ShardCallers): Promise<void> {
  const { clients, machines, network, random, shards, waits } = world;
  const callFor = async (ms: number, everyMs: number): Promise<void> => {
    for (let left = ms; left > 0; left -= everyMs) {
      callers.callSome(random.stream("clients").pick(clients));
      await waits.sleep(everyMs);
    }
  };
  await callFor(200, 20);
  const isOfFirst = (id: NodeId): number => Number(shards[0]?.wanted.includes(id));
  const { wanted } = must(shards.at(-1), "a keyspace has a shard");
  const isolated = wanted.toSorted((a, b) => isOfFirst(a) - isOfFirst(b)).slice(0, 2);
  world.note(`fault: the nodes ${isolated.join()} are isolated`);
  network.partition([machines.map(({ id }) => id).filter((id) => !isolated.includes(id))]);
  await callFor(4_000, 200);
  await waits.sleep(world.options.limits.requestDeadlineMs);
  network.heal();
}

function resetConnections(world: ShardWorld): void {
  world.note("fault: the connections of the clients break");
  world.coverage.add("fault: the connections of the clients break");
  for (const connection of world.connections.open) connection.reset();
}

async function moveAShard(world: ShardWorld): Promise<void> {
  const [{ group, number }, wanted] = [
    world.random.stream("operator").pick(world.shards),
    drawNodes(world, 3),
  ];
  world.note(`shard ${number} is to move to ${wanted.join()}`);
  await world.move(group, wanted);
  world.coverage.add("a shard has moved");
}

export function describeShardRun({ seed, failure, trace }: ShardRun, eventCount: number): string {
  const head = failure === null ? `seed ${seed} holds` : `seed ${seed} fails: ${failure.stack}`;
  const replay = `trace hash ${trace.hash}; replay: npm run sim -- shards --seed ${seed}`;
  return [head, ...trace.lastEvents.slice(-eventCount), replay].join("\n");
}
