/** A service that was started with wrong flags says so in one line, without the source of kv. */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { serve } from "../../node/service/service.ts";
import { root } from "../e2e/executable.ts";
import { freePorts } from "../e2e/ports.ts";
import { scenario } from "../e2e/scope.ts";
import { patience } from "../faults/form.ts";
import { compileCache } from "../harness/run-file.ts";

const printedBy = (
  flags: readonly string[],
  program = join(root, "examples/counter.ts"),
): Promise<string> =>
  new Promise((resolve) => {
    const runtime = join(root, "node_modules/.bin/node");
    const words = [program, ...flags];
    const env = { ...process.env, NODE_COMPILE_CACHE: compileCache };
    execFile(runtime, words, { env, timeout: patience * 15_000 }, (_, stdout, stderr) =>
      resolve(stdout + stderr),
    );
  });

test("a service names the wrong flag", async () => {
  for (const [flags, sentence] of [
    [[], "--nodeid is missing; use one of 1, 2, 3"],
    [["--nodeid", "9"], "--nodeid 9 is not a node of the cluster; use one of 1, 2, 3"],
  ] as const) {
    const printed = await printedBy(flags);
    assert.match(printed, `[Error: ${sentence}]\n`);
    assert.not.match(printed, / at \S+ \(/);
  }
});

const withOwnFlags = `
import { parseArgs } from "node:util";
import { serve } from ${JSON.stringify(join(root, "node/service/service.ts"))};
const programFlags = { port: { type: "string", default: "3000" }, loud: { type: "boolean", short: "l" } };
const { port, loud } = parseArgs({ options: programFlags, strict: false }).values;
const service = await serve([], { programFlags });
console.log("node", service.id, "has", port, loud);
await service.stop();
`;

scenario("a service leaves the flags of its program alone, and no others", async (scope) => {
  const directory = scope.temporaryDirectory();
  const program = join(directory, "program.mjs");
  writeFileSync(program, withOwnFlags);
  const [raft = 0, http = 0] = await freePorts(2);
  const ofNode = ["--data-dir", directory, "--cluster", `7=127.0.0.1:${raft}/127.0.0.1:${http}`];
  const printed = await printedBy(
    ["--port", "81", "--nodeid", "7", "-l", "file", ...ofNode],
    program,
  );
  assert.match(printed, "node 7 has 81 true\n");
  assert.match(
    await printedBy(["--prot", "81"], program),
    /Unknown option '--prot'.*`programFlags` of `serve`; the flags are --port, --loud, --nodeid/,
  );
});

scenario("a service rejects a misspelling only of a variable that it reads", async (scope) => {
  const program = join(scope.temporaryDirectory(), "program.mjs");
  const printedWith = (name: string) => {
    writeFileSync(program, `process.env.${name} = "x";${withOwnFlags}`);
    return printedBy([], program);
  };
  assert.match(await printedWith("KV_DATADIR"), "did you mean KV_DATA_DIR?");
  assert.match(await printedWith("KV_ENDPOINT"), "--nodeid");
});

scenario("a service prints its flags for --help", async (scope) => {
  const program = join(scope.temporaryDirectory(), "program.mjs");
  writeFileSync(program, withOwnFlags);
  const printed = await printedBy(["--help"], program);
  assert.match(printed, /^Usage: program.mjs \[flags\]\n[^]* --port VALUE\n[^]* --nodeid N +Id of/);
  assert.not.match(printed, "Error");
});

test("a flag without its value is one line, and a service without own flags takes no words", async () => {
  assert.match(await printedBy(["--nodeid", "--http"]), /is ambiguous\. Did you forget/);
  assert.match(await printedBy(["--nodeid", "9", "file"]), "Unexpected argument 'file'");
});

test("options that do not fit the command line say why", async () => {
  const programFlags = { port: { type: "string" } } as const;
  const off = "`serve` reads no flags and no environment variables";
  for (const [options, sentence] of [
    [
      { keyspace: "shop", http: false },
      `id is missing; with the option \`http\`, ${off}; add \`id\``,
    ],
    [{}, `id is missing; with an empty object of options, ${off}`],
    [{ keyspase: "shop" }, "there is no option `keyspase`"],
    [{ programFlags, id: 1 }, `with the option \`id\`, ${off}; remove \`programFlags\``],
    [{ programFlags: ["port"] }, "`programFlags` is invalid; use the form { port: { type:"],
    [{ programFlags: { http: { type: "string" } } }, "--http is a flag of the node"],
  ] as const) {
    assert.match(await serve([], options as never).then(() => "started", String), sentence);
  }
});

test.run();
