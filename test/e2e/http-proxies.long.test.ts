/** The proxies of the manual serve the console, watches, a standby, Deno's client and long requests. HAProxy leaves a sick node. */

import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyBytesMax, valueBytesMax } from "../../server/state/commands/row.ts";
import { promised } from "../faults/form.ts";
import { ProxyNetwork } from "../faults/network.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, formationMs, kvPath } from "./cluster.ts";
import { root } from "./executable.ts";
import type { HttpQuestion } from "./http.ts";
import { deploymentPage, findProxy, type ProxyName, startProxy } from "./http-proxies.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, shared } from "./scope.ts";
import { storeCertificate } from "./secure-cluster.ts";
import { inTime, until } from "./wait.ts";
import { browserPath, startBrowser } from "./web-page.ts";

/** Stands for the manual's public name. Browsers resolve it to this machine, and the nodes do not know it. */
const publicName = "kv.localhost";
const json = { "Content-Type": "application/json" };

const denoProgram = `
const db = await Deno.openKv(Deno.args[0]);
const changes = db.watch([["visits"]]).getReader();
console.log((await changes.read()).value[0].value);
await db.atomic().sum(["visits"], 2n).commit();
console.log((await changes.read()).value[0].value.value, (await db.get(["visits"])).value.value);
await db.delete(["visits"]);
Deno.exit(0);
`;

const nodes = shared(async (scope) => {
  const tls = storeCertificate(scope);
  const [named] = /--allowed-hosts kv\.example\.org/.exec(deploymentPage) ?? [];
  const flags = named?.replace("kv.example.org", publicName).split(" ") ?? [];
  // The members name ports on which nothing listens, so that the standby cannot go around the proxy.
  const [hidden, upstream] = [await freePorts(9), await freePorts(3)];
  const { spec } = await Cluster.prepare(scope, { ports: hidden });
  const ports = hidden.map((port, at) => (at % 3 === 1 ? (upstream[(at - 1) / 3] ?? 0) : port));
  const cluster = await Cluster.prepare(scope, { ports, flags, behindProxies: true });
  const network = await ProxyNetwork.start(scope, cluster);
  for (const node of cluster.nodes) {
    node.spec = spec;
    node.environment = { KV_HTTP: `127.0.0.1:${node.httpPort}` };
  }
  cluster.startAll();
  const leader = await cluster.whole();
  const body = JSON.stringify({ name: "ops", rights: { admin: true } });
  const made = await leader.ask("POST", "/v1/tokens", { headers: json, body });
  const token = String(made.json()["token"]);
  cluster.token = token;
  return { cluster, network, token, tls, upstream };
});

function scenarios(name: ProxyName, program: string): void {
  const scene = shared(async (scope) => {
    const { cluster, token, tls, upstream } = nodes();
    const port = await startProxy(scope, { name, program, tls, upstream });
    return { cluster, token, port, caFile: join(tls, "ca.pem"), url: `https://127.0.0.1:${port}` };
  });

  /** Resolves when the head of the answer has come through the proxy. */
  function opened(method: string, path: string, question: HttpQuestion = {}) {
    const { port, caFile, token } = scene();
    const { headers = { Authorization: `Bearer ${token}` }, body } = question;
    const tls = { ca: readFileSync(caFile), checkServerIdentity: () => undefined };
    const options = { host: "127.0.0.1", port, method, path, headers, agent: false, ...tls };
    return new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve).on("error", reject).end(body);
    });
  }

  async function ask(method: string, path: string, question?: HttpQuestion) {
    const answer = await opened(method, path, question);
    return { status: answer.statusCode, text: await text(answer) };
  }

  scenario(
    `${name}: a page of the public name is asked for a token, and writes with it`,
    async () => {
      const { port, token } = scene();
      const page = { Host: `${publicName}:${port}`, Origin: `https://${publicName}:${port}` };
      assert.is((await ask("GET", "/v1/tokens/self", { headers: page })).status, 401);
      const headers = { ...page, Authorization: `Bearer ${token}` };
      assert.is((await ask("PUT", kvPath(`page-${name}`), { headers, body: "x" })).status, 201);
    },
  );

  scenario(
    `${name}: the console has a login field, and then shows keys and changes`,
    async (scope) => {
      const path = browserPath();
      if (path === null)
        return lacksProgram("there is no browser; Debian has chromium-headless-shell");
      const { cluster, port, token } = scene();
      await cluster.node(1).mustPut("shown", "x");
      const page = await (await startBrowser(scope, path)).newPage({ ignoreHTTPSErrors: true });
      await page.goto(`https://${publicName}:${port}/#keys`);
      await page.getByRole("dialog").getByLabel("Token").fill(token);
      await page.getByRole("button", { name: "Log in" }).click();
      await page.getByRole("link", { name: "shown", exact: true }).waitFor();
      const watching = page.waitForResponse(/\/v1\/watch/);
      await page.getByRole("navigation").getByRole("link", { name: "Changes" }).click();
      await watching;
      await cluster.node(1).mustPut(`heard-through-${name}`, "x");
      await page.getByText(`heard-through-${name}`).first().waitFor();
    },
  );

  scenario(`${name}: a watch gets a change while its answer is open`, async (scope) => {
    const watch = await opened("GET", "/v1/watch?prefix=news/");
    scope.onEnd(() => void watch.destroy());
    let heard = "";
    watch.on("data", (chunk: Buffer) => (heard += chunk.toString()));
    await scene().cluster.node(1).mustPut(`news/${name}`, "x");
    await until("the change arrives", formationMs, () => heard.includes(`news/${name}`));
  });

  scenario(`${name}: a standby follows`, async (scope) => {
    const { cluster, url, token, caFile } = scene();
    const far = await Cluster.prepare(scope, { size: 1, flags: ["--follow", url] });
    far.token = token;
    const standby = far.node(1);
    standby.environment = { KV_TOKEN: token, KV_CA_FILE: caFile };
    standby.start();
    for (const value of ["first", "second"]) {
      await cluster.node(1).mustPut("followed", value);
      await until(`the standby has the ${value} value`, formationMs, async () => {
        return (await standby.get("followed", "local")).text === value;
      });
    }
  });

  scenario(`${name}: Deno's own client writes, reads and watches`, async (scope) => {
    const { url, token, caFile } = scene();
    const child = new KvProcess(scope, {
      name: "deno",
      command: [join(root, "node_modules/.bin/deno"), "eval", "--unstable-kv", denoProgram, url],
      directory: scope.temporaryDirectory(),
      environment: { DENO_KV_ACCESS_TOKEN: token, DENO_CERT: caFile, NO_COLOR: "1" },
    });
    await child.endsWithin(formationMs);
    assert.is(child.stdout, "null\n2n 2n\n", child.stderr);
  });

  scenario(
    `${name}: the longest keys, the largest value and keys that look like paths pass`,
    async () => {
      const [start = "", end = ""] = ["ä", "ö"].map((letter) => letter.repeat(keyBytesMax / 2));
      const body = "v".repeat(valueBytesMax);
      assert.is((await ask("PUT", kvPath(start), { body })).status, 201);
      assert.ok((await ask("GET", kvPath(start))).text === body, "the value comes back");
      const range = await ask(
        "GET",
        `/v1/kv?keys=true&${new URLSearchParams({ start, end }).toString()}`,
      );
      assert.match(range.text, start);
      await ask("DELETE", kvPath(start));
      for (const key of ["a//b", "a/../b", "../../x", "a%2Fb", "a b?c#d"]) {
        const { text: answer } = await ask("PUT", kvPath(key), { body: "x" });
        assert.is((JSON.parse(answer) as { key: string }).key, key);
      }
    },
  );

  scenario(`${name}: a client that leaves no longer waits for a lock`, async () => {
    const { port, caFile, token } = scene();
    const path = `/v1/locks/left-${name}`;
    const headers = { ...json, Authorization: `Bearer ${token}` };
    const body = JSON.stringify({ ttl: "10m", wait: "5m" });
    const untilWaiting = (count: number) =>
      until(`${count} clients wait`, 2_000, async () => {
        return (JSON.parse((await ask("GET", path)).text) as { waiting: number }).waiting === count;
      });
    await ask("POST", path, { headers, body });
    const tls = { ca: readFileSync(caFile), checkServerIdentity: () => undefined };
    const options = {
      host: "127.0.0.1",
      port,
      method: "POST",
      path,
      headers,
      agent: false,
      ...tls,
    };
    const waiter = request(options).on("error", () => {});
    waiter.end(body);
    await untilWaiting(1);
    waiter.destroy();
    await untilWaiting(0);
  });

  if (name === "nginx") {
    scenario("a key that nginx refuses in a path passes in a transaction", async () => {
      const key = "../../../x";
      assert.match(deploymentPage, key);
      assert.is((await ask("PUT", kvPath(key), { body: "x" })).status, 400);
      const headers = { ...json, Authorization: `Bearer ${scene().token}` };
      const body = `{"then": [{"op": "put", "key": "${key}", "value": "passed"}]}`;
      assert.is((await ask("POST", "/v1/txn", { headers, body })).status, 200);
      assert.is((await scene().cluster.node(1).get(key)).text, "passed");
    });
    return;
  }

  /** Waits until two cycles of requests are answered by all nodes except `absent`. */
  async function untilServedWithout(absent: number | null): Promise<void> {
    const expected = [1, 2, 3].filter((id) => id !== absent).join();
    await until(`the proxy uses the nodes ${expected}`, 2 * formationMs, async () => {
      const asked = Promise.all(Array.from({ length: 6 }, () => ask("GET", "/v1/status")));
      const answers = await inTime("the proxy responds", formationMs, asked);
      const ids = answers.map((answer) => (JSON.parse(answer.text) as { nodeId: number }).nodeId);
      return [...new Set(ids)].sort((a, b) => a - b).join() === expected;
    });
  }

  scenario(`${name}: a node gets no requests while it is isolated`, async (scope) => {
    const { cluster, network } = nodes();
    const { id } = await cluster.leader();
    scope.onEnd(() => network.heal());
    for (const link of network.waysOf(id)) link.set({ isCut: true });
    await untilServedWithout(id);
    network.heal();
    await untilServedWithout(null);
  });

  scenario(`${name}: a frozen node gets no requests, and its watches end`, async (scope) => {
    const node = scene().cluster.node(3);
    await untilServedWithout(null);
    // The proxy gives one of them to each node.
    const watches = await Promise.all([1, 2, 3].map(() => opened("GET", "/v1/watch?prefix=x")));
    for (const watch of watches) {
      watch.on("error", () => {}).resume();
      scope.onEnd(() => void watch.destroy());
    }
    scope.onEnd(() => node.process.signal("SIGCONT"));
    node.process.signal("SIGSTOP");
    await until("a watch ends", promised(2 * formationMs), () =>
      watches.some(({ closed }) => closed),
    );
    await untilServedWithout(node.id);
  });
}

// HAProxy is last, because its scenarios disturb the cluster.
for (const name of ["nginx", "haproxy"] as const) {
  const program = findProxy(name);
  if (program === null)
    test(name, () => lacksProgram(`there is no ${name}; Debian's package ${name} has it`));
  else scenarios(name, program);
}

test.run();
