/**
 * The shell examples of the manuals of 5eab9d2 and 1cac0c90 print what they printed then, and every name of a released version
 * that a program may use is still there. With KV_REWRITE=1 the output is recorded anew and the names are added,
 * which is right on a commit that is released.
 */

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as client from "../../client/client.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { cleanEnvironment, executable, root } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import {
  assertShardsCaughtUp,
  standbyInfoAt,
  startStandby,
  urlOfNode,
} from "../e2e/standby-scene.ts";
import { inTime, until } from "../e2e/wait.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { namesIn } from "./names.ts";
import { scenario, type Scope, shared } from "../e2e/scope.ts";
import { serviceProgram } from "./service-program.ts";
import { objectsKeyspace, objectsLayout, TallyCaller, tallyService } from "./upgrade-service.ts";
import { formatTranscript, parseTranscript } from "./shell-transcript.ts";

const path = join(root, "test/released/manual.txt");
const namesPath = join(root, "test/released/names.txt");
const isRewriting = process.env["KV_REWRITE"] === "1";
const commandMs = 20_000;

/** Options of every curl: no progress, and the status after the body. */
const curlrc = 'silent\nwrite-out = "\\n(status %{http_code})\\n"\n';

/** Where the manual and this test say the same thing differently. */
interface Place {
  readonly manual: string;
  readonly real: string;
}

function placesOf(nodes: readonly ClusterNode[]): Place[] {
  return nodes.flatMap(({ id, httpPort, raftPort }) => [
    { manual: `localhost:800${id}`, real: `127.0.0.1:${httpPort}` },
    { manual: `127.0.0.1:800${id}`, real: `127.0.0.1:${httpPort}` },
    { manual: `127.0.0.1:6300${id}`, real: `127.0.0.1:${raftPort}` },
  ]);
}

class Shell {
  readonly #directory: string;
  readonly #places: readonly Place[];
  readonly #environment: Record<string, string>;

  constructor(scope: Scope, nodes: readonly ClusterNode[]) {
    this.#directory = scope.temporaryDirectory();
    this.#places = placesOf(nodes);
    const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
    this.#environment = { CURL_HOME: this.#directory, KV_ENDPOINTS: endpoints.join(",") };
    writeFileSync(join(this.#directory, ".curlrc"), curlrc);
    symlinkSync(executable, join(this.#directory, "kv"));
  }

  /** The lines on standard output, without what differs from run to run, and the exit code. */
  async run(command: string): Promise<string[]> {
    const real = this.#places.reduce(
      (text, { manual, real: to }) => text.replaceAll(manual, to),
      command,
    );
    const child = spawn("sh", ["-c", real], {
      cwd: this.#directory,
      env: cleanEnvironment(this.#environment),
      stdio: ["ignore", "pipe", "ignore"],
    });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
    const [code] = (await inTime(command, commandMs, once(child, "close"))) as [number | null];
    this.#remember(output);
    const lines = this.#steady(output)
      .split("\n")
      .filter((line) => line !== "");
    return code === 0 ? lines : [...lines, `(exit code ${code})`];
  }

  /** Later commands find the last revision, token and lease in variables of these names. */
  #remember(output: string): void {
    for (const [, name = "", number = ""] of output.matchAll(
      /\b(revision|token|lease|id)"?[: ](\d+)/g,
    )) {
      this.#environment[name === "id" ? "LEASE" : name.toUpperCase()] = number;
    }
  }

  #steady(output: string): string {
    const text = this.#places.reduce((now, { manual, real }) => {
      return now.replaceAll(real, manual);
    }, output);
    return text
      .replaceAll(/"(\w*revision|token|lease|id|remainingMs|ttlMs)":\d+/gi, '"$1":0')
      .replaceAll(/\b(revision:?|token|lease|id:|ETag:) "?\d+"?/gi, "$1 N")
      .replaceAll(/"(title|detail|incarnation|cursor)":"(?:\\.|[^"\\])*"/g, '"$1":"…"')
      .replaceAll(/\bgoes in .*/g, "goes in …");
  }
}

/** Whether `now` says all that `released` said. A JSON object may have more fields than it had. */
function says(now: unknown, released: unknown): boolean {
  if (typeof released !== "object" || released === null) return now === released;
  if (typeof now !== "object" || now === null) return false;
  if (Array.isArray(released) && (!Array.isArray(now) || now.length !== released.length))
    return false;
  return Object.entries(released).every(([key, value]) => {
    return says((now as Record<string, unknown>)[key], value);
  });
}

const parsed = (line: string): unknown => (line.startsWith("{") ? JSON.parse(line) : line);

/** Some metrics and fields exist only with shards, a quota, objects, or a standby of those. */
async function namesOfService(scope: Scope): Promise<string[]> {
  const source = await Cluster.prepare(scope, { size: 1 });
  const node = source.node(1);
  node.program = serviceProgram(scope, tallyService, root);
  node.start();
  await source.whole();
  const settings = { replicas: 1, shards: objectsLayout.shards, maxBytes: 1e9 };
  await createKeyspaceAt(node, { name: objectsKeyspace, ...settings });
  const standby = await startStandby(scope, node);
  const caller = new TallyCaller(client, [urlOfNode(node)], "names");
  await caller.stop();
  await assertShardsCaughtUp(standby, source);
  await until("the standby knows the lag of each shard", commandMs, async () => {
    return (await standbyInfoAt(standby)).shards?.every(({ lagMs }) => lagMs !== null);
  });
  return namesIn(node, standby);
}

const cluster = shared((scope) => Cluster.start(scope));

scenario("the shell examples of the released manual print what they did", async (scope) => {
  if (spawnSync("curl", ["--version"]).status !== 0) return lacksProgram("there is no curl");
  const shell = new Shell(scope, cluster().nodes);
  const parts = parseTranscript(readFileSync(path, "utf8"));
  const wrong: string[] = [];
  for (const part of parts) {
    if ("prose" in part) continue;
    const prints = await shell.run(part.command);
    if (isRewriting) part.released = prints;
    const expected = part.corrected?.prints ?? part.released;
    if (says(prints.map(parsed), expected.map(parsed))) continue;
    wrong.push([`$ ${part.command}`, ...prints, "  but expected:", ...expected].join("\n"));
  }
  if (isRewriting) writeFileSync(path, formatTranscript(parts));
  else assert.is(wrong.join("\n\n"), "");
});

scenario(
  "every released command, flag, export, route, field and metric is still there, and parameters keep their types",
  async (scope) => {
    const leader = await cluster().leader();
    const flags = ["--follow", `http://127.0.0.1:${leader.httpPort}`];
    const standby = (await Cluster.prepare(scope, { size: 1, flags })).node(1);
    standby.start();
    await leader.mustPut("key", "value");
    await until("the standby knows its lag", commandMs, async () => {
      return typeof (await standby.ask("GET", "/v1/standby")).json()["lagMs"] === "number";
    });
    const names = [...(await namesIn(leader, standby)), ...(await namesOfService(scope))];
    const released = readFileSync(namesPath, "utf8").trimEnd().split("\n");
    if (isRewriting)
      return writeFileSync(
        namesPath,
        `${[...new Set([...released, ...names])].sort().join("\n")}\n`,
      );
    assert.equal(
      released.filter((name) => !names.includes(name)),
      [],
    );
  },
);

test.run();
