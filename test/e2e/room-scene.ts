/** Nodes on small disks. A seed draws the sizes of disk, data and history, and the test holds the nodes to what they predict. */

import { randomBytes } from "node:crypto";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect, json } from "../../client/client.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { must } from "../../server/base/assert.ts";
import type { DiskFigures } from "../../server/store/disk-levels.ts";
import { skipped } from "../harness/skipped.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scopedTest, type Scope } from "./scope.ts";
import { SmallDisk, whyNoSmallDisks } from "./small-disk.ts";
import { until } from "./wait.ts";

const waitMs = 120_000;

export const figuresOf = async (node: ClusterNode): Promise<DiskFigures> =>
  JSON.parse((await node.ask("GET", "/v1/nodes")).text).nodes[node.id - 1].room;

async function roomScene(scope: Scope, size: number, diskBytes: number, history: string) {
  const cluster = await Cluster.prepare(scope, { size, flags: ["--history", history] });
  const { nodes } = cluster;
  const places = nodes.map((node) => ({ node, disk: new SmallDisk(scope, node, diskBytes) }));
  cluster.startAll();
  await cluster.whole();
  const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const client = connect(endpoints);
  scope.onEnd(() => client.close());
  const kv = async (...words: string[]) => {
    const command = [...commandLineOf("executable"), ...words, "--endpoints", endpoints.join()];
    const process = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
    const { code } = await process.endsWithin(waitMs);
    return { code, text: process.stdout + process.stderr };
  };
  /** The figures, once the nodes have no pending checkpoint and have measured their disks. */
  const settled = () =>
    Promise.all(
      places.map(({ node, disk }) =>
        until(`node ${node.id} has settled`, waitMs, async () => {
          const room = await figuresOf(node);
          return room.unsyncedBytes === 0 && room.freeBytes === disk.freeBytes && room;
        }),
      ),
    );
  const file = join(scope.temporaryDirectory(), "backup");
  return {
    ...{ places, client, kv, settled, file },
    split: (shards: number, ...flags: string[]) =>
      kv(
        ...`keyspace restore shop --from-keyspace default --shards ${shards} --file`.split(" "),
        file,
        ...flags,
      ),
    /** Writes `count` keys, `cycles` times. */
    write: async ({
      count,
      valueBytes,
      keyBytes = 0,
      cycles = 1,
    }: Record<"count" | "valueBytes", number> & { keyBytes?: number; cycles?: number }) => {
      const text = randomBytes(valueBytes / 2).toString("hex");
      const width = Math.min(100, Math.ceil(200_000 / valueBytes));
      const put = (at: number) =>
        client.put(`row/${at % count}/`.padEnd(keyBytes, "k"), JSON.stringify({ at, text }));
      for (let at = 0; at < cycles * count; at += width) {
        await Promise.all(Array.from({ length: width }, (_, nth) => put(at + nth)));
        // On a slow machine, pending checkpoints could fill the disk.
        for (const node of nodes)
          await until(
            "a checkpoint",
            waitMs,
            async () => (await figuresOf(node)).unsyncedBytes < diskBytes / 8,
          );
      }
    },
  };
}
type RoomScene = Awaited<ReturnType<typeof roomScene>>;

export function onSmallDisks(
  name: string,
  { size = 1, diskBytes = 128 << 20, history = "1d" },
  run: (scene: RoomScene) => Promise<void>,
): void {
  scopedTest(name, async (scope) => {
    const why = whyNoSmallDisks(scope);
    return why === null ? run(await roomScene(scope, size, diskBytes, history)) : skipped(why);
  });
}

/** The size where `pattern` has SIZE, rounded up. 0 if the text lacks it. */
function sizeIn(text: string, pattern: string): number {
  const [, digits, unit = ""] =
    new RegExp(pattern.replace("SIZE", "([\\d.]+) ([KM]?)B")).exec(text) ?? [];
  return digits === undefined ? 0 : (Number(digits) + 0.05) * 1_000 ** ["", "K", "M"].indexOf(unit);
}

function release(disk: SmallDisk, bytes: number): void {
  const { freeBytes } = disk;
  disk.empty();
  disk.fill(freeBytes + bytes);
}

/** Each promise is tried where it is hardest to keep: with the least space at which it is given. */
export function drawnRoomTest(seed: number): void {
  const random = new SeededRandom(seed);
  const [size, diskBytes] = [seed % 2 === 0 ? 3 : 1, (96 + random.below(64)) << 20];
  const history = random.pick(["off", "1d", "1d", "1d,20MB"]);
  const [valueBytes, keyBytes] = [
    random.pick([300, 2_100, 5_000, 100_000]),
    random.pick([0, 200, 1_200]),
  ];
  const rowBytes = 300 + 1.5 * valueBytes + (keyBytes > 1_000 ? 20_000 : 6 * keyBytes);
  const count = Math.ceil(((0.05 + 0.08 * random.float()) * diskBytes) / rowBytes);
  const [shards, hasIndex] = [1 + random.below(4), keyBytes < 1_000 && random.below(3) === 0];
  const [cycles, keepsHistory] = [1 + random.below(2), random.below(2) === 0];
  const name = `seed ${seed}: a promised backup is made, and a rehearsed split ends at the named cost`;

  onSmallDisks(
    name,
    { size, diskBytes, history },
    async ({ client, file, kv, places, settled, split, write }) => {
      if (hasIndex) await client.typed(json<{ at: number }>(), "row/").index(["at"]).create();
      // The size of this backup must not mislead the estimate for other data.
      await kv("backup", `${file}-empty`);
      await write({ count, valueBytes, keyBytes, cycles });
      const start = await settled();
      const cramp = () => places.forEach(({ disk }) => disk.fill((1.5 * diskBytes) / 8 + 1e6));

      cramp();
      let warnings = 0;
      for (await settled(); /no node has room/.test((await kv("health")).text); await settled()) {
        assert.ok(++warnings < 50, "the warning ends");
        release(must(places[seed % size], "the node exists").disk, 1e6);
      }
      assert.ok(warnings > 0);
      const backup = await kv("backup", file);
      assert.is(backup.code, 0, backup.text);
      assert.equal(
        (await settled()).map((each) => each.historyBytes),
        start.map((each) => each.historyBytes),
      );

      cramp();
      let rehearsal = await split(shards, "--dry-run");
      const follow = async (advice: (id: number) => string) => {
        for (const { node, disk } of places)
          release(disk, sizeIn(rehearsal.text, advice(node.id)) + 8_192);
        rehearsal = await split(shards, "--dry-run");
      };
      if (rehearsal.code !== 0) await follow((id) => `SIZE on node ${id}`);
      if (keepsHistory) await follow((id) => `node ${id} deletes.* free SIZE`);
      assert.is(rehearsal.code, 0, rehearsal.text);
      if (keepsHistory) assert.not.match(rehearsal.text, "deletes");

      const run = await split(shards);
      assert.is(run.code, 0, run.text);
      assert.not.match(run.text, /too few nodes|waits for space/);
      assert.is(await client.keyspace("shop").count(), count);
      for (const [at, { node }] of places.entries()) {
        const lostBytes =
          must(start[at], "the node exists").historyBytes - (await figuresOf(node)).historyBytes;
        const texts = `node ${node.id} lost ${lostBytes} bytes\n${rehearsal.text}\n${run.text}`;
        assert.ok(lostBytes <= sizeIn(rehearsal.text, `node ${node.id} deletes up to SIZE`), texts);
        assert.ok(lostBytes <= sizeIn(run.text, `was deleted.* SIZE on node ${node.id}`), texts);
        assert.not.match(node.process.stderr, /the disk is (nearly )?full/, node.process.stderr);
      }
    },
  );
}
