/** Objects in the installed package: their definitions bundle without the server. */

import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Kind } from "../../../../../client/client.ts";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Browser, findBrowser } from "../../../../e2e/browser.ts";
import { Cluster, formationMs } from "../../../../e2e/cluster.ts";
import { root } from "../../../../e2e/executable.ts";
import {
  finish,
  mustRun,
  packedArchive,
  projectWith,
  typeChecker,
} from "../../../../e2e/package.ts";
import { freePorts } from "../../../../e2e/ports.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { scenario, shared, type Scope } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";

type Cart = Kind<object, { add(self: never, article: string, cents: number): number }>;

const tools = ["esbuild@0.28.2", "vite@8.4.6", "valibot@1.6.0", "zod@4.7.4", "@types/node@26.6.13"];

/** The cart of `examples/shop.ts`, with more methods. */
const definition = `
import { object, Refusal } from "kv/object";
import * as v from "valibot";
export const cart = object("cart", { cents: 0, isPaid: false }, {
  add({ state }, article: string, cents: number) {
    if (state.isPaid) throw new Refusal("this cart is paid", { code: "paid", data: { article } });
    return (state.cents += cents);
  },
  pay: ({ state }, _cents: number) => (state.isPaid = true),
  payLater: ({ alarms, state }) => void alarms.set("pay", { delay: 50 }, "pay", state.cents),
}, { args: { add: [v.string(), v.number()] } });
`;

const service = `
import { serve } from "kv/service";
import { cart } from "./cart.ts";
await serve([cart]);
`;

/** Its methods run here and on the service. `ADDRESS` is replaced. */
const caller = `
import { connect, Refusal } from "kv/client";
import { cart } from "./cart.ts";
async function main() {
  const kv = connect("ADDRESS");
  const id = String(Math.random());
  const [local, remote] = [kv.object(cart, id), kv.remote<typeof cart>("cart", id)];
  const said: unknown[] = [await local.add("plum", 30), await remote.add("pear", 5), await remote.pay(35)];
  for (const stub of [local, remote]) {
    said.push(await stub.add("fig", 1).catch((error) => error instanceof Refusal && error.code));
  }
  console.log(said.join(" "));
  kv.close();
}
void main();
`;
const said = "30 35 true paid paid";

const project = shared(async (scope) => {
  const archive = await packedArchive(scope);
  const directory = await projectWith(scope, ["npm", "install", archive, ...tools]);
  writeFileSync(join(directory, "cart.ts"), definition);
  writeFileSync(join(directory, "service.ts"), service);
  return directory;
});

interface Program {
  readonly file: string;
  /** Default: the project. */
  readonly directory?: string;
  readonly flags?: readonly string[];
}

/** Each program is one node. Resolves when all are ready. */
async function startService(scope: Scope, programs: readonly Program[]) {
  const cluster = await Cluster.prepare(scope, { size: programs.length });
  const common = ["--data-dir", cluster.dataDirectory, "--cluster", cluster.spec];
  const processes = programs.map(({ file, directory = project(), flags = [] }, at) => {
    const words = [file, "--nodeid", String(at + 1), ...common, ...flags];
    const command = [join(root, "node_modules/.bin/node"), ...words];
    return new KvProcess(scope, { name: `${file} ${at + 1}`, command, directory });
  });
  await until("the service is ready", formationMs, async () => {
    for (const each of processes) assert.ok(each.isRunning, each.stderr);
    return (await Promise.all(cluster.nodes.map((node) => node.isReady()))).every(Boolean);
  });
  return { addresses: cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`), processes };
}

const compile = (scope: Scope, files: readonly string[]): Promise<string> =>
  mustRun(scope, project(), [
    ...[...typeChecker, "--ignoreConfig", "--noEmit", "--strict", "--allowImportingTsExtensions"],
    ...["--module", "nodenext", "--target", "es2022", "--types", "node", ...files],
  ]);

/** Returns the code of the bundle at `output`. */
async function bundled(scope: Scope, line: string, output: string): Promise<string> {
  const [tool = "", ...words] = line.split(" ");
  const command = [join(project(), "node_modules/.bin", tool), ...words];
  assert.is(await mustRun(scope, project(), command), "", `${line} has no warning`);
  const code = readFileSync(join(project(), output), "utf8");
  assert.not.match(code, /sqlite/, "it has nothing of the server");
  return code;
}

const viteConfig = `
export default {
  logLevel: "warn",
  ssr: { noExternal: true },
  build: { rolldownOptions: { output: { entryFileNames: "caller.js" } } },
};
`;

scenario(
  "a definition and its caller bundle for Node.js and for browsers, and run",
  async (scope) => {
    const [port = 0] = await freePorts(1);
    const origin = `http://127.0.0.1:${port}`;
    const flags = ["--allowed-origins", origin];
    const { addresses } = await startService(scope, [{ file: "service.ts", flags }]);
    writeFileSync(join(project(), "caller.ts"), caller.replace("ADDRESS", String(addresses[0])));
    writeFileSync(join(project(), "vite.config.js"), viteConfig);
    writeFileSync(
      join(project(), "index.html"),
      '<script type="module" src="/caller.ts"></script>',
    );
    await compile(scope, ["caller.ts", "service.ts"]);

    const esbuild = "esbuild caller.ts --bundle --log-level=warning";
    for (const [line, output] of [
      [`${esbuild} --platform=node --format=esm --outfile=out/esm.mjs`, "out/esm.mjs"],
      [`${esbuild} --platform=node --format=cjs --outfile=out/cjs.cjs`, "out/cjs.cjs"],
      ["vite build --ssr caller.ts --outDir ssr", "ssr/caller.js"],
    ] as const) {
      await bundled(scope, line, output);
      assert.is(await mustRun(scope, project(), ["node", output]), `${said}\n`, line);
    }

    const files = new Map<string, string>();
    for (const [name, line, output] of [
      ["esbuild", `${esbuild} --format=esm --outfile=out/page.js`, "out/page.js"],
      ["vite", "vite build --outDir page", "page/caller.js"],
    ] as const) {
      files.set(`${name}.js`, await bundled(scope, line, output));
      files.set(`${name}.html`, `<script type="module" src="/${name}.js"></script>`);
    }
    const program = findBrowser();
    if (program === null) return lacksProgram("no Chromium here (Debian: chromium-headless-shell)");
    const browser = await Browser.start(scope, { program, port, files });
    for (const name of ["esbuild.html", "vite.html"]) {
      await (await browser.open(scope, origin, name)).says(said);
    }
  },
);

/** Bundles the service with the manual's command, and calls it in a directory that has only the bundle. */
async function checkBundledService(scope: Scope): Promise<void> {
  const page = readFileSync(join(root, "docs/start/install.md"), "utf8");
  const [, line = ""] = /^npx (esbuild .*)$/m.exec(page) ?? [];
  await mustRun(scope, project(), ["npx", ...line.split(" ")]);
  const [file, directory] = ["service.mjs", scope.temporaryDirectory()];
  cpSync(join(project(), file), join(directory, file));
  const [address = ""] = (await startService(scope, [{ file, directory }])).addresses;
  const kv = connect(address);
  scope.onEnd(() => kv.close());
  assert.is(await kv.remote<Cart>("cart", "ada").add("plum", 30), 30);
  const consolePage = await fetch(`http://${address}/`, { headers: { accept: "text/html" } });
  assert.match(await consolePage.text(), /<!doctype html>/i);
}

scenario("a service bundles into one file that runs on Node.js", checkBundledService);

scenario("the bundle of a service also runs if its project has better-sqlite3", async (scope) => {
  const name = "node_modules/better-sqlite3";
  symlinkSync(join(root, name), join(project(), name));
  scope.onEnd(() => rmSync(join(project(), name)));
  await checkBundledService(scope);
});

const copies = `
const required = require("kv/object");
Promise.all([import("kv/object"), import("kv/service"), import("kv/client")]).then((others) => {
  const kind = required.object("counter", { value: 0 }, { get: (self) => self.state.value });
  console.log(kind.name, ...others.map(({ Refusal }) => new required.Refusal("no") instanceof Refusal));
});
`;

scenario(
  "`require` loads kv/object, and every copy of `Refusal` knows its refusals",
  async (scope) => {
    writeFileSync(join(project(), "copies.cjs"), copies);
    assert.is(await mustRun(scope, project(), ["node", "copies.cjs"]), "counter true true true\n");
  },
);

scenario("the programs of the manual's page about calls do what it says", async (scope) => {
  const page = readFileSync(join(root, "docs/objects/object-calls.md"), "utf8");
  writeFileSync(join(project(), "shows.ts"), service.replaceAll("cart", "show"));
  const programs = [...page.matchAll(/```typescript\n\/\/ (\S+)\n([^]*?)```/g)];
  const write = (address: string): void => {
    for (const [, name = "", code = ""] of programs) {
      writeFileSync(join(project(), name), code.replace("localhost:8001", address));
    }
  };
  // The service needs the definition before the callers can have its address.
  write("");
  const [address = ""] = (await startService(scope, [{ file: "shows.ts" }])).addresses;
  write(address);
  await compile(scope, ["buyer.ts", "script.ts"]);
  assert.is(await mustRun(scope, project(), ["node", "buyer.ts"]), "1\ntaken\n");
  assert.is(await mustRun(scope, project(), ["node", "script.ts"]), "1\n");
  const call = [
    "node",
    "node_modules/.bin/kv",
    "call",
    "show/hamlet",
    "buy",
    "A1",
    "eve",
    "--endpoints",
    address,
  ];
  const refusal = '{"code":"taken","data":{"seat":"A1"}}';
  assert.match((await finish(scope, project(), call)).output, `kv: A1 is taken ${refusal}; `);
  assert.match(
    (await finish(scope, project(), [...call, "-o", "json"])).output,
    `"refusal":${refusal}`,
  );
});

test.run();
