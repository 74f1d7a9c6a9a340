/** Files that a node can do without: the history, and notes that it writes again. */

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { check } from "../../cmd/directory/check.ts";
import { startNode } from "../../node/start-node.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { freeCluster } from "./embedded-nodes.ts";

async function singleNode(scope: Scope) {
  const dataDir = scope.temporaryDirectory();
  const cluster = (await freeCluster()).replace(/,.*/, "");
  const start = async () => {
    const node = await startNode({ id: 1, dataDir, cluster, http: false, log() {} });
    scope.onEnd(() => node.stop());
    return node;
  };
  return { dataDir, group: join(dataDir, "node-1/group-0"), start };
}

scenario(
  "a start replaces notes that it cannot read, and keeps files that are not its own",
  async (scope) => {
    const { group, start } = await singleNode(scope);
    const first = await start();
    await first.kv.put("k", "v");
    await first.stop();
    for (const name of ["committed", "members", "watch-history", "history-times"]) {
      rmSync(join(group, name), { force: true });
      mkdirSync(join(group, name));
    }
    writeFileSync(join(group, "committed/foreign"), "text");
    const second = await start();
    await second.kv.put("other", "v");
    assert.is((await second.kv.get("k"))?.text(), "v");
    await second.stop();
    for (const name of ["committed", "members", "history-times"])
      assert.ok(statSync(join(group, name)).isFile(), name);
    assert.is(readFileSync(join(group, "committed-unusable/foreign"), "utf8"), "text");
  },
);

scenario(
  "if a directory that the node can do without cannot be used, the error says to delete it",
  async (scope) => {
    const { group, start } = await singleNode(scope);
    const node = await start();
    await node.ready();
    await node.stop();
    for (const name of ["history", "snapshots"]) {
      const path = join(group, name);
      rmSync(path, { recursive: true, force: true });
      writeFileSync(path, "");
      const message = await start().then(() => "it starts", String);
      assert.ok(message.includes(`deleting ${path} is enough`), message);
      rmSync(path);
    }
    await start();
  },
);

scenario("the check names a damaged file of the history, and what that costs", async (scope) => {
  const { dataDir, group, start } = await singleNode(scope);
  const node = await start();
  for (const value of ["first", "second", "third"]) await node.kv.put("k", value);
  await node.stop();
  assert.is((await check(dataDir)).code, 0);
  const path = join(group, "history", readdirSync(join(group, "history"))[0] ?? "");
  const bytes = readFileSync(path);
  bytes.write("S", bytes.indexOf("second"));
  writeFileSync(path, bytes);
  const { code, lines } = await check(dataDir);
  assert.equal([code, lines.length], [1, 1]);
  assert.ok(lines[0]?.startsWith(`${path}: the record at byte`), lines[0]);
  assert.match(lines[0] ?? "", /keys are not affected.* history up to revision \d+/);
});

/** The number of descriptors of this process for files of a history. */
const openHistoryFiles = (): number =>
  readdirSync("/proc/self/fd").filter((descriptor) => {
    try {
      return /\.history(?: \(deleted\))?$/.test(readlinkSync(`/proc/self/fd/${descriptor}`));
    } catch {
      // The descriptor was that of the listing.
      return false;
    }
  }).length;

scenario("the histories of a process share one limit of open files", async (scope) => {
  if (process.platform !== "linux") return skipped("no /proc");
  const startWithFiles = async () => {
    const { start } = await singleNode(scope);
    // Each start begins a file.
    for (let count = 0; count < 15; count++) {
      const node = await start();
      await node.kv.put("k", "v");
      await node.stop();
    }
    const node = await start();
    await node.ready();
    return node;
  };
  const nodes = await Promise.all([startWithFiles(), startWithFiles(), startWithFiles()]);
  await until("the written files are closed", 20_000, () => openHistoryFiles() <= nodes.length);
  const versions = await Promise.all(nodes.map(({ kv }) => Array.fromAsync(kv.history("k"))));
  assert.is(versions.flat().length, 45);
  assert.ok(openHistoryFiles() <= 32 + nodes.length, `${openHistoryFiles()} files`);
});

test.run();
