/** Producers and readers of a stream lose and repeat nothing while simulated machines lose their power. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Lab, LabKeyspace } from "../../../../../lab/lab.ts";
import { originOf, simulatedFetch } from "../../../../../lab/simulated-fetch.ts";
import type { StoryCluster } from "../../../../../lab/story-cluster.ts";
import { runStory } from "../../../../../lab/story-run.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { must } from "../../../../../server/base/assert.ts";
import { streamRowsPrefix } from "../../../../../server/domains/streams/state/stream-rows.ts";

const [producerCount, appendCount] = [3, 40];
const json = { "content-type": "application/json" };

type Message = readonly [producer: number, seq: number];

/** Returns a function that asks random nodes until one gives a final response. */
function askerOf(lab: Lab, cluster: StoryCluster, path: string) {
  const fetch = simulatedFetch(cluster, new SeededRandom(lab.seed));
  return async (method: string, query = "", headers = {}, body?: string) => {
    for (;;) {
      const url = originOf(1 + Math.floor(lab.random() * lab.nodes.length)) + path + query;
      const init = { method, headers: { ...json, ...headers }, ...(body && { body }) };
      const response = await fetch(url, init).catch(() => null);
      assert.is.not(response?.status, 500);
      if (response !== null && response.status < 429) return response;
      await lab.sleep(50);
    }
  };
}

async function story(lab: Lab, cluster: StoryCluster): Promise<void> {
  const ask = askerOf(
    lab,
    cluster,
    `${lab.shards.length > 0 ? "/keyspaces/test" : ""}/v1/stream/s`,
  );
  assert.ok((await ask("PUT")).ok);
  const state = { isProducing: true, kills: 0 };
  const produce = async (id: number): Promise<void> => {
    for (let seq = 0; seq < appendCount; seq++) {
      const headers = { "producer-id": `${id}`, "producer-epoch": "0", "producer-seq": `${seq}` };
      const response = await ask("POST", "", headers, JSON.stringify([[id, seq]]));
      assert.ok(response.ok, await response.text());
      await lab.sleep(1 + 100 * lab.random());
    }
  };
  const read = async (): Promise<Message[]> => {
    const messages: Message[] = [];
    for (let offset = "-1"; ;) {
      const response = await ask("GET", `?offset=${offset}&live=long-poll`);
      if (response.status === 200) messages.push(...((await response.json()) as Message[]));
      offset = must(response.headers.get("stream-next-offset"), `${response.status} has an offset`);
      if (response.headers.has("stream-closed")) return messages;
    }
  };
  const crash = async (): Promise<void> => {
    for (; state.isProducing; state.kills++) {
      await lab.sleep(200 + 600 * lab.random());
      const leader = lab.shards.length > 0 ? lab.shardOf("s").leader : lab.leader;
      const victims = lab.random() < 0.3 ? lab.nodes : [leader];
      for (const node of victims) node.kill();
      await lab.sleep(1 + 1_000 * lab.random());
      for (const node of victims) node.start();
      await lab.sleep(1_500);
    }
  };
  const write = async (): Promise<void> => {
    await lab.times(producerCount, produce);
    state.isProducing = false;
    assert.ok((await ask("POST", "", { "stream-closed": "true" })).ok);
  };
  const [followed] = await Promise.all([lab.times(2, read), write(), crash()]);
  const stored = await read();
  assert.equal(followed, [stored, stored]);
  for (let id = 0; id < producerCount; id++) {
    const numbers = stored.filter(([producer]) => producer === id).map(([, seq]) => seq);
    assert.equal(numbers, [...Array.from({ length: appendCount }).keys()]);
  }
  assert.ok(state.kills > 0);
  await ask("DELETE");
  lab.leader.kill();
  await lab.sleep("10s");
  const { store } = must(cluster.serverOf(lab.leader.id), "the leader runs").process;
  const [left] = await Promise.all([store.list({ prefix: streamRowsPrefix }), lab.sleep("1s")]);
  assert.equal(left.ok && left.rows, []);
}

const keyspace: LabKeyspace = { shards: 2, replicas: 3 };

for (const seed of [1, 2, 3, 4, 5, 6]) {
  const options = seed > 4 ? { nodeCount: 4, keyspace } : { nodeCount: 3 };
  test(`seed ${seed}, ${options.nodeCount} nodes`, async () => {
    const { failure } = await runStory({ seed, kinds: [], ...options }, story);
    if (failure !== null) throw failure.error;
  });
}

test.run();
