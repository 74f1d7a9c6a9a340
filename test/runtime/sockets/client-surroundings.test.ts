/** The client among what a program sets up: fake timers, asynchronous contexts, a dispatcher, certificates. */

import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpsServer } from "node:https";
import { createServer, type AddressInfo, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { currentRuntime, runtimeCommand } from "../../harness/run-file.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { withStore } from "../../client/store.ts";

const client = JSON.stringify(new URL("../../../client/client.ts", import.meta.url).href);
const isNode = currentRuntime() === "node";

/** The output of a program on this runtime. */
async function outputOf(program: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), "kv-program-"));
  try {
    const file = join(directory, "program.mjs");
    writeFileSync(file, program);
    const [runtime, ...options] = runtimeCommand(currentRuntime());
    const { stdout } = await promisify(execFile)(runtime, [...options, file], { timeout: 60_000 });
    return stdout.trim();
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const fakes: Readonly<Record<string, string>> = {
  "timers that never fire": `for (const name of ["setImmediate", "setTimeout"]) globalThis[name] = function () { return { unref() {} }; };`,
  ...(isNode ? { "node:test": `(await import("node:test")).mock.timers.enable();` } : {}),
};

for (const [name, fake] of Object.entries(fakes)) {
  test(`plain calls are sent if fake timers were set before the import: ${name}`, () =>
    withStore(async (_, __, address) => {
      const output = await outputOf(`${fake}
        const kv = (await import(${client})).connect("${address}", { discover: false });
        const [a, b] = await Promise.all([kv.put("a", "1"), kv.put("b", "2")]);
        console.log((await kv.get("b")).text(), a.revision === b.revision);
        kv.close();`);
      assert.is(output, "2 true");
    }));
}

test("`onRequest` runs in the context of its call", () =>
  withStore(async (_, __, address) => {
    const storage = new AsyncLocalStorage<string>();
    const seen: string[] = [];
    const onRequest = ({ url }: { url: string }) =>
      void seen.push(`${url.at(-1)} in ${storage.getStore()}`);
    const kv = connect(address, { discover: false, onRequest });
    for (const name of ["a", "b", "c"]) await storage.run(name, () => kv.get(name));
    const stop = new AbortController();
    // The call that has begun the turn is not sent.
    const aborted = storage.run("x", () => kvErrorOf(kv.put("x", "", { signal: stop.signal })));
    const sent = storage.run("d", () => kv.put("d", ""));
    stop.abort();
    await Promise.all([aborted, sent]);
    assert.equal(seen, ["a in a", "b in b", "c in c", "d in d"]);
    kv.close();
  }));

if (isNode) {
  test("a dispatcher that the program has configured gets all requests, and the default one none", () =>
    withStore(async (_, __, address) => {
      const output = await outputOf(`
        import net from "node:net";
        import { subscribe } from "node:diagnostics_channel";
        import { connect } from ${client};
        let fetched = 0;
        subscribe("undici:request:create", () => fetched++);
        const places = [1, 2].map((at) => Symbol.for("undici.globalDispatcher." + at));
        void new Response();
        const Agent = globalThis[places[1]].constructor;
        const port = ${address.split(":")[1]};
        const elsewhere = (_, done) => { const socket = net.connect(port, "127.0.0.1", () => done(null, socket)); };
        const agents = [
          [globalThis[places[1]], "${address}"],
          [new Agent({ connect: elsewhere }), "127.0.0.1:2"],
          [new Agent().compose((dispatch) => (options, handler) => dispatch(options, handler)), "${address}"],
        ];
        for (const [agent, endpoint] of agents) {
          for (const place of places) globalThis[place] = agent;
          await connect(endpoint, { discover: false }).put("a", "1");
          console.log(fetched);
        }`);
      assert.equal(output.split("\n"), ["0", "1", "2"]);
    }));
}

const dates = { fromMs: Date.now() - 3_600_000, untilMs: Date.now() + 3_600_000 };
const about = { name: "test", serial: new Uint8Array([1]), ...dates };
const ca = createCertificate({ ...about, name: "test CA", hosts: null });
const { certificate: cert, key } = createCertificate({ ...about, hosts: ["127.0.0.1"], ca });
const pair = { cert, key };

async function withServer(server: Server, run: (address: string) => Promise<void>): Promise<void> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    await run(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  } finally {
    server.close();
  }
}

test("a write to a node with an unknown CA is not applied, and says so at once, with advice", () =>
  withServer(
    createHttpsServer(pair, (_, answer) => answer.end()),
    async (address) => {
      let requests = 0;
      const kv = connect(`https://${address}`, {
        discover: false,
        onRequest: () => void requests++,
      });
      const { outcome, message } = await kvErrorOf(kv.put("a", "1"));
      assert.equal([outcome, requests], ["not_applied", 1]);
      assert.match(message, /cannot connect .*trust the CA/);
      assert.match((await kvErrorOf(kv.watch({ prefix: "" }).next())).message, "trust the CA");
    },
  ));

test("an endpoint with the wrong scheme gets advice", async () => {
  await withServer(createHttpsServer(pair), async (address) => {
    const kv = connect(address, { eachNodeOnce: true, discover: false });
    assert.match((await kvErrorOf(kv.get("a"))).message, "with https://");
  });
  const plain = createServer((socket) => {
    socket.on("error", () => {}).once("data", () => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"));
  });
  await withServer(plain, async (address) => {
    const { outcome, message } = await kvErrorOf(connect(`https://${address}`).put("a", "1"));
    assert.equal([outcome, /with http:\/\//.test(message)], ["not_applied", true], message);
  });
});

test.run();
