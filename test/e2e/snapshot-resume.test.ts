/** A receiver that is killed and stopped during a snapshot continues after what it has saved. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fileBytes } from "../../storage/tables/schema.ts";
import { ProxyNetwork } from "../faults/network.ts";
import { Cluster, formationMs, type ClusterNode } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const flags = ["--snapshot-entries", "200", "--snapshot-bytes", String(4 << 20)];
const catchUpMs = 30_000;
const value = "x".repeat(60_000);
const keyCount = 200;
/** In each of its runs but the last, the receiver saves half of this. The links to it are cut after so many bytes. */
const runBytes = 2_000_000;

async function fill(node: ClusterNode, prefix: string): Promise<void> {
  const put = (key: number): Promise<unknown> =>
    until("a put", formationMs, async () => {
      const { status } = await node.ask("PUT", `${prefix}/v1/kv/${key % keyCount}`, {
        body: value,
      });
      return status <= 201;
    });
  // The log may be as large as the state, so more is written.
  for (let from = 0; from < 2 * keyCount; from += 20) {
    await Promise.all(Array.from({ length: 20 }, (_, at) => put(from + at)));
  }
}

for (const [name, group, prefix] of [
  ["default", 0, ""],
  ["a shard", 1, "/keyspaces/mail"],
] as const) {
  scenario(`a snapshot of ${name} continues after each restart of its receiver`, async (scope) => {
    const cluster = await Cluster.prepare(scope, { flags, behindProxies: true });
    const network = await ProxyNetwork.start(scope, cluster);
    cluster.startAll();
    await cluster.whole();
    const leader = await cluster.leader();
    const [down] = await cluster.followers();
    if (down === undefined) throw new Error("there are followers");
    const read = async (): Promise<number> =>
      (await down.ask("GET", `${prefix}/v1/kv/${keyCount - 1}?level=local`)).status;
    if (group > 0) {
      const [headers, body] = [{ "Content-Type": "application/json" }, `{"name":"mail"}`];
      await until("the keyspace has formed", formationMs, async () => {
        await leader.ask("POST", "/v1/keyspaces", { headers, body });
        return (await down.ask("PUT", `${prefix}/v1/kv/first`, { body: "v" })).status <= 201;
      });
    }
    await down.kill();
    await fill(leader, prefix);

    const part = join(down.directory, `group-${group}`, "state.sqlite-incoming");
    const ways = network.waysTo(down.id);
    const passed = (): number => ways.reduce((sum, way) => sum + way.passed, 0);
    const offsets: number[] = [];
    const noteOffset = async (): Promise<void> => {
      const [, offset] = await until("the log says so", catchUpMs, () =>
        /the snapshot from node \d continues at byte (\d+) of/.exec(down.process.stderr),
      );
      offsets.push(Number(offset));
    };
    for (const [run, end] of (["kill", "stop", "kill"] as const).entries()) {
      for (const way of ways) way.cutAtBytes = way.passed + runBytes;
      const goal = fileBytes(part) + runBytes / 2;
      down.start();
      await until("more is saved", catchUpMs, () => {
        const bytes = fileBytes(part);
        const cut = ways.find(({ isCut }) => isCut);
        // The journal is empty when all rows are saved.
        if (cut === undefined || fileBytes(`${part}-journal`) > 0) return false;
        // Chunks that the sender has repeated for the last run may have used up the bytes.
        if (bytes <= goal) cut.set({ isCut: false });
        return bytes > goal;
      });
      if (run > 0) await noteOffset();
      await down[end]();
      network.resetWhere((from, to) => from === down.id || to === down.id);
      network.heal();
    }
    for (const way of ways) way.cutAtBytes = Infinity;
    const before = passed();
    down.start();
    await noteOffset();
    await until("the snapshot is installed", catchUpMs, async () => {
      return fileBytes(part) === 0 && (await read()) === 200;
    });

    const gains = offsets.map((offset, at) => offset - (offsets[at - 1] ?? 0));
    assert.ok(Math.min(...gains) > runBytes / 3, `it continued at ${offsets.join(", ")}`);
    const lastBytes = passed() - before;
    assert.ok(lastBytes < keyCount * value.length, `${lastBytes} bytes in the last run`);
    assert.not.match(down.process.stderr, /damaged/);
    await cluster.assertSameState(catchUpMs);
  });
}

test.run();
