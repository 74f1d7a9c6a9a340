/** Each bad case of an archive gets one line, and loses nothing. */

import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { nameOfSegment, type ArchivePoint } from "../../../cmd/archive/read/format.ts";
import { LagReport } from "../../../cmd/archive/record/lag-report.ts";
import { Cluster } from "../cluster.ts";
import { scenario } from "../scope.ts";
import { startStandby, untilFollowing, urlOfNode } from "../standby-scene.ts";
import { inTime, until } from "../wait.ts";
import {
  archivedNode,
  ArchiveScene,
  clientOfCluster,
  contentOf,
  patienceMs,
  says,
} from "./scene.ts";

scenario("of two archivers one ends, and the archive stays whole", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope);
  assert.match(await scene.run("archive run @"), /^1 kv: \S+ has another archiver/);
  const both = [archiver, scene.start(`archive run @ --spool-dir ${scope.temporaryDirectory()}`)];
  let count = 0;
  const loser = await until("one ends", patienceMs, async () => {
    await kv.put("count", `${++count}`);
    return both.find(({ isRunning }) => !isRunning);
  });
  assert.match(loser.stderr, /\nkv: \S+ has another archiver, which continues; .*\n$/);
  await scene.reached((await kv.put("last", "1")).revision);
  assert.equal(await scene.content(), { count: `${count}`, last: "1" });
});

scenario("another cluster gets no place in the archive, also at the old address", async (scope) => {
  const { cluster, scene, archiver, kv } = await archivedNode(scope);
  await scene.reached((await kv.put("a", "1")).revision);
  await cluster.killAll();
  cluster.moveToEmptyDirectory();
  assert.match(
    await scene.run(`restore @ --data-dir ${cluster.dataDirectory} --cluster ${cluster.spec}`),
    /^0 /,
  );
  cluster.startAll();
  await cluster.whole();
  assert.is((await inTime("the end", patienceMs, archiver.ended)).code, 1);
  assert.match(archiver.stderr, /\nkv: the endpoints now belong to another cluster; .*\n$/);
  assert.match(
    await scene.run("archive run @"),
    /^1 kv: \S+ has the archive of cluster .*another location\n$/,
  );
  assert.match(await scene.run("health"), /^0 [^]*warning: this cluster has no archive: /);
  assert.match(await scene.run("archive forget @"), /^0 /);
  assert.not.match(await scene.run("health"), "archive");
  assert.equal(await scene.content(), { a: "1" });
});

scenario(
  "after a gap a new base begins, and the times on both sides are restored",
  async (scope) => {
    const { scene, archiver, kv } = await archivedNode(scope);
    const beforeMs = await scene.reached((await kv.put("a", "1")).revision);
    await archiver.kill();
    for (let count = 0; count < 10; count++) await kv.put("a", "x".repeat(1e6));
    const gapMs = Date.now();
    const { revision } = await kv.put("a", "2");
    assert.match(await scene.run("compact"), /^0 /);
    await says(
      scene.start("archive run @"),
      /keyspace default has a gap after \S+, so a new base begins/,
    );
    await scene.reached(revision);
    assert.match(await scene.run("archive list @"), /Z\ndefault {2}gap: \S+ to \S+\ndefault {2}\d/);
    assert.match(
      await scene.run(`restore @ --data-dir ${scope.temporaryDirectory()} --at ${gapMs}`),
      /^1 .*does not have/,
    );
    assert.equal(await scene.content(`--at ${beforeMs}`), { a: "1" });
    assert.equal(await scene.content(), { a: "2" });
    assert.is(
      readdirSync(`${scene.environment["XDG_STATE_HOME"]}/kv`).filter((name) =>
        name.startsWith("kv-"),
      ).length,
      1,
    );
  },
);

scenario(
  "while the store is down, the changes wait across restarts, although the cluster deletes its log",
  async (scope) => {
    const { cluster, scene, archiver, kv } = await archivedNode(scope);
    const incoming = join(scene.location, ".incoming");
    await until("no object can be written", patienceMs, () => {
      rmSync(incoming, { recursive: true, force: true });
      writeFileSync(incoming, "");
      return true;
    });
    const { revision } = await kv.put("a", "1");
    await says(archiver, /the upload fails, and is retried: .*ENOTDIR/);
    for (let count = 0; count < 10; count++) await kv.put("a", "x".repeat(1e6));
    const last = await kv.put("a", "2");
    await until("the archiver has all entries", patienceMs, async () =>
      /archive .* 0 entries behind/.test(await scene.run("standby list")),
    );
    assert.match(await scene.run("compact"), /^0 /);
    archiver.signal("SIGTERM");
    assert.is((await archiver.endsWithin(patienceMs)).code, 1);
    assert.match(archiver.stderr, /\nkv: the store lacks the last writes: .* keep that directory/);
    const killed = scene.start("archive run @");
    await says(killed, /continuing from the spool[^]*the upload fails/);
    await killed.kill();
    // The spool needs no cluster.
    await cluster.killAll();
    rmSync(incoming);
    assert.match(await scene.run("archive run @"), /^3 [^]*the store now has the changes/);
    await scene.reached(last.revision);
    assert.equal(await scene.content(`--revision ${revision}`), { a: "1" });
    assert.not.match(archiver.stderr + killed.stderr, "gap");
    assert.is(archiver.stderr.match(/the upload fails/g)?.length, 1);
  },
);

scenario("a node that is rolled back to a copy of its disk begins a gap", async (scope) => {
  const { cluster, scene, archiver, kv } = await archivedNode(scope);
  const [node, copy] = [cluster.node(1), scope.temporaryDirectory()];
  const restart = async (between: () => unknown): Promise<void> => {
    await node.stop();
    between();
    node.start();
    await cluster.whole();
  };
  await restart(() => cpSync(cluster.dataDirectory, copy, { recursive: true }));
  const oldMs = await scene.reached((await kv.put("old", "1")).revision);
  await scene.stop(archiver);
  await restart(() => {
    rmSync(cluster.dataDirectory, { recursive: true });
    cpSync(copy, cluster.dataDirectory, { recursive: true });
  });
  const { through = 0 } = (await scene.head(() => true)).keyspaces[0]?.feeds[0] ?? {};
  let revision = 0;
  while (revision <= through) ({ revision } = await kv.put("new", "1"));
  await says(scene.start("archive run @"), /has a gap .* other entries than the archive/);
  await scene.reached(revision);
  assert.equal(await scene.content(`--at ${oldMs}`), { old: "1" });
  assert.equal(await scene.content(), { new: "1" });
});

scenario(
  "a damaged or missing object is named, and the advice repairs the archive",
  async (scope) => {
    const { scene, archiver, kv } = await archivedNode(scope);
    const beforeMs = await scene.reached((await kv.put("a", "1")).revision);
    await scene.reached((await kv.put("a", "2")).revision);
    const name = nameOfSegment((await scene.head(() => true)).sequence);
    await scene.reached((await kv.put("a", "3")).revision);
    await scene.stop(archiver);
    const restore = () => scene.run(`restore @ --data-dir ${scope.temporaryDirectory()}`);
    const base = `base/${readdirSync(join(scene.location, "base"))[0]}`;
    for (const each of [base, name]) {
      const path = join(scene.location, each);
      renameSync(path, `${path}.away`);
      assert.match(await restore(), new RegExp(`^1 kv: .*${each} is missing; .*\n$`));
      assert.match(await scene.run("archive list @"), /^1 [^]*1 object is missing/);
      writeFileSync(
        path,
        readFileSync(`${path}.away`).map((byte, at) => (at === 150 ? byte ^ 1 : byte)),
      );
      assert.match(await restore(), new RegExp(`^1 kv: .*${each} is damaged; .*\n$`));
      if (each === base) renameSync(`${path}.away`, path);
    }
    const said = await scene.run("archive verify @");
    assert.match(said, /^1 [^]*--new-base/);
    assert.match(said, `cannot be restored to times after ${new Date(beforeMs).toISOString()}\n`);
    assert.equal(await scene.content(`--at ${beforeMs}`), { a: "1" });
    scene.start("archive run @ --new-base");
    await scene.head(({ shards }) => shards[0]?.base.name !== base);
    assert.equal(await scene.content(), { a: "3" });
  },
);

scenario("a restarted archiver replaces a damaged base", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope);
  await scene.reached((await kv.put("a", "1")).revision);
  await scene.stop(archiver);
  const base = `base/${readdirSync(join(scene.location, "base"))[0]}`;
  const path = join(scene.location, base);
  writeFileSync(
    path,
    readFileSync(path).map((byte, at) => (at === 150 ? byte ^ 1 : byte)),
  );
  await says(scene.start("archive run @"), /WARN +the store has lost 1 object .* new bases begin/);
  await scene.head(({ shards }) => shards[0]?.base.name !== base);
  assert.equal(await scene.content(), { a: "1" });
});

scenario("the spool is in the state directory, unless TMPDIR has an earlier one", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope);
  await scene.reached((await kv.put("a", "1")).revision);
  await archiver.kill();
  const [state, former] = [
    `${scene.environment["XDG_STATE_HOME"]}/kv`,
    scene.environment["TMPDIR"],
  ];
  const [name] = readdirSync(state);
  renameSync(`${state}/${name}`, `${former}/${name}`);
  await says(scene.start("archive run @"), new RegExp(`from the spool in ${former}/${name}`));
});

scenario("a restore passes a lost base, and the archiver replaces it", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope);
  const baseOf = ({ shards }: ArchivePoint) => `${shards[0]?.base.name}`;
  const other = async (old: string) => {
    const { keyspaces } = await scene.head((point) => baseOf(point) !== old);
    return baseOf(keyspaces[0]?.point as ArchivePoint);
  };
  const first = await other("");
  await kv.put("a", "1");
  await scene.stop(archiver);
  const second = scene.start("archive run @ --new-base");
  const lost = await other(first);
  await kv.put("b", "2");
  await scene.stop(second);
  rmSync(join(scene.location, lost));
  const restored = await scene.restored();
  assert.match(restored.said, `warning: ${lost} is missing, so the restore begins with ${first}\n`);
  assert.equal(await contentOf(restored.kv), { a: "1", b: "2" });
  const verified = await scene.run("archive verify @");
  assert.match(verified, new RegExp(`^1 [^]*problem: ${lost} is missing`));
  assert.not.match(verified, "cannot be restored");

  rmSync(join(scene.location, first));
  await says(scene.start("archive run @"), /WARN +the store has lost 1 object .* new bases begin/);
  await other(lost);
  assert.equal(await scene.content(), { a: "1", b: "2" });
});

scenario("a running archiver makes a deleted archive restorable again", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope, "--keep 4s");
  await scene.reached((await kv.put("a", "1")).revision);
  renameSync(scene.location, `${scene.location}.away`);
  await says(archiver, /the store has lost [^]* has a new base/);
  await kv.put("b", "2");
  await scene.stop(archiver);
  assert.equal(await scene.content(), { a: "1", b: "2" });
  assert.match(await scene.run("health"), "the store has lost");
});

scenario("old objects are deleted while the store takes no new ones", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope, "--base-every 1s");
  const bases = () => readdirSync(join(scene.location, "base"));
  const [firstBase = ""] = bases();
  await kv.put("a", "1");
  await scene.head(({ shards }) => shards[0]?.base.name !== `base/${firstBase}`);
  await scene.stop(archiver);
  const incoming = join(scene.location, ".incoming");
  rmSync(incoming, { recursive: true });
  writeFileSync(incoming, "");
  const next = scene.start("archive run @ --keep 1s");
  await until("the first base is gone", patienceMs, () => !bases().includes(firstBase));
  rmSync(incoming);
  await scene.reached((await kv.put("b", "2")).revision);
  await scene.stop(next);
  assert.equal(await scene.content(), { a: "1", b: "2" });
  assert.match(await scene.run("archive verify @"), /^0 /);
});

scenario("old objects are deleted, and the oldest kept time is restored", async (scope) => {
  const { scene, archiver, kv } = await archivedNode(scope, "--keep 4s --base-every 1s");
  const bases = () => readdirSync(join(scene.location, "base"));
  const [firstBase = ""] = bases();
  await until("the first objects are gone", patienceMs, async () => {
    await kv.put("time", `${Date.now()}`);
    return (
      !bases().includes(firstBase) && (await scene.archive.store.read(nameOfSegment(2))) === null
    );
  });
  await scene.stop(archiver);
  const { first, timeMs } = await scene.head(() => true);
  assert.ok(first.timeMs <= timeMs - 4_000);
  assert.ok(Number((await scene.content(`--at ${first.timeMs}`))["time"]) <= first.timeMs);
  assert.match(await scene.run("archive verify @"), /^0 /);
  assert.match(await scene.run("archive list @"), /^0 /);
});

scenario("the source of a standby shows the lag of the standby's archive", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const standby = await startStandby(scope, cluster.node(1));
  await untilFollowing(standby);
  const scene = new ArchiveScene(scope, cluster);
  const atStandby = { KV_ENDPOINTS: urlOfNode(standby) };
  const archiver = scene.start("archive run @", atStandby);
  await scene.reached((await clientOfCluster(scope, cluster).put("a", "1")).revision);
  await until("the source has the report", patienceMs, async () =>
    (await cluster.node(1).ask("GET", "/v1/health")).text.includes(scene.location),
  );
  await scene.stop(archiver);
  assert.not.match(archiver.stderr, /promote|the report/);
  assert.match(await scene.run("archive forget @", atStandby), /^0 /);
  assert.not.match(await scene.run("health"), "archive");

  await cluster.killAll();
  const { clusterId } = await scene.head(() => true);
  const report = new LagReport([urlOfNode(standby)], { clusterId, location: scene.location });
  const failure = await report.send({ logMs: 0, lagMs: 0, problem: null }).catch(String);
  assert.match(failure ?? "", /name a standby, and its source \S+ does not respond; (?!.*promote)/);
});

test.run();
