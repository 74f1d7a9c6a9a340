/** Commands that run for long while their token is replaced, and the work of a token for backups. */

import { copyFileSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { endsWithTerminal } from "../../cmd/process/signals.ts";
import { ArchiveScene, patienceMs, says } from "./archive/scene.ts";
import { Cluster } from "./cluster.ts";
import { freePorts } from "./ports.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

async function sceneOf(scope: Scope) {
  const scene = new ArchiveScene(scope, await Cluster.start(scope, { size: 1 }));
  const directory = scope.temporaryDirectory();
  const path = (name: string): string => join(directory, name);
  const done = async (line: string, environment = {}): Promise<string> => {
    const said = await scene.run(line, environment);
    assert.match(said, /^0 /, `${line}: ${said}`);
    return said;
  };
  await done(`token create ops --admin --out ${path("ops")}`);
  scene.environment["KV_TOKEN_FILE"] = path("ops");
  let count = 0;
  /** Puts a new token into the file of `own`, and returns its id. */
  const issue = async (words: string): Promise<string> => {
    const out = path(`token-${count++}`);
    const said = await done(`token create ${words} --out ${out}`);
    assert.not.match(said, "warning");
    copyFileSync(out, path("own"));
    return String(/made token (\w+)/.exec(said)?.[1]);
  };
  const shows = (line: string, pattern: RegExp) =>
    until(`${line} shows ${pattern}`, patienceMs, async () => pattern.exec(await scene.run(line)));
  return { scene, path, done, issue, shows, own: { KV_TOKEN_FILE: path("own") } };
}

scenario("watch, lock, job take and the prompt continue with a new token", async (scope) => {
  const { scene, path, done, issue, shows, own } = await sceneOf(scope);
  const first = await issue("app --write app/");
  const wait = `while [ -e ${path("work")} -a ! -e ${path("end")} ]; do sleep 0.1; done`;
  writeFileSync(path("work"), `touch "$1"; ${wait}`);
  await done("job add app/queue v");
  await done("put app/key before");
  const watch = scene.start("watch app/key --since 1", own);
  const prompt = scene.start("shell", own, "pipe");
  prompt.write(".bail off\n");
  const commands = [
    scene.start(`lock acquire app/lock --ttl 5m -- sh ${path("work")} ${path("locked")}`, own),
    scene.start(`job take app/queue --ttl 5m -- sh ${path("work")} ${path("taken")}`, own),
    scene.start("job take app/later --wait 5m -- true", own),
  ];
  const bothPrint = (text: string) => {
    prompt.write("get app/key\n");
    return until(
      text,
      patienceMs,
      () => [watch, prompt].every((each) => each.stdout.includes(text)) || null,
    );
  };
  await bothPrint("before");
  await until(
    "the commands run",
    patienceMs,
    () => ["locked", "taken"].map(path).every(existsSync) || null,
  );
  commands.push(scene.start("lock acquire app/lock --ttl 5m --wait 5m -- true", own));
  await shows("lock show app/lock", /1 wait/);
  await issue("app --write app/");
  await done(`token revoke ${first}`);
  await done("put app/key after");
  await bothPrint("after");
  await done("job add app/later v");
  writeFileSync(path("end"), "");
  for (const each of commands) assert.is((await each.endsWithin(patienceMs)).code, 0, each.stderr);
});

scenario("a token for backups serves an archiver, a standby and kv backup", async (scope) => {
  const { scene, path, done, issue, shows, own } = await sceneOf(scope);
  const former = scene.start("archive run @");
  await shows("health", /the archive \S+ is up to/);
  await scene.stop(former);
  const first = await issue("backup --backup");
  const archiver = scene.start("archive run @", own);
  const [raft, http] = await freePorts(2);
  const place = `--cluster 1=127.0.0.1:${raft}/127.0.0.1:${http} --data-dir ${path("standby")}`;
  scene.start(`--nodeid 1 ${place} --no-repl --follow ${scene.environment["KV_ENDPOINTS"]}`, own);
  const isCopied = async (keyspace: string, count: number) => {
    await done(`keyspace create ${keyspace} --replicas 1 --shards 2`);
    await done(`put key value --keyspace ${keyspace}`);
    await scene.head(() => true, count);
    await shows(
      `get key --keyspace ${keyspace} --level local --endpoints 127.0.0.1:${http}`,
      /^0 value/,
    );
  };
  await isCopied("shop", 2);
  await issue("backup --backup");
  await done(`token revoke ${first}`);
  if (!endsWithTerminal()) {
    archiver.signal("SIGHUP");
    await says(archiver, /SIGHUP: reading/);
  }
  await isCopied("mail", 3);
  assert.match(await done(`backup ${path("all")}`, own), /mail/);
  await scene.stop(archiver);
  assert.not.match(archiver.stderr, /another program|may not/);
  await done("archive verify @ --quick", { KV_CA_FILE: path("missing") });
});

scenario("only commands that ask a node need the files of a client", async (scope) => {
  const scene = new ArchiveScene(scope, await Cluster.prepare(scope, { size: 1 }));
  const directory = scope.temporaryDirectory();
  const missing = join(directory, "missing");
  const files = { KV_CA_FILE: missing, KV_CERT: missing, KV_TOKEN_FILE: missing };
  for (const line of ["licenses", "secret", `cert ca --out ${directory}/ca`])
    assert.match(await scene.run(line, files), /^0 /);
  assert.not.match(await scene.run(`check --data-dir ${directory}`, files), /KV_/);
  assert.match(await scene.run("get key", files), /^2 kv: KV_CA_FILE: /);
  assert.match(
    await scene.run("archive list @", { KV_S3_SSE_KMS_KEY: "key" }),
    "did you mean KV_S3_SSE_KMS_KEY_ID?",
  );
});

test.run();
