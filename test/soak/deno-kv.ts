/**
 * `npm run soak -- deno`: 16 writers of one Deno program add to a counter. They know the cluster by one host name with the
 * addresses of three nodes. First the leader is killed every five seconds, then the nodes are restarted in order.
 *
 * No writer sees an error. After the kills, the counter is at least as high as was acknowledged: Deno repeats a request
 * whose connection broke. After the restarts it is exactly as high.
 *
 * The name is in an `/etc/hosts` that only the program sees. That needs Linux, and the right to mount.
 */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { commandLineOf, root } from "../e2e/executable.ts";
import { freePorts } from "../e2e/ports.ts";
import { KvProcess } from "../e2e/process.ts";
import type { Scope } from "../e2e/scope.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { kills, restarts } = numbers({ kills: 12, restarts: 2 });
const killEveryMs = 5_000;
const name = "kv.test";
const ids = [1, 2, 3] as const;
const hostOf = (id: number): string => `127.0.0.${id}`;

class Nodes {
  readonly #scope: Scope;
  readonly #ports: readonly [raft: number, http: number];
  readonly #directory: string;
  readonly #running = new Map<number, KvProcess>();

  constructor(scope: Scope, ports: readonly [number, number]) {
    this.#scope = scope;
    this.#ports = ports;
    this.#directory = scope.temporaryDirectory();
  }

  start(id: number): void {
    const [raft, http] = this.#ports;
    const spec = ids.map((each) => `${each}=${hostOf(each)}:${raft}/${hostOf(each)}:${http}`);
    const flags = ["--data-dir", this.#directory, "--cluster", spec.join(","), "--no-repl"];
    const command = [...commandLineOf("executable"), "--nodeid", String(id), ...flags];
    const options = { name: `node ${id}`, command: [...command, "--allowed-hosts", name] };
    this.#running.set(id, new KvProcess(this.#scope, options));
  }

  async end(id: number, signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    this.#running.get(id)?.signal(signal);
    await this.#running.get(id)?.endsWithin(10_000);
  }

  /** Returns the leader when all nodes follow it. */
  whole(): Promise<number> {
    return until("all nodes follow one leader", 60_000, async () => {
      const leaders = await Promise.all(
        ids.map(async (id) => {
          const answer = await fetch(`http://${hostOf(id)}:${this.#ports[1]}/v1/status`);
          return ((await answer.json()) as { readonly leaderId: number | null }).leaderId;
        }),
      );
      return new Set(leaders).size === 1 ? leaders[0] : null;
    });
  }
}

interface Told {
  readonly acknowledged: number;
  readonly value: number;
  readonly watched: number;
  readonly errors: readonly string[];
}

/** Writers add while `disturb` runs. */
async function count(
  scope: Scope,
  { url, hosts }: { readonly url: string; readonly hosts: string },
  disturb: () => Promise<void>,
) {
  const mounted = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts];
  const deno = [join(root, "node_modules/.bin/deno"), "run", "-A", "--unstable-kv"];
  const writers = new KvProcess(scope, {
    name: "the writers",
    command: [...mounted, ...deno, join(root, "test/server/domains/deno/e2e/writers.ts"), url],
    environment: { DENO_KV_ACCESS_TOKEN: "any" },
    input: "pipe",
  });
  await until("the writers have started", 30_000, () => writers.stdout.includes("started"));
  await disturb();
  writers.endInput();
  await writers.endsWithin(60_000);
  const last = writers.stdout.trimEnd().split("\n").at(-1) ?? "";
  console.log(last);
  const told = JSON.parse(last) as Told;
  assert.equal(told.errors, []);
  assert.is(told.watched, told.value);
  return told;
}

await run(async (scope) => {
  const hosts = join(scope.temporaryDirectory(), "hosts");
  writeFileSync(hosts, ids.map((id) => `${hostOf(id)} ${name}\n`).join(""));
  if (spawnSync("unshare", ["-m", "true"]).status !== 0) {
    throw new Error("this machine does not allow `unshare -m`, which gives the name its addresses");
  }
  const [raft = 0, http = 0] = await freePorts(2);
  const nodes = new Nodes(scope, [raft, http]);
  for (const id of ids) nodes.start(id);
  await nodes.whole();
  const startMs = performance.now();

  const killed = await count(
    scope,
    { url: `http://${name}:${http}/deno/kills`, hosts },
    async () => {
      for (let round = 0; round < kills; round++) {
        const leader = await nodes.whole();
        await nodes.end(leader, "SIGKILL");
        await pauseFor(killEveryMs / 2);
        nodes.start(leader);
        await pauseFor(killEveryMs / 2);
      }
      await nodes.whole();
    },
  );
  assert.ok(killed.value >= killed.acknowledged, "an acknowledged write is lost");

  const url = `http://${name}:${http}/deno/restarts`;
  const restarted = await count(scope, { url, hosts }, async () => {
    for (let round = 0; round < restarts; round++) {
      for (const id of ids) {
        await nodes.end(id, "SIGTERM");
        nodes.start(id);
        await nodes.whole();
      }
    }
  });
  assert.is(restarted.value, restarted.acknowledged, "a restart has lost or doubled a write");
  console.log(`${kills} kills and ${3 * restarts} restarts in ${secondsSince(startMs)}`);
});
