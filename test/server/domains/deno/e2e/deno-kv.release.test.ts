/** The clients of Deno KV against each node of a cluster. Its nodes run on three runtimes. */

import { symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, electionMs } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { aimed, readmePrograms } from "../../../../e2e/readme-programs.ts";
import { scenario, type Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

const exerciseMs = 60_000;
/** The runtimes have to compile the source of two nodes. */
const sourceStartMs = 60_000;

const commands = {
  deno: ["deno", "run", "-A", "--unstable-kv"],
  node: ["node"],
  bun: ["bun"],
} as const;

function run(scope: Scope, runtime: keyof typeof commands, program: string, url: string) {
  const [name, ...options] = commands[runtime];
  const runs = join(root, "node_modules/.bin", name);
  return new KvProcess(scope, {
    name: `${program} on ${runtime}`,
    command: [runs, ...options, resolve(import.meta.dirname, program), url],
    directory: scope.temporaryDirectory(),
    environment: { DENO_KV_ACCESS_TOKEN: "anything" },
    input: "pipe",
  });
}

scenario(
  "Deno's own client and @deno/kv work through each node, and when the leader dies",
  async (scope) => {
    const cluster = await Cluster.prepare(scope, { forms: ["executable", "node", "deno"] });
    cluster.startAll();
    await cluster.whole(sourceStartMs);
    const runs = cluster.nodes.flatMap(({ id, httpPort }) =>
      (["deno", "node", "bun"] as const).map(async (runtime) => {
        const url = `http://localhost:${httpPort}/deno/${runtime}-${id}`;
        const child = run(scope, runtime, "exercise.ts", url);
        const { code } = await child.endsWithin(exerciseMs);
        assert.is(code, 0, `${runtime} on node ${id}: ${child.stderr}`);
      }),
    );
    await Promise.all(runs);

    await assertManual(scope, cluster);

    const leader = await cluster.leader();
    const other = cluster.nodes.find((node) => node !== leader);
    const child = run(scope, "deno", "writers.ts", `http://localhost:${other?.httpPort}`);
    await until("the writers have started", electionMs, () => child.stdout.includes("started"));
    await leader.kill();
    await cluster.leader(electionMs);
    child.endInput();
    await child.endsWithin(exerciseMs);
    const told = JSON.parse(child.stdout.trimEnd().split("\n").at(-1) ?? "") as {
      readonly acknowledged: number;
      readonly value: number;
      readonly watched: number;
      readonly errors: readonly string[];
    };
    assert.equal(told.errors, []);
    assert.ok(told.acknowledged > 0);
    assert.is(told.value, told.acknowledged);
    assert.is(told.watched, told.value);
    await cluster.assertSameState();
  },
);

/** The programs of the manual's page print what their comments say. */
async function assertManual(scope: Scope, cluster: Cluster): Promise<void> {
  const directory = scope.temporaryDirectory();
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  const programs = readmePrograms("js").filter(({ name }) => name.startsWith("deno-kv"));
  assert.ok(programs.length >= 2);
  for (const { name, code, prints } of programs) {
    const path = join(directory, `${name}.mjs`);
    writeFileSync(path, aimed(code, cluster.nodes));
    const child = run(scope, code.includes("@deno/kv") ? "node" : "deno", path, "");
    const { code: status } = await child.endsWithin(exerciseMs);
    assert.is(status, 0, child.stderr);
    const expected = prints.filter((line) => !line.startsWith("Run it"));
    assert.equal(child.stdout.trimEnd().split("\n"), expected, name);
  }
}

test.run();
