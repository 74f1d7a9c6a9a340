/**
 * The database must never be ahead of the log on disk. Random power losses hardly ever test that, so these are aimed:
 *
 *   1. The syncs of the leader's log hang. It still acknowledges writes, because both followers have synced them.
 *   2. A request needs a flush of these writes to the database.
 *   3. All nodes lose power. All files of the leader have reached its disk, except for the log.
 *
 * A compaction meets the guard in `applier.ts`. A backup and a stop meet the guard in `log-sync.ts`.
 */

import { readdirSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { hangingSyncs, Tracing, whyNoInjection } from "../e2e/injection.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { losePower } from "./volume-faults.ts";
import { whyNoVolumes } from "./volume.ts";
import { World } from "./world.ts";

/** A cycle misses its aim if the leader is replaced before the writes, or if the system writes the log back by itself. */
const cyclesMax = 8;

/** Settles when the node has responded or ended. */
type FlushRequest = (leader: ClusterNode) => Promise<unknown>;

const flushRequests: Readonly<Record<string, FlushRequest>> = {
  "a backup": (leader) => leader.ask("GET", "/v1/backup"),
  "a compaction": (leader) => leader.ask("POST", "/v1/compact"),
  "a stop": ({ process }) => {
    process.signal("SIGTERM");
    return process.ended;
  },
};

function filesOf(node: ClusterNode, folder: string, pattern: RegExp): string[] {
  const directory = realpathSync(join(node.directory, "group-0", folder));
  const names = readdirSync(directory).filter((name) => pattern.test(name));
  return names.map((name) => join(directory, name));
}

const haveAny = (paths: readonly string[], keys: readonly string[]): boolean =>
  paths.some((path) => keys.some((key) => readFileSync(path).includes(key)));

/** Puts five keys, each with its name as the value. Returns the acknowledged keys. */
async function putKeys(leader: ClusterNode, cycle: number): Promise<string[]> {
  const keys = Array.from({ length: 5 }, (_, at) => `unsynced-${cycle}-${at}`);
  const responses = await Promise.all(
    keys.map((key) => leader.put(key, key, { timeoutMs: 9_000 }).catch(() => null)),
  );
  return keys.filter((_, at) => responses[at]?.status === 201);
}

async function assertIntact(world: World, keys: readonly string[]): Promise<void> {
  await world.whole();
  for (const node of world.cluster.nodes) {
    await until("the result of the start", formationMs, () =>
      /applied \d/.test(node.process.stderr),
    );
    assert.match(node.process.stderr, "files are valid");
    assert.not.match(node.process.stderr, "damage is being repaired");
    for (const key of keys) {
      const { text } = await until(`a read on node ${node.id}`, formationMs, async () => {
        const response = await node.get(key);
        return response.status < 429 && response;
      });
      assert.is(text, key);
    }
  }
  await world.cluster.assertSameState();
}

/** Returns whether the leader's log has lost acknowledged writes. The checks must hold either way. */
async function runCycle(world: World, request: FlushRequest, cycle: number): Promise<boolean> {
  const leader = await world.whole();
  const segments = filesOf(leader, "log", /\.log$/);
  const filter = [...segments.flatMap((path) => ["-P", path]), ...hangingSyncs];
  const tracing = await Tracing.attach(world.scope, leader, filter);
  const keys = await putKeys(leader, cycle);

  let hasSettled = false;
  const settle = (): boolean => (hasSettled = true);
  if (keys.length > 0) {
    request(leader).then(settle, settle);
    await until("the flush waits for the log, or has run", formationMs, () => {
      const hasSecondSync = tracing.text.split("fdatasync(").length > 2;
      // Keys in the write-ahead log would not prove that the flush has committed.
      return hasSettled || hasSecondSync || haveAny(filesOf(leader, "", /^state\.sqlite$/), keys);
    });
  }

  // The node gets its signal first, so that the end of the tracer lets no sync run.
  await Promise.all([leader.kill(), tracing.kill()]);
  world.volumeOf(leader).syncAllExcept(segments);
  await losePower(world, world.cluster.nodes);
  const hasHit = keys.length > 0 && !haveAny(segments, keys);
  await assertIntact(world, keys);
  return hasHit;
}

for (const [name, request] of Object.entries(flushRequests)) {
  scopedTest(`${name} during a hung sync leaves valid files after a power loss`, async (scope) => {
    const why = whyNoVolumes() ?? whyNoInjection();
    if (why !== null) return skipped(why);
    const world = await World.start(scope, { fakesClocks: false });
    // With a second replica, a node syncs in the background however fast its disk is.
    await createKeyspaceAt(await world.whole(), { name: "second" });
    for (let cycle = 0; cycle < cyclesMax; cycle++)
      if (await runCycle(world, request, cycle)) return;
    assert.unreachable("no power loss has taken acknowledged writes from the leader's log");
  });
}

test.run();
