/**
 * kv and a real Redis get the same random calls with deadlines, and must give the same results.
 *
 * The calls first run on three simulated nodes. Redis then gets each call with its clock set to the simulated time of that
 * call. So both stores expire their keys themselves, and the test never waits. `KV_SEED` selects one seed.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, KvError } from "../../../client/client.ts";
import { type Lab, simulate } from "../../../lab/simulate.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { scopedTest } from "../../e2e/scope.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import {
  type CallArguments,
  drawArguments,
  inspection,
  type PairedCall,
  pairedCalls,
  slotMs,
} from "./calls.ts";
import { type Redis, rejected, startRedis, whyNoRedis } from "./server.ts";

const seeds = 4;
const slotsPerSeed = 500;
const lack = whyNoRedis();

interface RecordedCall {
  readonly atMs: number;
  readonly given: CallArguments;
  readonly call: PairedCall;
  readonly result: unknown;
}

/** Redis responds with null if a condition fails. */
function replyOfError(error: unknown): string | null {
  if (!KvError.is(error)) throw error;
  if (error.code === "condition_failed") return null;
  if (error.code === "conflict" || error.code === "bad_request") return rejected;
  throw error;
}

async function recordCalls(lab: Lab): Promise<RecordedCall[]> {
  const random = new SeededRandom(lab.seed);
  const recorded: RecordedCall[] = [];
  for (let slot = 0; slot < slotsPerSeed; slot++) {
    const atMs = (Math.floor(Date.now() / slotMs) + 1) * slotMs;
    await lab.sleep(atMs - Date.now());
    // Concurrent calls share a request. Their keys differ, so their order has no effect.
    const drawn = Array.from({ length: random.pick([1, 1, 4]) }, () => drawArguments(random, atMs));
    const byKey = new Map(drawn.map((given) => [given.key, given]));
    const [writer, reader] = [random.pick(lab.nodes).kv, random.pick(lab.nodes).kv];
    const run = async (kv: Client, given: CallArguments, call: PairedCall): Promise<void> => {
      const result = await call.inKv(kv).catch(replyOfError);
      recorded.push({ atMs, given, call, result });
    };
    await Promise.all(
      Array.from(byKey.values(), async (given) => {
        await run(writer, given, random.pick(pairedCalls(given)));
        await run(reader, given, inspection(given.key));
      }),
    );
    assert.ok(Date.now() - atMs < slotMs / 2, `calls took ${Date.now() - atMs} ms; raise slotMs`);
  }
  return recorded;
}

/** Returns the forms of the calls that were the first to name a key after its deadline. */
async function assertSameInRedis(
  redis: Redis,
  seed: number,
  recorded: readonly RecordedCall[],
): Promise<string[]> {
  await redis.send("FLUSHALL");
  const deadlines = new Map<string, number>();
  const afterExpiry: string[] = [];
  const stories = new Map<string, string[]>();
  for (const { atMs, given, call, result } of recorded) {
    const { key } = given;
    const line = `${atMs} ${call.form} ${JSON.stringify(given)} => ${JSON.stringify(result)}`;
    const story = [...(stories.get(key) ?? []).slice(-5), line];
    stories.set(key, story);
    redis.setClock(atMs);
    assert.equal(
      result,
      await call.inRedis(redis),
      `KV_SEED=${seed}: Redis differs in the last call:\n${story.join("\n")}`,
    );
    const deadline = deadlines.get(key) ?? -1;
    if (deadline > 0 && deadline < atMs) afterExpiry.push(call.form);
    deadlines.set(key, Number(await redis.send(`PEXPIRETIME ${key}`)));
  }
  return afterExpiry;
}

scopedTest("random calls with deadlines have the same results as in Redis", async (scope) => {
  if (lack !== null) return lacksProgram(lack);
  const runs = new Map<number, RecordedCall[]>();
  const record = async (lab: Lab): Promise<void> => {
    if (!runs.has(lab.seed)) runs.set(lab.seed, await recordCalls(lab));
  };
  await simulate({ seeds }, record);
  const redis = await startRedis(scope);
  const untried = new Set(
    pairedCalls(drawArguments(new SeededRandom(1), 0)).map(({ form }) => form),
  );
  for (const [seed, recorded] of runs) {
    for (const form of await assertSameInRedis(redis, seed, recorded)) untried.delete(form);
  }
  if (runs.size === seeds) assert.equal([...untried], [], "each form of call meets an expired key");
});

/** The key `k` has the value `007` before each call. */
const differences: readonly [
  call: (kv: Client) => Promise<unknown>,
  inKv: unknown,
  command: string,
  inRedis: unknown,
][] = [
  [(kv) => kv.touch("k", 0), rejected, "PEXPIRE k 0", 1],
  [(kv) => kv.touch("k", -1), rejected, "PEXPIRE k -1", 1],
  [(kv) => kv.touch("k", "4000d"), rejected, `EXPIRE k ${4000 * 86_400}`, 1],
  [(kv) => kv.put("k", "v", { expiresAt: 2e9 }), rejected, "SET k v PXAT 2000000000", "OK"],
  [(kv) => kv.put("k", "v", { expiresAt: 3e14 }), rejected, "SET k v PXAT 300000000000000", "OK"],
  [async (kv) => (await kv.incr("k")).value, 8, "INCR k", rejected],
];

scopedTest(
  "the results that the manual calls different from Redis are different",
  async (scope) => {
    if (lack !== null) return lacksProgram(lack);
    await simulate({ seeds: 1 }, async ({ kv }) => {
      for (const [call, expected] of differences) {
        await kv.put("k", "007");
        assert.is(await call(kv).catch(replyOfError), expected, String(call));
      }
    });
    const redis = await startRedis(scope);
    for (const [, , command, expected] of differences) {
      await redis.send("SET k 007");
      assert.is(await redis.send(command), expected, command);
    }
  },
);

test.run();
