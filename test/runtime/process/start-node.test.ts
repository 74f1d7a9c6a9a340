/** Nodes inside another program: the client without a connection, and a process that the node leaves alone. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { startNode, type NodeObserver } from "../../../node/start-node.ts";
import type { PeerMessage } from "../../../server/protocol/peer-message.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { scenario } from "../../e2e/scope.ts";
import { inTime, until } from "../../e2e/wait.ts";
import { freeCluster, startNodes } from "../../node/embedded-nodes.ts";

const limitMs = 20_000;

async function messageOf(promise: Promise<unknown>): Promise<string> {
  try {
    await inTime("a rejection", limitMs, promise);
  } catch (error) {
    return (error as Error).message;
  }
  throw new Error("it did not reject");
}

const listenersOfProcess = (): string =>
  process
    .eventNames()
    .map((name) => `${String(name)} ${process.listenerCount(name)}`)
    .join();

scenario("a node serves the program around it without a connection", async (scope) => {
  const before = listenersOfProcess();
  const { nodes, options } = await startNodes(scope, { http: false });
  const [{ kv }, other, third] = nodes;
  assert.is(listenersOfProcess(), before);
  await kv.put("greeting", "hello");
  assert.is((await other.kv.get("greeting"))?.text(), "hello");
  const head = await kv.request({ method: "HEAD" as "GET", path: "/v1/leases" });
  assert.equal([head.status, head.bytes.length], [200, 0]);

  const changes = kv.watch({ prefix: "a/", since: (await kv.put("a/1", "one")).revision - 1 });
  assert.is((await changes.next()).value?.key, "a/1");
  const next = changes.next();
  await other.kv.put("a/../b", "dots");
  assert.is((await next).value?.key, "a/../b");
  await changes.return();

  const { succeeded } = await kv
    .txn()
    .when({ key: "greeting", exists: false })
    .do({ op: "delete", key: "greeting" })
    .commit();
  assert.is(succeeded, false);
  assert.is((await messageOf(kv.put("", "x"))).includes("the key is empty"), true);

  // A client that no longer waits for a lock must leave the queue.
  const lock = await kv.lock("door");
  const given = new AbortController();
  const waiting = messageOf(other.kv.lock("door", { signal: given.signal, ttl: "1h" }));
  given.abort();
  await waiting;
  await lock.release();
  await (await third.kv.lock("door")).release();

  await third.stop();
  const again = await startNode(options[2]);
  scope.onEnd(() => again.stop());
  await again.ready();
  assert.is((await again.kv.get("greeting"))?.text(), "hello");
  await assertStopped(third.kv.get("greeting"));

  const put = new Request("http://localhost/v1/kv/a", { method: "PUT", body: "one" });
  assert.is((await other.fetch(put)).status, 201);
  assert.is((await other.fetch(new Request("http://rebound.example/v1/kv/a"))).status, 421);
  assert.is(await (await other.fetch(new Request("http://localhost/v1/kv/a"))).text(), "one");

  await kv.cluster.remove(3);
  assert.match(await messageOf(again.failed), /node 3 was removed from the cluster/);
});

async function assertStopped(call: Promise<unknown>): Promise<void> {
  const error = await call.then(
    () => null,
    (reason: unknown) => reason,
  );
  assert.ok(KvError.is(error, "aborted"), String(error));
}

scenario("an error that ends `kv` rejects `failed`, and the program goes on", async (scope) => {
  const [one, two] = [await freeCluster(), await freeCluster()];
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const [first = "", ...others] = one.split(",");
  // The other list has one member in common with this one, which says that it is another cluster.
  const differs = [first, ...others.slice(0, 1), two.split(",")[2]].join();
  const nodes = await Promise.all([
    startNode({ id: 1, cluster: one, dataDir: scope.temporaryDirectory(), log }),
    startNode({ id: 2, cluster: differs, dataDir: scope.temporaryDirectory(), log }),
  ]);
  for (const node of nodes) scope.onEnd(() => node.stop());
  const sentence = /start all nodes with the same cluster$/;
  assert.match(await messageOf(Promise.race(nodes.map(({ failed }) => failed))), sentence);
  assert.ok(lines.some((line) => line.startsWith("kv: ") && sentence.test(line)));
});

test("wrong options are rejected with their names", async () => {
  const quiet = { log: () => {} };
  const cases: [Parameters<typeof startNode>[0], string][] = [
    [{ id: 9 }, "id 9 is not a node of the cluster; use one of 1, 2, 3"],
    [{ id: 1, cluster: "1=a" }, 'cluster: "1=a" is not ID=RAFT_ADDRESS/HTTP_ADDRESS'],
    [{ id: 1, secret: "short" }, "secret: a secret has at least 16 bytes"],
    [{ id: 1, limits: { watchers: 1 } }, 'limits: "watchers=1" is not NAME=NUMBER'],
    [{ id: 1, dataDirectory: "x" } as never, "there is no option `dataDirectory`"],
  ];
  for (const [options, message] of cases) {
    assert.ok((await messageOf(startNode({ ...quiet, ...options }))).startsWith(message), message);
  }
});

scenario("a program hears of each step of a write, and cannot break the node", async (scope) => {
  const steps: string[] = [];
  let failures = 0;
  const observe: NodeObserver = {
    proposed: ({ operation, keys }) => void steps.push(`proposed ${operation} ${keys.join()}`),
    sent: ({ keys }) => void steps.push(`sent ${keys.join()}`),
    written: ({ keys }) => void steps.push(`written ${keys.join()}`),
    synced: ({ keys }) => void steps.push(`synced ${keys.join()}`),
    committed: ({ keys }) => void steps.push(`committed ${keys.join()}`),
    applied: ({ keys }) => void steps.push(`applied ${keys.join()}`),
    answered: (revision, ms) => void steps.push(`answered ${revision > 0 && ms > 0}`),
    leader: (id) => void steps.push(`leader ${id}`),
    acknowledged() {
      failures++;
      throw new Error("a mistake");
    },
  };
  const { nodes, lines } = await startNodes(scope, { http: false, observe });
  const [{ kv }] = nodes;
  await kv.put("a", "1");
  await kv.put("b", "2");
  const times = (step: string): number => steps.filter((each) => each === step).length;
  // Three nodes in one process share the functions. One of them leads, and sends to the others.
  await until("all nodes have applied it", limitMs, async () => times("applied b") === 3);
  assert.equal(["proposed put b", "written b", "answered true"].map(times), [1, 3, 2]);
  assert.ok(times("sent b") >= 2);
  assert.ok(steps.indexOf("proposed put b") < steps.indexOf("synced b"));
  assert.ok(steps.indexOf("synced b") < steps.indexOf("committed b"));
  assert.ok(steps.some((step) => /^leader [123]$/.test(step)));
  // Each of the two followers calls it once.
  assert.is(failures, 2);
  const warned = lines.filter((line) => line.includes("`observe.acknowledged` has failed"));
  assert.is(warned.length, 2);
});

scenario(
  "a program can put its own parts between the node and its log and network",
  async (scope) => {
    const [messages, entries] = [new Set<string>(), new Set<number>()];
    const between = <T extends object>(own: T, method: string, heard: (given: never) => void): T =>
      new Proxy(own, {
        get: (_, name) => {
          const value: unknown = Reflect.get(own, name, own);
          if (typeof value !== "function") return value;
          return (...given: never[]): unknown => {
            if (name === method) heard(given.at(-1) as never);
            return Reflect.apply(value, own, given) as unknown;
          };
        },
      });
    const { nodes } = await startNodes(scope, {
      http: false,
      network: (own) => between(own, "send", ({ type }: PeerMessage) => void messages.add(type)),
      logStore: (own) =>
        between(own, "append", (added: readonly LogEntry[]) => {
          for (const { index } of added) entries.add(index);
        }),
    });
    const { revision } = await nodes[0].kv.put("a", "1");
    assert.ok(entries.has(revision));
    assert.ok(messages.has("append") && messages.has("appendAccepted"));
  },
);

scenario("a program can put its own clock into a node", async (scope) => {
  let aheadMs = 0;
  const { nodes, lines } = await startNodes(scope, {
    http: false,
    clock: (own) => ({
      ...own,
      monotonicMs: () => own.monotonicMs() + aheadMs,
      wallMs: () => own.wallMs() + aheadMs,
    }),
  });
  const [{ kv }] = nodes;
  await kv.put("short", "x", { ttl: "1h" });
  await kv.put("long", "x", { ttl: "3h" });
  await kv.put("soon", "x", { expiresAt: Date.now() + 3_600_000 });
  await kv.put("later", "x", { expiresAt: Date.now() + 3 * 3_600_000 });
  aheadMs = 2 * 3_600_000;
  await until("the date has passed", limitMs, async () => (await kv.get("soon")) === undefined);
  assert.is((await kv.get("later"))?.text(), "x");
  await until("an hour has passed", limitMs, async () => (await kv.get("short")) === undefined);
  assert.is((await kv.get("long"))?.text(), "x");
  await nodes[1].stop();
  const stopped = lines.findLast((line) => line.endsWith("stopping")) ?? "";
  const loggedMs = Date.parse(/[\d-]+T[\d:.]+Z/.exec(stopped)?.[0] ?? "");
  assert.ok(loggedMs - Date.now() > 3_600_000, stopped);
});

scenario("a function for an unknown step is refused", async () => {
  const observe = { comitted: () => {} } as NodeObserver;
  assert.match(await messageOf(startNode({ id: 1, observe })), "`observe` has no step `comitted`");
});

test.run();
