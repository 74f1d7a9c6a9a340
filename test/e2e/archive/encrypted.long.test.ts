/** Encrypted archives with the real program `age`, a real S3 server, and the commands of the manual. */

import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bodyOf, nameOfSegment } from "../../../cmd/archive/read/format.ts";
import { must } from "../../../server/base/assert.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import { Cluster } from "../cluster.ts";
import { Shell } from "../bash.ts";
import { executable } from "../executable.ts";
import { stepsWith } from "../manual-steps.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { hasS3Server, startS3, whyNoS3Server } from "./s3-server.ts";
import { ArchiveScene, clientOfCluster, contentOf, says } from "./scene.ts";

function ageTest(name: string, run: (scope: Scope, cluster: Cluster) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    if (spawnSync("age", ["--version"]).error) return lacksProgram("age");
    await run(scope, await Cluster.start(scope, { size: 1 }));
  });
}

/** Its directory has the key `archive.key` of kv, and the key `other.key` of age. */
async function shellWithKeys(scope: Scope, variables: Record<string, string> = {}): Promise<Shell> {
  const directory = scope.temporaryDirectory();
  symlinkSync(executable, join(directory, "kv"));
  const shell = new Shell({ ...variables, PATH: `${directory}:${process.env["PATH"]}` }, directory);
  await shell.run("kv secret --archive-key --out archive.key; age-keygen -o other.key");
  return shell;
}

const checksumsIn = (directory: string): string =>
  execFileSync("sh", ["-c", "find . -type f ! -name lock -exec cksum {} + | sort"], {
    cwd: directory,
    encoding: "utf8",
  });

ageTest(
  "age opens a base and a segment from S3, and no object has a value",
  async (scope, cluster) => {
    if (!hasS3Server) return lacksProgram(whyNoS3Server);
    const [s3, kv] = [await startS3(scope), clientOfCluster(scope, cluster)];
    const shell = await shellWithKeys(scope);
    const scene = new ArchiveScene(scope, cluster, s3);
    await scene.useKey(join(shell.directory, "archive.key"));
    await kv.put("marked-key", "marked in the base");
    // The base needs several parts.
    for (let at = 0; at < 20; at++) await kv.put(`large/${at}`, randomBytes(900_000));
    const archiver = scene.start("archive run @");
    await scene.reached(0);
    await kv.put("marked-later", "marked in a segment");
    await scene.stop(archiver);
    assert.match(archiver.stderr, ", encrypted");

    const { store } = scene.archive;
    const names = [
      ...(await store.list("base")).map((name) => `base/${name}`),
      ...(await Array.fromAsync(scene.archive.sequences(0), nameOfSegment)),
    ];
    const [baseSteps = "", segmentSteps = ""] = stepsWith(
      "age --decrypt",
      "docs/reference/archive-format.md",
    ).split("\n");
    const opened = { base: "", log: "" };
    for (const name of names) {
      const bytes = Buffer.from(must(await store.read(name), "the object exists"));
      assert.not.ok(bytes.includes("marked") || bytes.includes("clusterId"), name);
      for (const packed of [bytes, bodyOf(bytes)]) assert.throws(() => gunzipSync(packed));
      const isBase = name.startsWith("base/");
      writeFileSync(join(shell.directory, isBase ? "BASE" : "SEGMENT"), bytes);
      await shell.run(`set -o pipefail; ${isBase ? baseSteps : segmentSteps}`);
      opened[isBase ? "base" : "log"] += readFileSync(
        join(shell.directory, isBase ? "base.sqlite" : "segment"),
        "latin1",
      );
    }
    assert.ok(
      opened.base.includes("marked in the base") && opened.log.includes("marked in a segment"),
    );
    await shell.run("kv restore base.sqlite --data-dir of-base");

    for (const form of ["executable", "node", "deno"] as const) {
      scene.form = form;
      assert.match(await scene.run("archive verify @"), /^0 [^]*the archive is whole/, form);
    }
    assert.is(
      (await (await scene.restored()).kv.get("marked-later"))?.text(),
      "marked in a segment",
    );
  },
);

ageTest("no other key changes the archive or its spool", async (scope, cluster) => {
  const [{ directory }, kv] = [await shellWithKeys(scope), clientOfCluster(scope, cluster)];
  const scene = new ArchiveScene(scope, cluster);
  const [{ location }, spools] = [
    scene,
    `${must(scene.environment["XDG_STATE_HOME"], "the spools")}/kv`,
  ];
  const [own = "", other = ""] = ["other.key", "archive.key"].map((name) => join(directory, name));
  await scene.useKey(own);
  delete scene.environment["KV_KEY_FILE"];
  const run = `archive run @ --keep 1s --new-base`;
  const assertRefused = async (lines: readonly string[]): Promise<void> => {
    const before = [location, spools].map(checksumsIn);
    for (const line of lines) {
      assert.match(await scene.run(line), /^1 kv: .* is encrypted; name its key with --key-file/);
      assert.match(
        await scene.run(`${line} --key-file ${other}`),
        /^1 kv: .* is encrypted with another key/,
      );
    }
    assert.equal([location, spools].map(checksumsIn), before);
  };

  let archiver = scene.start(`archive run @ --key-file ${own}`);
  await scene.reached((await kv.put("a", "1")).revision);
  await scene.stop(archiver);
  const restore = `restore @ --skip-damaged --data-dir ${join(directory, "new")}`;
  await assertRefused([
    run,
    "archive list @",
    "archive verify @",
    restore,
    "keyspace restore shop --archive @",
  ]);

  // The store is down while a file has the place of its directory.
  archiver = scene.start(`archive run @ --key-file ${own}`);
  await scene.reached((await kv.put("b", "2")).revision);
  execFileSync("sh", ["-c", `mv ${location}/log ${location}/away; touch ${location}/log`]);
  await kv.put("c", "3");
  await says(archiver, /the upload fails/);
  archiver.signal("SIGTERM");
  await says(archiver, /the store lacks the last writes/);
  await archiver.ended;
  await assertRefused([run]);
  await cluster.killAll();
  await assertRefused([run]);
  execFileSync("sh", ["-c", `rm ${location}/log; mv ${location}/away ${location}/log`]);
  assert.match(await scene.run(`archive run @ --key-file ${own}`), "the store now has the changes");
  assert.equal(await scene.content(`--key-file ${own}`), { a: "1", b: "2", c: "3" });

  cluster.startAll();
  await cluster.whole();
  for (const path of [
    join(location, "log"),
    ...readdirSync(spools).map((name) => join(spools, name)),
  ])
    rmSync(path, { recursive: true });
  await assertRefused([run]);
});

ageTest(
  "a key is refused for a plain archive, also with only a base or a spool",
  async (scope, cluster) => {
    const { directory } = await shellWithKeys(scope);
    const scene = new ArchiveScene(scope, cluster);
    const line = `archive run @ --key-file ${join(directory, "archive.key")}`;
    const archiver = scene.start("archive run @");
    await scene.reached(0);
    await archiver.kill();
    assert.match(await scene.run(line), /^1 kv: the spool .* is not encrypted; /);
    const elsewhere = { XDG_STATE_HOME: scope.temporaryDirectory() };
    assert.match(await scene.run(line, elsewhere), /^1 kv: .*\.kva is not encrypted; /);
    rmSync(join(scene.location, "log"), { recursive: true });
    const before = checksumsIn(scene.location);
    assert.match(await scene.run(line, elsewhere), /^1 kv: .*\.sqlite is not encrypted; /);
    assert.is(checksumsIn(scene.location), before);
  },
);

ageTest("a backup goes through age with the steps of the manual", async (scope, cluster) => {
  await clientOfCluster(scope, cluster).put("greeting", "marked value");
  const restored = await Cluster.prepare(scope, { size: 1 });
  const shell = await shellWithKeys(scope, {
    KV_ENDPOINTS: `127.0.0.1:${cluster.node(1).httpPort}`,
    KV_CLUSTER: restored.spec,
  });
  const steps = stepsWith("age-keygen", "docs/operate/backup.md");
  await shell.run(steps.replace("--data-dir new", `--data-dir ${restored.dataDirectory}`));
  await shell.fails("grep -c marked monday.age", /^0/);
  await shell.fails("kv restore monday.age --data-dir other", /it is encrypted; .*age --decrypt/);
  await shell.fails("kv restore monday.age --key-file backup.key", /--key-file has no effect/);
  await shell.fails(
    "head -c -20 monday.age | age --decrypt -i backup.key | kv restore - --data-dir cut",
    /^kv: /m,
  );
  restored.startAll();
  await restored.whole();
  assert.equal(await contentOf(clientOfCluster(scope, restored)), { greeting: "marked value" });
});

test.run();
