/** Archives of formats 1 and 2 stay readable. Each sample has `default`, and a keyspace with two shards. */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  decodeSegment,
  encodeEntryRun,
  encodeSegment,
  nameOfSegment,
} from "../../../cmd/archive/read/format.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { Cluster } from "../cluster.ts";
import { root } from "../executable.ts";
import { scenario, type Scope } from "../scope.ts";
import { ArchiveScene, clientOfCluster, contentOf } from "./scene.ts";

async function unpackedSample(scope: Scope, format = 1): Promise<ArchiveScene> {
  const scene = new ArchiveScene(scope, await Cluster.prepare(scope, { size: 1 }));
  execFileSync("tar", [
    "xzf",
    join(root, `test/e2e/archive/format-${format}.tgz`),
    "-C",
    dirname(scene.location),
  ]);
  return scene;
}

scenario(
  "the sample is restored to its end, and to a time at which no archiver ran",
  async (scope) => {
    const scene = await unpackedSample(scope);
    for (const [flags, value] of [
      ["", "third"],
      ["--at 2026-12-28T18:09:46.645Z", "second"],
    ]) {
      const { cluster, kv } = await scene.restored(flags);
      assert.equal(await contentOf(kv), { old: "first", new: value });
      assert.equal(await contentOf(clientOfCluster(scope, cluster, "shop")), {
        a: value,
        b: value,
        c: value,
        d: value,
      });
    }
  },
);

scenario(
  "the encrypted sample is restored with its key, which was made for it alone",
  async (scope) => {
    const scene = await unpackedSample(scope, 2);
    assert.match(await scene.run("archive list @"), /^1 kv: .* is encrypted; name its key/);
    const keyFile = join(dirname(scene.location), "key");
    const key = readFileSync(keyFile, "utf8").trim();
    for (const line of [
      `archive run @ --token-file ${keyFile}`,
      `archive run ${key}`,
      `archive list @ ${key}`,
      `restore ${key}`,
    ]) {
      const said = await scene.run(line);
      assert.ok(/^[12] kv: /.test(said) && !said.includes(key.slice(20)), said);
    }
    await scene.useKey(keyFile);
    assert.match(await scene.run("archive verify @"), /^0 [^]*the archive is whole/);
    const { cluster, kv } = await scene.restored();
    assert.equal(await contentOf(kv), { old: "first", new: "second" });
    assert.equal(await contentOf(clientOfCluster(scope, cluster, "shop")), {
      a: "first",
      b: "second",
    });
  },
);

scenario("three nodes get the sample, without a file in TMPDIR", async (scope) => {
  const scene = await unpackedSample(scope);
  const cluster = await Cluster.prepare(scope, { size: 3 });
  const line = `restore @ --data-dir ${cluster.dataDirectory} --cluster ${cluster.spec} --no-tokens`;
  assert.match(await scene.run(line, { TMPDIR: "/none" }), /^0 [^]*shop with 4 rows in 2 shards/);
  assert.equal(readdirSync(cluster.dataDirectory).sort(), ["node-1", "node-2", "node-3"]);
  cluster.startAll();
  await cluster.whole();
  for (const node of cluster.nodes) assert.is((await node.get("new", "local")).text, "third");
  assert.is((await clientOfCluster(scope, cluster, "shop").get("d"))?.text(), "third");
});

scenario(
  "a changed entry with a valid checksum is found by the hash of the state",
  async (scope) => {
    const scene = await unpackedSample(scope);
    for await (const sequence of scene.archive.sequences(0)) {
      const path = join(scene.location, nameOfSegment(sequence));
      const segment = decodeSegment(readFileSync(path));
      assert.ok(typeof segment === "object");
      for (const { data } of segment.runs.flatMap(({ entries }) => entries)) {
        const at = Buffer.from(data).indexOf("third");
        if (at >= 0) data[at] = 0;
      }
      writeFileSync(path, encodeSegment(segment.head, segment.runs.map(encodeEntryRun)));
    }
    assert.match(
      await scene.run("archive verify @"),
      /^1 .*does not have the hash that the cluster had/,
    );
    const parent = scope.temporaryDirectory();
    assert.match(await scene.run(`restore @ --data-dir ${parent}/new/data`), /^1 .*the hash/);
    assert.equal(readdirSync(parent), []);
  },
);

scenario("a base with a valid checksum and a wrong row is found by the rows", async (scope) => {
  const scene = await unpackedSample(scope);
  const base = (await scene.archive.newest(() => {})).keyspaces[0]?.point?.shards[0]?.base;
  assert.ok(base);
  const file = join(scene.location, base.name);
  const database = (await loadSqlite()).open(file);
  database.exec("INSERT INTO kv VALUES ('extra', x'', NULL, 1, 1, 0, NULL, NULL)");
  database.close();
  const sha256 = createHash("sha256").update(readFileSync(file)).digest("hex");
  for await (const sequence of scene.archive.sequences(0)) {
    const path = join(scene.location, nameOfSegment(sequence));
    const segment = decodeSegment(readFileSync(path));
    assert.ok(typeof segment === "object");
    const head = JSON.parse(JSON.stringify(segment.head).replaceAll(base.sha256, sha256));
    writeFileSync(path, encodeSegment(head, segment.runs.map(encodeEntryRun)));
  }
  for (const line of ["archive verify @", `restore @ --data-dir ${scope.temporaryDirectory()}`])
    assert.match(await scene.run(line), /^1 [^]*"extra" does not match its checksum/);
});

scenario("with one keyspace damaged, the advice restores the others", async (scope) => {
  const withoutBase = async (isOfDefault: boolean) => {
    const scene = await unpackedSample(scope);
    for (const name of await scene.archive.store.list("base"))
      if (name.includes("-0-") === isOfDefault)
        writeFileSync(join(scene.location, "base", name), "0");
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const restore = `restore @ --data-dir ${cluster.dataDirectory} --cluster ${cluster.spec}`;
    const name = isOfDefault ? "default" : "shop";
    assert.match(
      await scene.run(restore),
      new RegExp(`^1 kv: .*keyspace ${name} cannot .*add --skip-damaged`),
    );
    const said = await scene.run(`${restore} --skip-damaged`);
    assert.match(said, new RegExp(`^0 [^]*warning: keyspace ${name} is left out`));
    if (!isOfDefault) assert.match(said, `restore shop --archive ${scene.location} --at TIME`);
    cluster.startAll();
    await cluster.whole();
    return contentOf(clientOfCluster(scope, cluster, isOfDefault ? "shop" : "default"));
  };
  assert.equal(await withoutBase(false), { old: "first", new: "third" });
  assert.equal(await withoutBase(true), { a: "third", b: "third", c: "third", d: "third" });
});

test.run();
