/**
 * A healthy application, installed from the package: Express, pino, OpenTelemetry's context manager, a lazy cache, and methods of 1 ms
 * to 3 s. On three nodes and with 20 users, it gives the right results and all its log lines.
 */

import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { packedArchive, projectWith } from "./package.ts";
import { freePorts } from "./ports.ts";
import { scopedTest, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const packages = [
  ...["express@5.3.0", "pino@10.4.0"],
  ...["@opentelemetry/api@1.10.0", "@opentelemetry/context-async-hooks@3.1.2"],
];

const program = `
import { context, createContextKey } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import express from "express";
import { object, serve } from "kv/service";
import pino from "pino";

context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
const userKey = createContextKey("user");
const user = () => context.active().getValue(userKey);
let lines = 0;
const log = pino({ base: null, mixin: () => ({ line: ++lines, user: user() }) }, process.stdout);

/** Logs ten steps, which block the thread for this time together. */
function compute(ms, buyer, each = () => {}) {
  const startMs = performance.now();
  for (let step = 1; step <= 10; step++) {
    const leftMs = startMs + (ms * step) / 10 - performance.now();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Math.max(0, leftMs));
    log.info({ buyer, step });
    each(step);
  }
}

let prices;
const cart = object("cart", { total: 0 }, {
  buy({ state }, buyer, item, ms) {
    if (prices === undefined) {
      prices = new Map();
      compute(800, buyer, (step) => prices.set(step, 100 * step));
    }
    compute(ms, buyer);
    state.total += prices.get(item) ?? 0;
    return { by: user(), total: state.total };
  },
}, { timeout: "1m" });

const service = await serve([cart]);
express()
  .use((request, _response, next) =>
    context.with(context.active().setValue(userKey, request.query.user), next))
  .get("/lines", (_request, response) => response.json(lines))
  .get("/buy", async ({ query }, response) => {
    await service.kv.get("session/" + user());
    response.json(await service.get(cart, query.cart).buy(query.user, +query.item, +query.ms));
  })
  .listen(Number(process.env.PORT), "127.0.0.1");
`;

/** The time of the second call of the first users. Two nodes are blocked for 3 s at the same time. */
const slowMs = [3_000, 3_000, 800, 300, 100];

async function shop(scope: Scope, command: readonly string[]): Promise<void> {
  const [cluster, ports] = [await Cluster.prepare(scope), await freePorts(3)];
  for (const [at, node] of cluster.nodes.entries()) {
    node.program = command;
    node.environment = { PORT: String(ports[at]) };
  }
  cluster.startAll();
  const ask = async (at: number, path: string): Promise<unknown> => {
    const headers = { Connection: "close" };
    const response = await fetch(`http://127.0.0.1:${ports[at % 3]}${path}`, { headers });
    const text = await response.text();
    assert.ok(response.ok, `${command[0]}: ${text}`);
    return JSON.parse(text);
  };
  for (const at of ports.keys())
    await until(
      "the application listens",
      2 * formationMs,
      async () => (await ask(at, "/lines")) === 0,
    );
  const visit = async (_: unknown, at: number): Promise<number> => {
    const by = `user${at}`;
    const buy = (step: number, cart: string, item: number, ms: number) =>
      ask(at + step, `/buy?user=${by}&cart=${cart}&item=${item}&ms=${ms}`);
    assert.equal(await buy(0, by, 10, 1), { by, total: 1_000 });
    assert.equal(await buy(1, by, 9, slowMs[at] ?? 10), { by, total: 1_900 });
    const shared = (await buy(2, "shared", 1, at === 7 ? 1_200 : 1)) as {
      by: string;
      total: number;
    };
    assert.is(shared.by, by);
    return shared.total;
  };
  const totals = await Promise.all(Array.from({ length: 20 }, visit));
  assert.equal(
    totals.toSorted((a, b) => a - b),
    totals.map((_, at) => 100 * (at + 1)),
  );
  for (const [at, { process }] of cluster.nodes.entries()) {
    const count = Number(await ask(at, "/lines"));
    assert.ok(count > 200 && count % 10 === 0, `${count} lines`);
    await until(
      "all lines have arrived",
      formationMs,
      () => process.stdout.split("\n").length > count,
    );
    for (const [before, text] of process.stdout.trimEnd().split("\n").entries()) {
      const { line, user, buyer, step } = JSON.parse(text) as Record<string, unknown>;
      assert.equal([line, user, step], [before + 1, buyer, (before % 10) + 1]);
    }
    assert.not.match(process.stderr, /ERROR|no watchdog/);
  }
  await Promise.all(cluster.nodes.map((node) => node.kill()));
}

scopedTest("the application is right on Node.js, Bun and Deno", async (scope) => {
  const archive = await packedArchive(scope);
  const project = await projectWith(scope, ["npm", "install", archive, ...packages]);
  const file = join(project, "shop.js");
  writeFileSync(file, program);
  const tool = (name: string): string => join(root, "node_modules/.bin", name);
  await shop(scope, [tool("node"), file]);
  await shop(scope, [tool("bun"), file]);
  const sqlite = "node_modules/better-sqlite3";
  symlinkSync(join(root, sqlite), join(project, sqlite));
  await shop(scope, [tool("deno"), "run", "-A", file]);
});

test.run();
