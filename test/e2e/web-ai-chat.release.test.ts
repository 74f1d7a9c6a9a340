/** The guide's routes, worker and page for the AI SDK, on Bun and in a real browser. The model says only what the test tells it. */

import { once } from "node:events";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Request } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { codeBlocks } from "../style/manual.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";
import { toolModules } from "../server/domains/streams/e2e/packages.ts";
import { until } from "./wait.ts";
import { browserPath, button, Pages, startBrowser } from "./web-page.ts";

const patienceMs = 60_000;

const blocks = codeBlocks(readFileSync(join(root, "docs/use/streams.md"), "utf8"), "js");
const blockWith = (call: string): string =>
  must(
    blocks.find((each) => each.includes(call)),
    `the guide shows ${call}`,
  );

const pageCode = `
import { useChat } from "@ai-sdk/react";
import { createElement as h } from "react";
import { createRoot } from "react-dom/client";

const [chatId, messages] = ["c", await (await fetch("/messages")).json()];
const textOf = ({ parts }) => parts.map((part) => part.text ?? part.output ?? "").join("");

function Page() {
  ${blockWith("useChat(")}
  const lines = [...chat.messages.map(textOf), chat.error?.message ?? chat.status];
  const ask = h("button", { onClick: () => chat.sendMessage({ text: "why?" }) }, "Ask");
  return h("main", null, ask, ...lines.map((line) => h("p", null, line)));
}
createRoot(document.body.appendChild(document.createElement("div"))).render(h(Page));
`;

const serverCode = `
import { convertToModelMessages, isStepCount, jsonSchema, streamText, toUIMessageStream } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { connect, json } from ${JSON.stringify(join(root, "client/client.ts"))};

const kv = connect(process.env.KV_ENDPOINTS);
const [chats, questions] = [kv.typed(json(), "chats/"), kv.jobs("questions", json())];
const tools = { look: { inputSchema: jsonSchema({ type: "object" }), execute: () => "[seen]" } };
const stopWhen = isStepCount(5);

async function* modelParts() {
  let rest = "";
  for await (const text of (await fetch(process.env.MODEL_URL)).body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\\n");
    rest = lines.pop();
    yield* lines.map((line) => JSON.parse(line));
  }
}
function doStream() {
  const parts = modelParts();
  const pull = (to) => parts.next().then(({ done, value }) => (done ? to.close() : to.enqueue(value)));
  return { stream: new ReadableStream({ pull }) };
}
const model = new MockLanguageModelV4({ doStream });

${blockWith("respondToChat(")}

const [script] = (await Bun.build({ entrypoints: ["page.js"] })).outputs;
const html = '<!doctype html><body><script type="module" src="/page.js"></script>';
Bun.serve({
  hostname: "127.0.0.1",
  port: process.env.PORT,
  routes: {
    "/": () => new Response(html, { headers: { "Content-Type": "text/html" } }),
    "/page.js": () => new Response(script),
    "/messages": async () => Response.json((await chats.get("c"))?.value.messages ?? []),
    "/api/chat": { POST },
    "/api/chat/:id/stream": (request) => GET(request, request.params.id),
    "/quiet": (request) => kv.stream("quiet").respond(request),
  },
});
console.log("listening");
`;

/** One call of the model. */
class ModelCall {
  readonly #response: ServerResponse;

  constructor(response: ServerResponse) {
    this.#response = response;
    this.#send({ type: "text-start", id: "t" });
  }

  say(delta: string): this {
    return this.#send({ type: "text-delta", id: "t", delta });
  }

  fail(): void {
    this.#send({ type: "error", error: "overloaded" }).#response.end();
  }

  callTool(): void {
    this.#send({
      type: "tool-call",
      toolCallId: crypto.randomUUID(),
      toolName: "look",
      input: "{}",
    });
    this.end("tool-calls");
  }

  end(unified = "stop"): void {
    const usage = { inputTokens: {}, outputTokens: {} };
    this.#send({ type: "text-end", id: "t" });
    this.#send({ type: "finish", finishReason: { unified }, usage }).#response.end();
  }

  #send(part: object): this {
    this.#response.write(`${JSON.stringify(part)}\n`);
    return this;
  }
}

async function startModel(scope: Scope) {
  const calls: ServerResponse[] = [];
  const server = createServer((_, response) => void calls.push(response)).listen(0, "127.0.0.1");
  scope.onEnd(() => server.close().closeAllConnections());
  await once(server, "listening");
  const nextCall = async (): Promise<ModelCall> => {
    await until("the worker calls the model", patienceMs, () => calls.length > 0);
    return new ModelCall(calls.shift() as ServerResponse);
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, nextCall };
}

async function chat(scope: Scope, path: string): Promise<void> {
  const [cluster, model, [port]] = await Promise.all([
    Cluster.start(scope, { size: 1 }),
    startModel(scope),
    freePorts(1),
  ]);
  const KV_ENDPOINTS = `127.0.0.1:${cluster.node(1).httpPort}`;
  const kv = connect(KV_ENDPOINTS);
  scope.onEnd(() => kv.close());
  const directory = scope.temporaryDirectory();
  symlinkSync(toolModules, join(directory, "node_modules"));
  writeFileSync(join(directory, "page.js"), pageCode);
  writeFileSync(join(directory, "server.js"), serverCode);
  const server = new KvProcess(scope, {
    name: "server",
    command: [join(root, "node_modules/.bin/bun"), "server.js"],
    directory,
    environment: { KV_ENDPOINTS, MODEL_URL: model.url, PORT: String(port) },
  });
  const page = await (await Pages.of(await startBrowser(scope, path))).take(scope);
  const errors: unknown[] = [];
  page.on("pageerror", (error) => errors.push(error));
  const lines: string[] = [];
  const shows = async (reply: string, status = "streaming"): Promise<void> => {
    const wanted = [...lines, "why?", reply, status].join("|");
    const shown = async () => (await page.locator("main p").allTextContents()).join("|");
    await until("the reply", patienceMs, async () => (await shown()) === wanted).catch(async () =>
      assert.is(await shown(), wanted),
    );
  };
  await server.says(/listening/, { within: patienceMs });
  await page.goto(`http://127.0.0.1:${port}/`);

  // A retry in the response to the question, a reload, and a retry in the resumed response.
  await button(page, "Ask").click();
  let call = (await model.nextCall()).say("one ");
  await shows("one ");
  call.fail();
  call = (await model.nextCall()).say("uno ");
  await shows("uno ");
  await page.reload();
  call.say("dos ");
  await shows("uno dos ");
  call.fail();
  call = (await model.nextCall()).say("eins ");
  await shows("eins ");

  // Bun cuts neither a silent reply nor a long poll. Two polls outlast its limit for idle requests.
  await kv.stream("quiet").create();
  for (const _ of [1, 2]) {
    const { status } = await fetch(`http://127.0.0.1:${port}/quiet?offset=now&live=long-poll`);
    assert.is(status, 204);
  }
  call.say("zwei").end();
  await shows("eins zwei", "ready");
  // `finished()` of a response has no time limit, and never resolves if the browser reports the request as aborted.
  const isResumption = (request: Request): boolean => request.url().endsWith("/stream");
  const ends = [
    page.waitForEvent("requestfinished", isResumption),
    page.waitForEvent("requestfailed", isResumption),
  ];
  await Promise.all([Promise.any(ends), page.reload()]);
  await shows("eins zwei", "ready");
  lines.push("why?", "eins zwei");

  // A retry of an attempt that has called the model twice.
  await button(page, "Ask").click();
  (await model.nextCall()).say("a").callTool();
  call = (await model.nextCall()).say("b");
  await shows("a[seen]b");
  call.fail();
  (await model.nextCall()).say("c").callTool();
  (await model.nextCall()).say("d").end();
  await shows("c[seen]d", "ready");
  lines.push("why?", "c[seen]d");

  await button(page, "Ask").click();
  (await model.nextCall()).say("half");
  await shows("half");
  const { replyId } = must(await kv.get("chats/c"), "the chat exists").json() as {
    replyId: string;
  };
  await kv.jobs("questions").cancel(replyId, { running: true });
  await shows("", "The reply has failed.");
  assert.equal(errors, []);
}

const path = browserPath();
if (path === null) test("the chat", () => lacksProgram("no Chromium here (Debian: chromium)"));
else if (!existsSync(join(toolModules, "@ai-sdk/react")))
  test("the chat", () => lacksProgram("@ai-sdk/react (npm ci --prefix .ci/tools)"));
else
  scenario("`useChat` shows one attempt of a reply, after reloads and retried steps", (scope) =>
    chat(scope, path),
  );

test.run();
