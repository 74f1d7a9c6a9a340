/** A node that has lost its state does not know the tokens of its cluster, and asks for them all the same. */

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { test } from "uvu";
import { startNode } from "../../node/start-node.ts";
import { flipInFile, offsetsOf } from "../e2e/node-files.ts";
import { watchMachine } from "../e2e/machine-stalls.ts";
import { scenario } from "../e2e/scope.ts";
import { withoutWaiting } from "../fake-time.ts";
import { startNodes } from "./embedded-nodes.ts";

const json = { "content-type": "application/json" };

scenario("a node whose state was lost shows nothing without a token", async (scope) => {
  const { nodes, options } = await startNodes(scope);
  const [{ kv }, , third] = nodes;
  const [, , lost] = options;
  const [, address = ""] = /3=[^/]*\/([^,]*)/.exec(lost.cluster ?? "") ?? [];
  await kv.put("k", "v");
  const made = await nodes[0].fetch(
    new Request("http://localhost/v1/tokens", {
      ...{ method: "POST", headers: json },
      body: JSON.stringify({ name: "prometheus", rights: { monitor: true } }),
    }),
  );
  assert.is(made.status, 201);
  await third.stop();
  const state = `${lost.dataDir}/node-3/group-0/state.sqlite`;
  const bytes = readFileSync(state);
  writeFileSync(state, bytes.fill(7, 0, 32_768));

  const statuses = new Set<number>();
  const ask = async (path: string): Promise<void> => {
    const answer = await fetch(`http://${address}${path}`).catch(() => null);
    if (answer !== null) statuses.add(answer.status);
    await answer?.body?.cancel();
  };
  // The node waits only a second for a peer that knows of the tokens.
  const unlessStalled = await watchMachine(scope);
  const started = startNode(lost);
  const progress = { isReady: false };
  const ready = started.then((node) => node.ready()).then(() => (progress.isReady = true));
  scope.onEnd(async () => (await started).stop());
  while (!progress.isReady)
    await Promise.all(["/metrics", "/v1/nodes", "/v1/status", "/v1/log"].map((path) => ask(path)));
  await ready;
  await ask("/metrics");
  await unlessStalled(() => assert.equal([...statuses], [401]));
});

scenario(
  "damage in a row that a start reads is repaired, and does not end the start",
  async (scope) => {
    const { nodes, options } = await startNodes(scope);
    const [, , damaged] = options;
    const body = JSON.stringify({ name: "prometheus", rights: { monitor: true } });
    await nodes[2].fetch(
      new Request("http://localhost/v1/tokens", { method: "POST", headers: json, body }),
    );
    await nodes[2].kv.put("k", "v");
    await nodes[2].stop();
    const state = `${damaged.dataDir}/node-3/group-0/state.sqlite`;
    flipInFile(state, ...offsetsOf(state, "prometheus"));
    const found: string[] = [];
    const node = await startNode({ ...damaged, observe: { damaged: (text) => found.push(text) } });
    scope.onEnd(() => node.stop());
    assert.match(found.join(), /does not match its checksum/);
    assert.is(await node.kv.count(), 1);
  },
);

scenario("a node that waits for the others alone shows its status at once", async (scope) => {
  const { nodes, options } = await startNodes(scope);
  const [{ kv }] = nodes;
  const [alone] = options;
  await kv.put("k", "v");
  for (const node of nodes) await node.stop();
  rmSync(`${alone.dataDir}/node-1/group-0/state.sqlite`);
  const node = await startNode(alone);
  scope.onEnd(() => node.stop());
  const status = () => node.fetch(new Request("http://localhost/v1/status"));
  // Only the first request waits for the other members.
  for (const answer of [await status(), await withoutWaiting("the status", status())]) {
    assert.is(answer.status, 200);
    const { mending } = (await answer.json()) as { mending: object | null };
    assert.ok(mending, "it is repaired");
  }
});

test.run();
