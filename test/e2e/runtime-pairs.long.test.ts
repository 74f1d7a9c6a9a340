/** Encrypted connections between Bun, Deno and Node: all nine pairs. */

import { join } from "node:path";
import { test } from "uvu";
import { root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";

const pairsMs = 18_000;

scenario("each runtime connects to each other one, and to itself", async (scope) => {
  const runtimes = [["bun"], ["deno", "run", "-A"], ["node"]] as const;
  const program = join(root, "test/e2e/pair-program.ts");
  const nodes = [...runtimes, ...runtimes].map(([name, ...words], at) => {
    const command = [join(root, "node_modules/.bin", name), ...words, program, String(at + 1)];
    return new KvProcess(scope, { name: `${name} as node ${at + 1}`, command, input: "pipe" });
  });
  const ports = await Promise.all(
    nodes.map(async (node, at) => {
      const port = Number(await node.says(/^\d+/, { within: pairsMs }));
      return { id: at + 1, port };
    }),
  );
  for (const node of nodes) node.write(`${JSON.stringify(ports)}\n`);
  await Promise.all(nodes.map((node) => node.says(/done/, { within: pairsMs })));
  for (const node of nodes) node.endInput();
});

test.run();
