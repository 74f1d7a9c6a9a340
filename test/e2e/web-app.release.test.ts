/** `examples/app` in a real browser, with a model that says only what the test tells it, and a receiver of webhooks. */

import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";
import { browserPath, button, Pages, startBrowser } from "./web-page.ts";

const patienceMs = 60_000;
const firstRelease = join(root, "examples/app");
const commandOf = (release: string) => [
  join(root, "node_modules/.bin/bun"),
  join(release, "server.ts"),
];
const password = "a long password";

/** It has a new field with a default, which the list filters by, and a new step before and after the wait. */
function secondRelease(scope: Scope): string {
  const directory = scope.temporaryDirectory();
  cpSync(firstRelease, directory, { recursive: true });
  mkdirSync(join(directory, "node_modules"));
  symlinkSync(root, join(directory, "node_modules/kv"));
  for (const name of ["better-auth", "hono", "zod"])
    symlinkSync(join(root, "node_modules", name), join(directory, "node_modules", name));
  let code = readFileSync(join(directory, "shop.ts"), "utf8");
  const insertBefore = (place: string, text: string): void => {
    assert.is(code.split(place).length, 2, place);
    code = code.replace(place, text + place);
  };
  const step = (name: string) =>
    `await job.step("${name}", () => console.log("${name} for " + job.id));\n`;
  insertBefore("placedAt: z.number()", "archived: z.boolean().default(false), ");
  insertBefore("status: status ?? skip", "archived: false, ");
  insertBefore("const receipt =", `if (await job.patched("screening")) ${step("screened")}`);
  insertBefore(`await job.step("shipped"`, step("packed"));
  writeFileSync(join(directory, "shop.ts"), code);
  return directory;
}

interface Webhook {
  readonly order: string;
  readonly status: string;
}

/** The path of a call of the model names the node that makes it. */
async function startOutside(scope: Scope) {
  const calls: { nodeId: number; response: ServerResponse }[] = [];
  /** By their idempotency keys, because a killed worker's delivery is repeated. */
  const webhooks = new Map<unknown, Webhook>();
  const server = createServer((request, response) => {
    const { url = "", headers } = request;
    if (url !== "/webhook") return void calls.push({ nodeId: Number(url.slice(1)), response });
    void json(request)
      .then((event) => webhooks.set(headers["idempotency-key"], event as Webhook))
      .catch(() => response.destroy())
      .finally(() => response.end());
  }).listen(0, "127.0.0.1");
  scope.onEnd(() => server.close().closeAllConnections());
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    nextCall: () => until("a worker calls the model", patienceMs, () => calls.shift()),
    statusesOf: (order: string) =>
      [...webhooks.values()].filter((each) => each.order === order).map(({ status }) => status),
  };
}

/** A customer without a browser. */
async function visitor(origin: string, action: "sign-up" | "sign-in", email: string) {
  let cookie = "";
  const ask = (path: string, body?: unknown) =>
    fetch(origin + path, {
      headers: { cookie, origin, "Content-Type": "application/json" },
      ...(body !== undefined && { method: "POST", body: JSON.stringify(body) }),
    });
  const { status, headers } = await ask(`/api/auth/${action}/email`, { name: "", email, password });
  cookie = headers.getSetCookie()[0]?.split(";")[0] ?? "";
  return { status, ask };
}

const shows = (page: Page, selector: string, ...lines: string[]) =>
  until(`the page shows ${lines.join(" | ")}`, patienceMs, async () => {
    assert.equal(await page.locator(selector).allTextContents(), lines);
    return true;
  });

async function wholeApplication(scope: Scope, path: string): Promise<void> {
  const [cluster, outside, ports] = await Promise.all([
    Cluster.prepare(scope),
    startOutside(scope),
    freePorts(3),
  ]);
  const processes: KvProcess[] = [];
  async function start(node: ClusterNode, release = firstRelease): Promise<void> {
    node.program = commandOf(release);
    node.environment = {
      PORT: String(ports[node.id - 1]),
      MODEL_URL: `${outside.url}/${node.id}`,
      WEBHOOK_URL: `${outside.url}/webhook`,
    };
    processes.push(node.start());
    await node.process.says(/open http/, { within: patienceMs });
  }
  const timesPrinted = (what: string, order: string): number =>
    processes
      .flatMap(({ stdout }) => stdout.split("\n"))
      .filter((line) => line.startsWith(what) && line.endsWith(order)).length;

  await Promise.all(cluster.nodes.map((node) => start(node)));
  const kv = connect(
    cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`),
    { timeout: patienceMs },
  );
  scope.onEnd(() => kv.close());
  const origin = `http://127.0.0.1:${ports[0]}`;
  const page = await (await Pages.of(await startBrowser(scope, path))).take(scope);
  const errors: unknown[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const lists = (...lines: string[]) => shows(page, "#orders span", ...lines);
  const replies = (text: string) => shows(page, "#reply", text);
  async function place(item: string): Promise<string> {
    await page.getByLabel("Item").fill(item);
    const response = page.waitForResponse((each) => each.request().method() === "POST");
    await button(page, "Order").click();
    return (await (await response).json()) as string;
  }
  const approve = (item: string) =>
    page.getByRole("listitem").filter({ hasText: item }).getByRole("button").click();

  // A login, and a live list with a filter.
  await page.goto(origin);
  await page.getByLabel("Email").fill("ada@example.org");
  await page.getByLabel("Password").fill(password);
  await button(page, "Sign up").click();
  const [lamp, desk] = [await place("<b>lamp"), await place("desk")];
  await lists("desk: paid", "<b>lamp: paid");
  await page.getByLabel("Status").selectOption("shipped");
  await lists();

  // The webhooks of a customer are a group with a limit.
  const [, ada = ""] = (await kv.keys({ prefix: "customer/" }).toArray())[0]?.split("/") ?? [];
  const webhooks = kv.jobs("webhooks");
  assert.is((await webhooks.status()).groupLimit?.max, 5);
  await until("the first webhook", patienceMs, () => outside.statusesOf(lamp).length > 0);
  await webhooks.group(ada).pause();
  await kv.jobs("fulfilments").signal(`${ada}:${lamp}`, "approval");
  await lists("<b>lamp: shipped");
  assert.ok((await webhooks.group(ada).status()).waiting > 0);
  assert.equal(outside.statusesOf(lamp), ["paid"]);
  await webhooks.group(ada).resume();

  // A reply continues after a reload, and begins again if its worker dies.
  await page.getByLabel("Question").fill("why?");
  await button(page, "Ask").click();
  const first = await outside.nextCall();
  first.response.write("one ");
  await replies("one ");
  await page.reload();
  first.response.write("two ");
  await replies("one two ");
  await cluster.node(first.nodeId).kill();
  await start(cluster.node(first.nodeId));
  const second = await outside.nextCall();
  second.response.write("uno ");
  await replies("uno ");

  // The leader dies while the page is open, and the reply is written. It serves neither.
  const leader = cluster.node(second.nodeId === 2 ? 3 : 2);
  await cluster.whole(patienceMs);
  await kv.cluster.transferLeadership(leader.id);
  await leader.kill();
  second.response.end("dos");
  const sofa = await place("sofa");
  await replies("uno dos");
  await lists("sofa: paid", "desk: paid", "<b>lamp: shipped");

  // Another customer reaches nothing of the first one.
  const bob = await visitor(origin, "sign-up", "bob@example.org");
  assert.is((await bob.ask("/my/orders", { item: "vase", cents: 5 })).status, 200);
  assert.is((await bob.ask("/my/orders", { item: "vase", cents: -5 })).status, 400);
  assert.is((await bob.ask(`/my/orders/${desk}/approval`, {})).status, 404);
  assert.is((await bob.ask(`/my/replies/${new URL(page.url()).hash.slice(1)}`)).status, 404);
  assert.is((await fetch(`${origin}/my/orders`)).status, 401);

  // A deployment, node by node, while orders wait.
  const release = secondRelease(scope);
  await start(leader, release);
  for (const node of cluster.nodes.filter((each) => each !== leader)) {
    await cluster.whole(patienceMs);
    await node.kill();
    await start(node, release);
  }
  await approve("desk");
  await lists("sofa: paid", "desk: shipped", "<b>lamp: shipped");
  const bed = await place("bed");
  await lists("bed: paid", "sofa: paid", "desk: shipped", "<b>lamp: shipped");
  await until("the workers and the receiver have had each event once", patienceMs, () => {
    const counts = (order: string) =>
      ["screened", "charged", "packed"].map((what) => timesPrinted(what, order));
    assert.equal(counts(desk), [0, 1, 1]);
    assert.equal(counts(bed), [1, 1, 0]);
    assert.equal([lamp, desk, sofa, bed].map(outside.statusesOf), [
      ["paid", "shipped"],
      ["paid", "shipped"],
      ["paid"],
      ["paid"],
    ]);
    return true;
  });

  for (const { stderr } of processes) assert.not.match(stderr, "KvError");

  // A deleted customer leaves no login, order, reply or waiting job.
  page.once("dialog", (dialog) => void dialog.accept());
  await button(page, "Delete my account").click();
  await button(page, "Log in").waitFor();
  const prefix = `customer/${ada}/`;
  await until("the orders are gone", patienceMs, async () => (await kv.count({ prefix })) === 0);
  assert.equal(await kv.streams({ prefix }).list().toArray(), []);
  assert.is(await kv.jobs("fulfilments").get(`${ada}:${sofa}`), undefined);
  assert.is((await visitor(origin, "sign-in", "ada@example.org")).status, 401);
  assert.is(await kv.count({ prefix: "customer/" }), 1, "the order of the other customer");
  assert.equal(errors, []);
}

const path = browserPath();
if (path === null) test("the page", () => lacksProgram("no Chromium here (Debian: chromium)"));
else
  scenario("the application outlasts killed workers, a killed leader and a deployment", (scope) =>
    wholeApplication(scope, path),
  );

scenario(
  "one command starts it with its stand-ins, and a restart keeps its data",
  async (scope) => {
    const [[port], directory] = [await freePorts(1), scope.temporaryDirectory()];
    const origin = `http://127.0.0.1:${port}`;
    async function start(): Promise<KvProcess> {
      const [command, environment] = [commandOf(firstRelease), { PORT: String(port) }];
      const app = new KvProcess(scope, { name: "app", command, directory, environment });
      await app.says(/open http/, { within: patienceMs });
      return app;
    }
    const before = await start();
    const ada = await visitor(origin, "sign-up", "ada@example.org");
    const order = (await (
      await ada.ask("/my/orders", { item: "lamp", cents: 5 })
    ).json()) as string;
    await before.says(/webhook .*"paid"/, { within: patienceMs });
    await before.kill();

    const after = await start();
    const again = await visitor(origin, "sign-in", "ada@example.org");
    assert.is(again.status, 200);
    await again.ask(`/my/orders/${order}/approval`, {});
    await after.says(/webhook .*"shipped"/, { within: patienceMs });
    const id = (await (await again.ask("/my/questions", { text: "why?" })).json()) as string;
    await until("the model speaks", patienceMs, async () =>
      (await (await again.ask(`/my/replies/${id}`)).text()).includes("word1"),
    );
  },
);

test.run();
