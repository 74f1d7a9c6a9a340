/** A command that sends one request spends most of its time on its start. These tests count what the start does. */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { mayStartNode } from "../../cmd/serve/heap.ts";
import { Cluster } from "./cluster.ts";
import { cleanEnvironment, commandLineOf } from "./executable.ts";
import { scenario } from "./scope.ts";

const run = promisify(execFile);

/** Runs before the program on Node.js. Prints the loaded modules of the runtime, and the commands whose flags were made. */
const observer = `
  import { promptUsages } from "${new URL("../../repl/parse/usage.ts", import.meta.url).href}";
  const withFlags = new Set();
  for (const [name, usage] of promptUsages) {
    const { get } = Object.getOwnPropertyDescriptor(usage, "flags");
    if (get) Object.defineProperty(usage, "flags", { get: () => withFlags.add(name) && get() });
    else if (usage.family) withFlags.add(name);
  }
  process.on("exit", () => {
    console.error(JSON.stringify({ modules: process.moduleLoadList, withFlags: [...withFlags] }));
  });
`;

scenario(
  "kv delrange loads no HTTP client of the runtime, and makes only its own flags",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const file = join(scope.temporaryDirectory(), "observer.mjs");
    writeFileSync(file, observer);
    const [node, ...source] = commandLineOf("node");
    const env = cleanEnvironment({ KV_ENDPOINTS: `127.0.0.1:${cluster.node(1).httpPort}` });
    const { stderr } = await run(node, ["--import", file, ...source, "delrange", "k"], { env });
    const { modules, withFlags } = JSON.parse(stderr) as Record<"modules" | "withFlags", string[]>;
    assert.ok(modules.includes("NativeModule net"));
    assert.not.ok(modules.includes("NativeModule _http_client"), "node:http is loaded");
    assert.equal(withFlags, ["delrange"]);
  },
);

test("only the start of a node replaces the process", () => {
  const lines = ["", "--nodeid 1", "get k", "--help", "-h", "--version", "-v"];
  assert.equal(
    lines.filter((line) => mayStartNode(line.match(/\S+/g) ?? [])),
    ["", "--nodeid 1"],
  );
});

test.run();
