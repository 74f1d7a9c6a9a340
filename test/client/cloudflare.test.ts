/** The client in a Cloudflare Worker: under a model of its rules, and in workerd if the `PATH` has it. */

import { AsyncLocalStorage } from "node:async_hooks";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { secondaryStorage } from "../../client/adapters/better-auth.ts";
import { Client, connect } from "../../client/client.ts";
import { root } from "../e2e/executable.ts";
import { scenario, shared, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { keyspaceNodes, settleMs } from "../node/shards/keyspace-nodes.ts";
import { workerOf } from "./cloudflare-worker.ts";
import { kvErrorOf } from "./errors.ts";
import { rawAnswer, rawEntry, RawServer } from "./raw-server.ts";

const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create({ name: "shop", on: [[1], [2]] });
  return started;
});
const endpoint = (): string => `127.0.0.1:${nodes().portOf(1)}`;

const request = new AsyncLocalStorage<string>();

function socketOf(owner: string | undefined): { readonly readyState: number } {
  if (owner === undefined) throw new Error("Disallowed operation called within global scope");
  return {
    get readyState() {
      if (request.getStore() === owner) return 1;
      throw new Error("Cannot perform I/O on behalf of a different request");
    },
  };
}

/** Imitates a Worker: a `WebSocketPair` belongs to its request, and no `fetch` of the request `cancelled` ever ends. */
function imitateWorker(scope: Scope): void {
  const { fetch } = globalThis;
  const globals = {
    navigator: { userAgent: "Cloudflare-Workers" },
    fetch: async (url: string, init: RequestInit) => {
      if (init.redirect === "error") throw new TypeError("Invalid redirect value");
      return request.getStore() === "cancelled" ? new Promise(() => {}) : fetch(url, init);
    },
    WebSocketPair: class {
      readonly 0 = socketOf(request.getStore());
    },
  };
  for (const [name, value] of Object.entries(globals)) {
    const before = Object.getOwnPropertyDescriptor(globalThis, name) ?? { value: undefined };
    Object.defineProperty(globalThis, name, { value, configurable: true, writable: true });
    scope.onEnd(() => void Object.defineProperty(globalThis, name, before));
  }
}

const idsOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}${at}`);

scenario(
  "no call waits for a call of another request, and the calls of one request keep their order",
  async (scope) => {
    const address = endpoint();
    imitateWorker(scope);
    const serve = workerOf(address);
    request.run("cancelled", () => serve("cancelled")).catch(() => {});
    const ids = idsOf("model", 3);
    let results: unknown = null;
    const serving = Promise.all(ids.map((id) => request.run(id, () => serve(id))));
    serving.then(
      (all) => (results = all),
      (error: unknown) => (results = error),
    );
    await until("all requests have ended", settleMs, () => results !== null);
    assert.equal(
      results,
      ids.map((id) => ["2", "1", id]),
    );
  },
);

scenario(
  "a client in a Worker rejects wrong arguments at once, and closes for all requests",
  async (scope) => {
    const address = endpoint();
    imitateWorker(scope);
    assert.throws(() => connect("no address"));
    const kv = connect(address);
    assert.instance(kv, Client);
    assert.throws(() => kv.keyspace("No Name"));
    await request.run("first", () => kv.put("a", "1"));
    request.run("second", () => kv.close());
    for (const id of ["first", "third"]) {
      assert.is((await kvErrorOf(request.run(id, () => kv.get("a")))).code, "aborted");
    }
  },
);

scenario("in a Worker, a request can join a part that the module has made", async (scope) => {
  const address = endpoint();
  imitateWorker(scope);
  const kv = connect(address);
  const counting = kv.txn().do({ op: "incr", key: "joined" });
  const { results } = await request.run("first", () => kv.txn().and(counting).commit());
  assert.equal(results, [{ op: "incr", value: 1 }]);
});

scenario(
  "in a Worker, each request checks its options, and adapters store dates",
  async (scope) => {
    const address = endpoint();
    imitateWorker(scope);
    const kv = connect(address);
    const storage = secondaryStorage(kv);
    await request.run("first", () => storage.set("a", "1", 600));
    assert.ok((await request.run("second", () => kv.get("better-auth/a")))?.expiresAtMs);
    assert.is(
      (await kvErrorOf(request.run("third", () => kv.get("a", 1 as never)))).field,
      "options",
    );
  },
);

test("a redirect is an error, and is not followed", async () => {
  const lines: string[] = [];
  const server = new RawServer(({ line }) => {
    lines.push(line);
    return line.includes("/moved") ? rawEntry("1") : rawAnswer(307, "", "Location: /moved\r\n");
  });
  const options = { discover: false, eachNodeOnce: true };
  const kv = connect(await server.listen(), { ...options, fetch: (url, init) => fetch(url, init) });
  try {
    assert.match((await kvErrorOf(kv.get("a"))).message, "the response is a redirect");
    assert.equal(
      lines.filter((line) => line.includes("/moved")),
      [],
    );
  } finally {
    kv.close();
    await server.close();
  }
});

const configOf = (date: string): string => `
using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (modules = [(name = "main", esModule = embed "main.js")], compatibilityDate = "${date}")),
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);`;

scenario("workerd serves many requests at once with one client", async (scope) => {
  const version = String(spawnSync("workerd", ["--version"]).stdout);
  const [newest] = /\d{4}-\d\d-\d\d/.exec(version) ?? [];
  if (newest === undefined) return lacksProgram("the PATH has no workerd (npm package `workerd`)");
  const folder = mkdtempSync(join(tmpdir(), "kv-workerd-"));
  scope.onEnd(() => rmSync(folder, { recursive: true }));
  writeFileSync(
    join(folder, "source.js"),
    `import { workerOf } from ${JSON.stringify(join(root, "test/client/cloudflare-worker.ts"))};
    const serve = workerOf("${endpoint()}");
    export default { fetch: async ({ url }) => Response.json(await serve(url.split("/").pop())) };`,
  );
  const bun = join(root, "node_modules/.bin/bun");
  execFileSync(bun, ["build", "source.js", "--outfile", "main.js"], { cwd: folder });
  for (const date of ["2024-11-11", newest]) {
    writeFileSync(join(folder, "config.capnp"), configOf(date));
    const workerd = spawn("workerd", ["serve", "config.capnp", "--control-fd=1"], {
      cwd: folder,
      stdio: ["ignore", "pipe", "inherit"],
    });
    scope.onEnd(() => void workerd.kill());
    let said = "";
    workerd.stdout.on("data", (text: Buffer) => (said += text.toString()));
    await until("workerd listens", settleMs, () => /"port":\d+\D/.test(said));
    const origin = `http://127.0.0.1:${/"port":(\d+)/.exec(said)?.[1]}`;
    for (const ids of [idsOf(`${date}-many`, 10), idsOf(`${date}-single`, 1)]) {
      const texts = await Promise.all(
        ids.map(async (id) => (await fetch(`${origin}/${id}`)).text()),
      );
      assert.equal(
        texts,
        ids.map((id) => JSON.stringify(["2", "1", id])),
      );
    }
  }
});

test.run();
