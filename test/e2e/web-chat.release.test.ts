/** `examples/resumable-chat.ts` in a real browser, with a model that says only what the test tells it. */

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { until } from "./wait.ts";
import { browserPath, button, Pages, startBrowser } from "./web-page.ts";

const patienceMs = 60_000;

async function startModel(scope: Scope) {
  const calls: ServerResponse[] = [];
  const server = createServer((_, response) => void calls.push(response)).listen(0, "127.0.0.1");
  scope.onEnd(() => server.close().closeAllConnections());
  await once(server, "listening");
  const nextCall = async (): Promise<ServerResponse> => {
    await until("a worker calls the model", patienceMs, () => calls.length > 0);
    return calls.shift() as ServerResponse;
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, nextCall };
}

async function chat(scope: Scope, path: string): Promise<void> {
  const [{ nodes }, model, [port]] = await Promise.all([
    Cluster.start(scope),
    startModel(scope),
    freePorts(1),
  ]);
  const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const start = (role: string): KvProcess =>
    new KvProcess(scope, {
      name: role,
      command: [process.execPath, "examples/resumable-chat.ts", role],
      directory: root,
      environment: { KV_ENDPOINTS: endpoints.join(), MODEL_URL: model.url, PORT: String(port) },
    });
  const [web, worker] = [start("web"), start("worker")];
  const page = await (await Pages.of(await startBrowser(scope, path))).take(scope);
  const errors: unknown[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const shows = (...lines: string[]) =>
    until(`the page shows ${lines.join(" | ")}`, patienceMs, async () => {
      return (await page.locator("main p").allTextContents()).join("|") === lines.join("|");
    });
  await web.says(/open http/, { within: patienceMs });
  await page.goto(`http://127.0.0.1:${port}/`);
  await page.getByLabel("Question").fill("<b>why?");
  await button(page, "Ask").click();

  const first = await model.nextCall();
  first.write("one ");
  await shows("<b>why?", "one ");
  await page.reload();
  first.write("two ");
  await shows("<b>why?", "one two ");

  await worker.kill();
  start("worker");
  const second = await model.nextCall();
  second.write("uno ");
  await shows("<b>why?", "uno ");

  // One of these nodes serves the open response.
  let reply = "uno ";
  for (const node of nodes) {
    await node.kill();
    second.write(`${node.id} `);
    await shows("<b>why?", (reply += `${node.id} `));
    node.start();
    await until("the node is ready", patienceMs, () => node.isReady());
  }

  second.end("end");
  await page.locator("p.answer").waitFor();
  await page.reload();
  await shows("<b>why?", `${reply}end`);
  const kv = connect(endpoints);
  scope.onEnd(() => kv.close());
  const { value } = await kv.stream<{ role: string }>("chat/messages").read().next();
  assert.equal(
    value?.messages.map(({ role }) => role),
    ["question", "answer"],
  );
  assert.equal(errors, []);
}

const path = browserPath();
if (path === null) test("the chat", () => lacksProgram("no Chromium here (Debian: chromium)"));
else
  scenario("a reply continues after a reload, a killed worker and killed nodes", (scope) =>
    chat(scope, path),
  );

test.run();
