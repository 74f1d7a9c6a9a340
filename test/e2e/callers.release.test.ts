/** Calls that share requests, from programs on each runtime, while leaders are killed. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, electionMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const kills = 3;
const runtimes = { node: [], bun: [], deno: ["run", "-A"] } as const;

scenario(
  "64 callers of each program read what they have put while leaders are killed",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
    const program = join(root, "test/e2e/callers-program.ts");
    const programs = Object.entries(runtimes).map(
      ([runtime, words]) =>
        new KvProcess(scope, {
          name: `callers on ${runtime}`,
          command: [
            join(root, "node_modules/.bin", runtime),
            ...words,
            program,
            endpoints,
            `${runtime}/`,
          ],
          input: "pipe",
        }),
    );
    const progress = async (withinMs: number): Promise<void> => {
      const said = programs.map(({ stdout }) => stdout.length);
      await until("every program goes on", withinMs, () =>
        programs.every(({ stdout, ending }, at) => {
          if (ending !== null) throw new Error("a program has ended");
          return stdout.length > (said[at] ?? 0);
        }),
      );
    };
    await progress(20_000);
    for (let kill = 0; kill < kills; kill++) {
      const leader = await cluster.leader();
      await leader.kill();
      await progress(2 * electionMs);
      leader.start();
      await cluster.whole();
    }
    for (const child of programs) child.endInput();
    for (const child of programs) {
      const ending = await child.endsWithin(10_000);
      assert.equal(ending, { code: 0, signal: null }, `${child.name}: ${child.stderr}`);
      assert.match(child.stdout, /done\n$/);
    }
  },
);

test.run();
