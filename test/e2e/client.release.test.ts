/** The client library against real nodes: on every runtime, and while nodes are killed, frozen or removed. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { kvErrorOf } from "../client/errors.ts";
import { promised } from "../faults/form.ts";
import { nodeOrigin, nodeOrigins, observedClient } from "./client-scene.ts";
import { type Cluster, electionMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { Pace } from "./pace.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { sharedCluster } from "./shared-cluster.ts";
import { inTime, until } from "./wait.ts";

const pace = new Pace({ fastMs: 5, slowMs: 100 });

const runtimes = {
  node: [],
  bun: [],
  deno: ["run", "-A"],
} as const;

const wholeCluster = sharedCluster();

/** Kills and restarts one node after the other, each after 20 more changes were seen. */
async function killEachNode(cluster: Cluster, seenCount: () => number): Promise<void> {
  for (const node of cluster.nodes) {
    const goal = seenCount() + 20;
    await until("more changes are seen", 3 * electionMs, () => {
      pace.hurry();
      return seenCount() >= goal;
    });
    await node.kill();
    await cluster.leader(2 * electionMs);
    node.start();
    await cluster.whole();
  }
}

scenario("the same program runs on Node, Bun and Deno, and ends by itself", async (scope) => {
  const cluster = await wholeCluster();
  const program = join(root, "test/e2e/client-program.ts");
  for (const [runtime, words] of Object.entries(runtimes)) {
    const child = new KvProcess(scope, {
      name: `client on ${runtime}`,
      command: [
        join(root, "node_modules/.bin", runtime),
        ...words,
        program,
        nodeOrigins(cluster.nodes).join(","),
        `${runtime}/`,
      ],
    });
    const ending = await child.endsWithin(30_000);
    assert.equal(ending, { code: 0, signal: null }, `${runtime}: ${child.stderr}`);
    assert.is(child.stdout, "done\n", runtime);
  }
});

scenario("a watch sees every change once and in order while nodes are killed", async (scope) => {
  const cluster = await wholeCluster();
  const { kv } = observedClient(scope, nodeOrigins(cluster.nodes));
  const { kv: watcher } = observedClient(scope, nodeOrigins(cluster.nodes));
  const { revision: since } = await kv.put("begin", "");
  const written: string[] = [];
  const seen: string[] = [];
  const revisions: number[] = [];
  const watching = (async (): Promise<void> => {
    for await (const change of watcher.watch({ prefix: "w/", since })) {
      seen.push(`${change.key} ${change.text()}`);
      revisions.push(change.revision);
      if (change.key === "w/end") return;
    }
  })();
  const over = new AbortController();
  const writing = (async (): Promise<void> => {
    for (let nth = 0; !over.signal.aborted; nth++) {
      // Two keys in one revision: a connection that breaks between them loses neither.
      const pair = [`w/a ${nth}`, `w/b ${nth}`];
      const put = (key: string) => ({ op: "put", key, value: String(nth) }) as const;
      await kv.txn().do(put("w/a"), put("w/b")).commit();
      written.push(...pair);
      await pace.pause();
    }
  })();
  await killEachNode(cluster, () => seen.length);
  over.abort();
  await writing;
  await kv.put("w/end", "");
  await watching;
  assert.equal(new Set(seen).size, seen.length, "a change came twice");
  assert.equal(
    revisions,
    revisions.toSorted((a, b) => a - b),
  );
  const missing = written.filter((text) => !seen.includes(text));
  assert.equal(missing, []);
});

scenario("a mirror equals the store at each revision while nodes are killed", async (scope) => {
  const cluster = await wholeCluster();
  const { kv } = observedClient(scope, nodeOrigins(cluster.nodes));
  const { kv: reader } = observedClient(scope, nodeOrigins(cluster.nodes));
  const stored = new Map<string, string>();
  const textOf = (pairs: Iterable<readonly [string, string]>): string =>
    Array.from(pairs, (pair) => pair.join("="))
      .sort()
      .join(" ");
  const mirror = await reader.mirror({ prefix: "m/" });
  const shown = new Map<number, string>();
  mirror.subscribe(() => {
    shown.set(mirror.revision, textOf([...mirror].map((entry) => [entry.key, entry.text()])));
  });
  const written = new Map<number, string>();
  const over = new AbortController();
  const writing = (async (): Promise<void> => {
    for (let nth = 0; !over.signal.aborted; nth++) {
      const [put, gone, value] = [`m/${nth % 7}`, `m/${(nth * 3 + 1) % 7}`, String(nth)];
      stored.set(put, value);
      if (gone !== put) stored.delete(gone);
      const operations = [{ op: "put", key: put, value } as const];
      const deletion = gone === put ? [] : [{ op: "delete", key: gone } as const];
      const { revision } = await kv
        .txn()
        .do(...operations, ...deletion)
        .commit();
      written.set(revision, textOf(stored));
      await pace.pause();
    }
  })();
  await killEachNode(cluster, () => shown.size);
  over.abort();
  await writing;
  const last = Math.max(...written.keys());
  await mirror.reached(last, { signal: AbortSignal.timeout(3 * electionMs) });
  const wrong = [...shown].filter(([revision, text]) => written.get(revision) !== text);
  assert.equal(wrong, []);
  assert.is(shown.get(last), written.get(last));
});

scenario("without a majority a write fails in time and says it was not applied", async (scope) => {
  const cluster = await wholeCluster();
  const { kv } = observedClient(scope, nodeOrigins(cluster.nodes), 4_000);
  await kv.put("k", "v");
  const [first, second] = await cluster.followers();
  await first?.kill();
  await second?.kill();
  await until("the last one steps down", electionMs, async () => {
    const state = await cluster.running[0]?.status();
    return state?.leaderId === null;
  });
  const error = await inTime("the write fails", promised(8_000), kvErrorOf(kv.put("k", "w")));
  assert.equal([error.code, error.outcome], ["no_leader", "not_applied"], error.message);
  assert.is((await kvErrorOf(kv.get("k"))).outcome, undefined);
  const local = await kv.get("k", { level: "local" });
  assert.is(local?.text(), "v");
});

scenario("a read goes on elsewhere when the asked node is frozen", async (scope) => {
  const cluster = await wholeCluster();
  const [frozen] = await cluster.followers();
  assert.ok(frozen);
  const { kv } = observedClient(
    scope,
    nodeOrigins([frozen, ...cluster.nodes.filter((n) => n !== frozen)]),
  );
  frozen.process.signal("SIGSTOP");
  scope.onEnd(() => frozen.process.signal("SIGCONT"));
  assert.is(await kv.get("nothing"), undefined);
});

// This test is the last one, because it removes a member.
scenario("a node that is no member any more is forgotten", async (scope) => {
  const cluster = await wholeCluster();
  const leader = await cluster.leader();
  const [gone] = await cluster.followers();
  assert.ok(gone);
  const { kv, asked } = observedClient(scope, [nodeOrigin(gone)]);
  await kv.put("k", "v");
  const { headers } = await leader.ask("GET", "/v1/members");
  const removed = await leader.ask("DELETE", `/v1/members/${gone.id}`, {
    headers: { "If-Match": String(headers.etag) },
  });
  assert.is(removed.status, 200, removed.text);
  await gone.process.endsWithin(10_000);
  await leader.kill();
  await kvErrorOf(kv.put("k", "w", { signal: AbortSignal.timeout(500) }));
  leader.start();
  // Whoever comes to lead says who the members are.
  await until("writes again", 2 * electionMs, () => kv.put("k", "w"));
  await until("the members are learned", electionMs, async () => {
    await kv.put("k", "w");
    asked.length = 0;
    await leader.kill();
    await kvErrorOf(kv.put("k", "x", { signal: AbortSignal.timeout(500) }));
    leader.start();
    await until("writes again", 2 * electionMs, () => kv.put("k", "y"));
    return !asked.includes(nodeOrigin(gone));
  });
});

test.run();
