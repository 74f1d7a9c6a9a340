/** The package installs into empty projects, and works there on every runtime and for the compiler. */

import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { assertPutAndGet, runtimeCommands, startInstalledNode } from "./installed-package.ts";
import {
  finish,
  installedSource,
  mustRun,
  packedArchive,
  projectWith,
  typeChecker,
} from "./package.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";

const installed = shared(async (scope) => {
  const source = await installedSource(scope);
  const archive = await packedArchive(scope);
  return { source, project: await projectWith(scope, ["npm", "install", archive]) };
});

scenario("a package that cannot be written leaves the manifest as it is", async (scope) => {
  const { source } = installed();
  const before = readFileSync(join(source, "package.json"), "utf8");
  const command = ["npm", "pack", "--pack-destination", join(source, "missing")];
  const { code, output } = await finish(scope, source, command);
  assert.is(code, 1);
  assert.match(output, /missing is not a directory; create it first/);
  assert.is(readFileSync(join(source, "package.json"), "utf8"), before);
});

scenario(
  "a program with `import` runs in a new project after the commands of the manual",
  async (scope) => {
    const directory = scope.temporaryDirectory();
    await mustRun(scope, directory, ["npm", "init", "-y"]);
    symlinkSync(join(installed().project, "node_modules"), join(directory, "node_modules"));
    const program = 'import { connect } from "kv/client";\nconsole.log(typeof connect);\n';
    writeFileSync(join(directory, "hello.ts"), program);
    const run = () => finish(scope, directory, ["node", "hello.ts"]);
    assert.match((await run()).output, "Cannot use import statement");
    const manual = readFileSync(join(root, "docs/start/install.md"), "utf8");
    for (const line of manual.match(/^npm pkg set \S+/gm) ?? [])
      await mustRun(scope, directory, line.split(" "));
    assert.equal(await run(), { code: 0, output: "function\n" });
  },
);

scenario("the archive has no dependency, and is small", async () => {
  const { project } = installed();
  const packages = readdirSync(join(project, "node_modules")).filter(
    (name) => !name.startsWith("."),
  );
  assert.equal(packages, ["kv"]);
  const files = readdirSync(join(project, "node_modules/kv"), {
    recursive: true,
    encoding: "utf8",
  });
  assert.equal(
    files.filter((name) => name.endsWith(".ts") && !name.endsWith(".d.ts")),
    [],
  );
  const sizes = files.map((name) => statSync(join(project, "node_modules/kv", name)).size);
  const megabytes = sizes.reduce((sum, size) => sum + size) / 1e6;
  const manual = readFileSync(join(root, "docs/start/install.md"), "utf8");
  const stated = Number(/The package has about (\d+) MB/.exec(manual)?.[1]);
  // A figure that was rounded correctly holds for at least half a megabyte in each direction.
  assert.ok(
    Math.abs(stated - megabytes) < 1,
    `the package has ${megabytes.toFixed(2)} MB: write ${Math.round(megabytes)} in docs/start/install.md`,
  );
});

scenario(
  "the installed program runs a node, and the library works on every runtime",
  async (scope) => {
    const { project } = installed();
    const address = await startInstalledNode(scope, project);
    await assertPutAndGet(scope, { project, address, on: ["node", "bun", "deno"] });
    const bundle = ["module.mjs", "--target", "browser", "--outfile", "bundle.mjs"];
    await mustRun(scope, project, ["bun", "build", ...bundle]);
    const command = ["node", "bundle.mjs", address, "bundle"];
    assert.is(await mustRun(scope, project, command), "from a package true\n");
  },
);

const loginProgram = `
import { betterAuth } from "better-auth";
import { connect } from "kv/client";
import { database } from "kv/client/better-auth";

async function main(address: string, email: string): Promise<void> {
  const kv = connect(address, { timeout: "10s" });
  const auth = betterAuth({
    database: database(kv),
    emailAndPassword: { enabled: true },
    logger: { disabled: true },
  });
  const body = { name: "Ada", email, password: "a long password" };
  await auth.api.signUpEmail({ body });
  const found: string = (await auth.api.signInEmail({ body })).user.email;
  console.log(found === email);
}
void main("ADDRESS", crypto.randomUUID() + "@example.org");
`;

const withoutBetterAuth = `
import { database, secondaryStorage } from "kv/client/better-auth";
const error = await database({})({}).count({ model: "user" }).catch((reason) => reason);
console.log(typeof secondaryStorage, error.message);
`;

scenario(
  "the database of Better Auth works, and only its calls need that package",
  async (scope) => {
    const { project } = installed();
    writeFileSync(join(project, "without.mjs"), withoutBetterAuth);
    await mustRun(scope, project, ["bun", "build", "without.mjs", "--outfile", "bundled.mjs"]);
    for (const file of ["without.mjs", "bundled.mjs"]) {
      const printed = await mustRun(scope, project, ["node", file]);
      assert.match(printed, /^function the package better-auth cannot be loaded.*; install it/);
    }
    const directory = scope.temporaryDirectory();
    const modules = join(directory, "node_modules");
    cpSync(join(project, "node_modules/kv"), join(modules, "kv"), { recursive: true });
    symlinkSync(join(root, "node_modules/better-auth"), join(modules, "better-auth"));
    const program = loginProgram.replace("ADDRESS", await startInstalledNode(scope, project));
    for (const file of ["module.mts", "script.cts"]) writeFileSync(join(directory, file), program);
    await mustRun(scope, directory, [
      ...[...typeChecker, "--ignoreConfig", "--strict", "--exactOptionalPropertyTypes"],
      ...["--skipLibCheck", "--module", "nodenext", "--types", "", "module.mts", "script.cts"],
    ]);
    for (const file of ["module.mjs", "script.cjs"])
      assert.is(await mustRun(scope, directory, ["node", file]), "true\n", file);
  },
);

scenario("the installed program prints its licenses, without a runtime", async (scope) => {
  const command = ["node", "node_modules/.bin/kv", "licenses"];
  const printed = await mustRun(scope, installed().project, command);
  assert.ok(printed.startsWith("kv: MIT\n") && printed.includes("\nhono "));
  assert.not.ok(printed.includes("JavaScriptCore"));
});

/** `KvError` comes from another copy of the client than the error. */
const embedding = `
import { startNode } from "kv/node";
import { KvError } from "kv/client";
const [cluster, dataDir] = process.argv.slice(2);
const node = await startNode({ id: 1, cluster, dataDir, log: () => {} });
await node.kv.put("greeting", "hello");
const error = await node.kv.put("greeting", "hi", { ifNoneMatch: "*" }).catch((reason) => reason);
console.log((await node.kv.get("greeting")).text(), KvError.is(error, "condition_failed"));
await node.stop();
`;

scenario("a program runs a node with the installed package", async (scope) => {
  const { project } = installed();
  writeFileSync(join(project, "embedding.mjs"), embedding);
  for (const runtime of ["node", "bun"] as const) {
    const { spec, dataDirectory } = await Cluster.prepare(scope, { size: 1 });
    const command = [...runtimeCommands[runtime], "embedding.mjs", spec, dataDirectory];
    assert.is(await mustRun(scope, project, command), "hello true\n", command.join(" "));
  }
});

const simulating = `
import { simulate } from "kv/testing";
await simulate({ seeds: 1 }, async (lab) => {
  await lab.kv.put("greeting", "hello");
  lab.leader.kill();
  console.log((await lab.kv.get("greeting")).text());
});
`;

scenario("the installed package simulates a cluster", async (scope) => {
  const { project } = installed();
  writeFileSync(join(project, "simulating.mjs"), simulating);
  for (const runtime of ["node", "bun", "deno"] as const) {
    const command = [...runtimeCommands[runtime], "simulating.mjs"];
    assert.is(await mustRun(scope, project, command), "hello\n", command.join(" "));
  }
});

scenario("the installed program runs a cluster", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const program = join(installed().project, "node_modules/.bin/kv");
  const words = ["cluster", "--data-dir", cluster.dataDirectory, "--cluster", cluster.spec];
  const command = [join(root, "node_modules/.bin/node"), program, ...words, "--no-repl"];
  const child = new KvProcess(scope, { name: "the installed cluster", command });
  await until("the nodes are ready", formationMs, async () => {
    assert.ok(child.isRunning, child.stderr);
    const ready = await Promise.all(cluster.nodes.map((node) => node.isReady()));
    return ready.every(Boolean);
  });
});

/** As strict as a project can be: the declarations of packages are checked too. */
const typedProgram = `
import { connect, json, KvError, type Entry } from "kv/client";
import { database, secondaryStorage } from "kv/client/better-auth";
import { sessionStore } from "kv/client/express-session";
import { keyvStore } from "kv/client/keyv";
import { rateLimiter } from "kv/client/rate-limiter-flexible";

async function main(): Promise<void> {
  const kv = connect(["localhost:8001"], { timeout: "5s" });
  const entry: Entry | undefined = await kv.get("greeting");
  const users = kv.typed(json<{ readonly age: number }>(), "user/");
  const age: number | undefined = (await users.get("ada"))?.value.age;
  const { results } = await kv.txn().do({ op: "incr", key: "n" }, { op: "get", key: "n" }).commit();
  const counted: Entry | undefined = results[1].entry;
  const mirrored: number | undefined = (await users.mirror()).get("ada")?.value.age;
  // @ts-expect-error An entry is no number: the types are there, and not "any".
  const wrong: number = await kv.get("greeting");
  void [entry, age, wrong, counted, mirrored, KvError, keyvStore(kv), secondaryStorage(kv)];
  void [sessionStore, rateLimiter, database(kv, { transaction: true })];
}
void main();
`;
const typedModule = `
import type { Client } from "kv/client";
import { startNode } from "kv/node";
import { object, serve } from "kv/service";
import { simulate } from "kv/testing";
const counter = object("counter", { value: 0 }, {
  add: (self, by: number = 1) => (self.state.value += by),
});
export const added: number = await (await serve([counter])).get(counter, "visits").add(2);
await simulate({ objects: [counter], seeds: 2 }, async (lab) => {
  const visits: number = await lab.get(counter, "visits").add();
  const client: Client = lab.leader.kv;
  void [visits, client];
});
export const embedded: Client = (await startNode({ id: 1 })).kv;
// @ts-expect-error An id is a number.
void startNode({ id: "1" });
`;

scenario(
  "programs type-check with every module resolution, with and without DOM types",
  async (scope) => {
    const { project } = installed();
    const packed = readFileSync(join(project, "node_modules/kv/package.json"), "utf8");
    const { exports } = JSON.parse(packed) as { exports: Readonly<Record<string, object>> };
    const importsFor = (condition: string): string =>
      Object.entries(exports)
        .filter(([, files]) => Object.hasOwn(files, condition))
        .map(([name]) => `import "kv${name.slice(1)}";\n`)
        .join("");
    writeFileSync(join(project, "module.mts"), importsFor("import") + typedProgram + typedModule);
    writeFileSync(join(project, "script.cts"), importsFor("require") + typedProgram);
    for (const [module, resolution, files] of [
      ["nodenext", "nodenext", ["module.mts", "script.cts"]],
      ["node16", "node16", ["module.mts", "script.cts"]],
      ["esnext", "bundler", ["module.mts"]],
    ] as const) {
      for (const lib of ["es2022", "es2022,dom"]) {
        await mustRun(scope, project, [
          ...[...typeChecker, "--ignoreConfig", "--noEmit", "--strict", "--skipLibCheck", "false"],
          ...["--module", module, "--moduleResolution", resolution, "--target", "es2022"],
          ...["--lib", lib, "--types", "", ...files],
        ]);
      }
    }
  },
);

scenario(
  "from a git URL, Bun runs the source, and the first start builds the rest",
  async (scope) => {
    const { source, project: other } = installed();
    const project = await projectWith(scope, ["bun", "add", `git+file://${source}`]);
    const address = await startInstalledNode(scope, other);
    await assertPutAndGet(scope, { project, address, on: ["bun"] });

    const program = join(project, "node_modules/.bin/kv");
    const node = join(root, "node_modules/node/bin/node");
    const withoutBun = ["env", "PATH=/nowhere", node, program, "--version"];
    const { code, output } = await finish(scope, project, withoutBun);
    assert.is(code, 1);
    assert.match(output, /\nkv: .* the program `bun` is not found; install Bun, or kv with npm\n$/);

    assert.match(await mustRun(scope, project, [program, "--version"]), /builds .*\nkv\/.* node-/);
    await assertPutAndGet(scope, {
      project,
      address: await startInstalledNode(scope, project),
      on: ["node"],
    });
    const next = await projectWith(scope, ["bun", "add", `git+file://${source}`]);
    await assertPutAndGet(scope, { project: next, address, on: ["bun"] });
  },
);

scenario("a folder that is linked works without a build", async (scope) => {
  const { source, project: other } = installed();
  const project = await projectWith(scope, ["npm", "install", source]);
  const address = await startInstalledNode(scope, other);
  await assertPutAndGet(scope, { project, address, on: ["node", "bun"] });
});

scenario("the command of a folder that is not built says what to do", async (scope) => {
  const folder = scope.temporaryDirectory();
  await mustRun(scope, folder, ["git", "clone", "--quiet", installed().source, "."]);
  const { code, output } = await finish(scope, folder, ["cmd/bin.js", "--version"]);
  assert.is(code, 1);
  assert.match(output, /^kv: .* is not built; run `npm run build` there, and start its `.\/kv`\n$/);
});

scenario("a package whose name is taken is not published", async (scope) => {
  const check = ["node", "scripts/package.ts", "--check-name"];
  const taken = await finish(scope, root, ["env", "-u", "npm_config_registry", ...check]);
  assert.is(taken.code, 1);
  assert.match(
    taken.output,
    /^kv: .* "kv" is another package; change `name` in package.json .*\n$/,
  );
  const own = ["env", "npm_config_registry=http://localhost:1/", ...check];
  assert.is(await mustRun(scope, root, own), "");
});

scenario("a release for an unknown platform names the known ones", async (scope) => {
  const { code, output } = await finish(scope, root, ["node", "scripts/release.ts", "plan9"]);
  assert.is(code, 2);
  assert.match(output, /^release: there is no platform "plan9"; there are linux-x64, .*\n$/);
});

scenario("a release deletes only the files of the last one", async (scope) => {
  const release = join(installed().source, "release");
  mkdirSync(release, { recursive: true });
  writeFileSync(join(release, "notes.txt"), "mine");
  const command = ["npm", "run", "--silent", "release", "--", ownPlatform];
  const { code, output } = await finish(scope, installed().source, command);
  assert.is(code, 1);
  assert.match(output, /^release: release\/notes.txt is in the way, .*; move it .*\n$/);
  rmSync(join(release, "notes.txt"));
});

const ownPlatform = `${process.platform}-${process.arch}`;
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  readonly version: string;
};

/** Makes a release for one platform, and returns the path of the executable. */
async function released(scope: Scope, platform: string): Promise<string> {
  const { source } = installed();
  const name = `kv-${version}-${platform}${platform.startsWith("windows") ? ".exe" : ""}`;
  const command = ["npm", "run", "--silent", "release", "--", platform];
  assert.is(await mustRun(scope, source, command), `release/${name}\nrelease/SHA256SUMS\n`);
  const release = join(source, "release");
  assert.equal(readdirSync(release).sort(), ["SHA256SUMS", name]);
  const hash = createHash("sha256").update(readFileSync(join(release, name)));
  const sums = readFileSync(join(release, "SHA256SUMS"), "utf8");
  assert.is(sums, `${hash.digest("hex")}  ${name}\n`);
  return join(release, name);
}

scenario("a release has an executable that runs, with its checksum", async (scope) => {
  const folder = scope.temporaryDirectory();
  writeFileSync(join(folder, "bunfig.toml"), 'preload = ["./missing.js"]');
  const answer = await mustRun(scope, folder, [await released(scope, ownPlatform), "--version"]);
  assert.ok(answer.startsWith(`kv/${version} `), answer);
});

scenario("a renamed package is released twice, and its archive is named rightly", async (scope) => {
  const source = await installedSource(scope);
  // Without `prepack` the archive has no program, but the same name.
  await mustRun(scope, source, ["npm", "pkg", "delete", "scripts.prepack"]);
  await mustRun(scope, source, ["npm", "pkg", "set", "name=@example/kv"]);
  for (const _ of ["first", "second"]) {
    const printed = await mustRun(scope, source, ["node", "scripts/release.ts", "package"]);
    assert.is(printed, `release/example-kv-${version}.tgz\nrelease/SHA256SUMS\n`);
  }
});

scenario("a release has executables for other systems", async (scope) => {
  const cache = (await mustRun(scope, root, ["bun", "pm", "cache"])).trim();
  const names = existsSync(cache) ? readdirSync(cache) : [];
  if (!names.some((name) => name.startsWith("bun-windows-x64-v"))) {
    return skipped("Bun has not downloaded the runtime of another system");
  }
  const executable = readFileSync(await released(scope, "windows-x64"));
  assert.is(executable.subarray(0, 2).toString(), "MZ");
});

test.run();
