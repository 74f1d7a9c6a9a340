/**
 * The code in the manual of 2.0.0 compiles and runs with the package of this version. `programs.long.test.ts` runs the
 * whole programs in the language `ts`, and `manual-commands.release.test.ts` the commands.
 */

import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { builtInPorts, Cluster } from "../e2e/cluster.ts";
import { lastRelease, root } from "../e2e/executable.ts";
import { freePorts } from "../e2e/ports.ts";
import { finish, mustRun, packedArchive, toolsEnvironment, typeChecker } from "../e2e/package.ts";
import { KvProcess } from "../e2e/process.ts";
import { aimed, libraries } from "../e2e/readme-programs.ts";
import { Scope, shared } from "../e2e/scope.ts";
import { toolModules } from "../server/domains/streams/e2e/packages.ts";
import { followTutorial, tutorialBlocks, withVersions } from "../e2e/tutorial.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { pageAt } from "../style/manual.ts";
import { checkOutReleased } from "./history.ts";
import { type FragmentProgram, fragmentPrograms } from "./manual-fragments.ts";
import { examplesIn, manualTest } from "./manual.ts";
import { claimBuiltInPorts, portsInUse } from "./stored-scene.ts";

const programMs = 60_000;

const packages = shared(async (scope) => {
  const project = scope.temporaryDirectory();
  const ofTutorial = withVersions("npm init --yes\nnpm install hono @hono/node-server");
  await mustRun(scope, project, ["sh", "-ec", ofTutorial]);
  const directory = join(project, "node_modules");
  for (const name of ["kv", ".bin", "@deno"]) mkdirSync(join(directory, name), { recursive: true });
  const archive = await packedArchive(scope);
  await mustRun(scope, join(directory, "kv"), ["tar", "-xzf", archive, "--strip-components=1"]);
  symlinkSync("../kv/cmd/bin.js", join(directory, ".bin/kv"));
  for (const name of [...libraries, "@types"])
    symlinkSync(join(root, "node_modules", name), join(directory, name));
  symlinkSync(join(toolModules, "@durable-streams"), join(directory, "@durable-streams"));
  return directory;
});

/** Returns a project with the package of this version, and these files. */
function projectOf(scope: Scope, files: Iterable<readonly [name: string, code: string]>): string {
  const directory = scope.temporaryDirectory();
  symlinkSync(packages(), join(directory, "node_modules"));
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  for (const [name, code] of files) writeFileSync(join(directory, name), code);
  return directory;
}

/** `used` gets the names of the examples in these programs. */
function fragmentsOf(manual: string, used = new Set<string>()): [string, FragmentProgram][] {
  const codes = new Map(examplesIn(manual).map(({ name, code }) => [name, code]));
  const example = (name: string): string => {
    used.add(name);
    return must(codes.get(name), `the manual has ${name}`);
  };
  return Object.entries(fragmentPrograms(example));
}

manualTest(
  "each example of 2.0.0 is run, or the manual of this version has it too",
  (_, manual) => {
    const used = new Set<string>();
    fragmentsOf(manual, used);
    // These need Go or generated clients, and `test/e2e/languages` runs them.
    const text = pageAt("docs/use/languages.md").text + pageAt("examples/greeting.go").text;
    const others = ["ts", "console", "sh", "text", "json", "yaml", "haproxy", "nginx"];
    const left = examplesIn(manual).filter(
      ({ name, language, code }) =>
        !(
          others.includes(language) ||
          name.startsWith("tutorial-") ||
          used.has(name) ||
          text.includes(code)
        ),
    );
    assert.equal(left, []);
  },
);

manualTest("the TypeScript of the manual and of `examples` compiles", async (scope, manual) => {
  const examples = examplesIn(manual);
  const project = projectOf(scope, [
    ...examples.flatMap(({ name, language, code }) =>
      language === "ts" ? [[`${name}.ts`, code] as const] : [],
    ),
    ...fragmentsOf(manual).map(([name, { code }]) => [name, code] as const),
  ]);
  cpSync(join(checkOutReleased(scope, lastRelease), "examples"), join(project, "examples"), {
    recursive: true,
  });
  mkdirSync(join(project, "tutorial"));
  for (const { name, code } of examples) {
    const [, file] = name.startsWith("tutorial-") ? (/^\/\/ (\S+)\n/.exec(code) ?? []) : [];
    if (file !== undefined) writeFileSync(join(project, "tutorial", file), code);
  }
  const files = [".", "examples", "tutorial"]
    .flatMap((folder) => readdirSync(join(project, folder)).map((name) => join(folder, name)))
    .filter((path) => path.endsWith(".ts"));
  assert.ok(files.length > 80, `${files.length} files`);
  const { output } = await finish(scope, project, [
    ...[...typeChecker, "--ignoreConfig", "--noEmit", "--strict", "--allowImportingTsExtensions"],
    ...["--skipLibCheck", "--pretty", "false", "--module", "nodenext", "--target", "esnext"],
    ...["--types", "node", ...files],
  ]);
  assert.is(output, "");
});

/** Runs one of the programs until it has printed its lines, or has ended. */
async function assertPrints(
  scope: Scope,
  [file, { prints, cluster: kind, command = ["node"], requirements }]: [string, FragmentProgram],
  files: readonly (readonly [string, string])[],
): Promise<void> {
  if (prints === null) return;
  if (requirements !== undefined) {
    const directory = scope.temporaryDirectory();
    await mustRun(scope, directory, ["python3", "-m", "venv", "."]);
    await mustRun(scope, directory, [
      "bin/pip",
      "install",
      "-q",
      "--no-compile",
      "-r",
      requirements,
    ]);
    command = [join(directory, "bin/python"), "-u"];
  }
  if (kind === "built-in" && !(await claimBuiltInPorts(scope))) return skipped(portsInUse);
  const options = kind === "built-in" ? { ports: builtInPorts } : { size: 1 };
  const cluster = await Cluster.prepare(scope, options);
  if (kind === "built-in") for (const id of [2, 3]) cluster.node(id).start();
  if (kind === "running") {
    cluster.startAll();
    await cluster.whole();
  }
  const nodes = [cluster.node(1)];
  const project = projectOf(
    scope,
    files.map(([name, code]) => [
      name,
      aimed(code.replaceAll(/(?<=localhost:800)[23]/g, "1"), nodes),
    ]),
  );
  const settings = kind === undefined ? { KV_NODEID: "1", KV_CLUSTER: cluster.spec } : {};
  const child = new KvProcess(scope, {
    name: file,
    command: [...command, file],
    directory: project,
    environment: { ...toolsEnvironment, ...settings, DENO_KV_ACCESS_TOKEN: "any" },
  });
  const lines = (): string[] => child.stdout.split("\n").slice(0, -1);
  await until(
    `${file} prints`,
    programMs,
    () => !child.isRunning || lines().length >= prints.length,
  );
  assert.equal(lines(), prints, `${file} prints ${JSON.stringify(lines())}\n${child.stderr}`);
}

manualTest("the parts of programs in the manual do what it says", async (scope, manual) => {
  const programs = fragmentsOf(manual);
  const worker = pageAt("examples/worker.py", checkOutReleased(scope, lastRelease)).text;
  const files = programs.map(([name, { code }]) => [name, code] as const);
  const failures: string[] = [];
  for (const program of programs) {
    const own = new Scope();
    try {
      await assertPrints(own, program, [...files, ["worker.py", worker]]);
    } catch (error) {
      failures.push(String(error));
    } finally {
      await own.end();
    }
  }
  assert.ok(failures.length === 0, failures.join("\n\n"));
});

manualTest("the tutorial works after its installation", async (scope, manual) => {
  const blocks = tutorialBlocks(manual).slice(3);
  const free = { cluster: await Cluster.prepare(scope), ports: await freePorts(3) };
  await followTutorial(scope, projectOf(scope, []), { blocks, ...free });
});

test.run();
