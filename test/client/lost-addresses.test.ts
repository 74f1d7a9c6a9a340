/** A client loses several of its addresses at once: to a new cluster, to frozen nodes, or to dead connections. */

import { EventEmitter } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Endpoints } from "../../client/requests/endpoints.ts";
import type { NodeStatus } from "../../client/requests/node-status.ts";
import type { Net } from "../../client/sockets/runtime.ts";
import { Sockets } from "../../client/sockets/sockets.ts";
import { bytesOf } from "../../client/values/bytes.ts";
import { simulate } from "../../lab/simulate.ts";
import { FakeNetwork } from "./fake-network.ts";
import { lines } from "./fake-server.ts";

const members = ["a:1", "a:2", "a:3"];

test("a client follows a second new cluster, although it has not learned the members of the first", () => {
  const endpoints = new Endpoints(["a:1"], { nowMs: () => 0, warn: () => {} });
  const learn = (nodeId: number, clusterId: string, view: NodeStatus["view"] = null): void => {
    const status = { nodeId, clusterId, usesHttps: false, view };
    endpoints.learn(`http://a:${nodeId}`, status);
  };
  const listed = members.map((http, at) => ({ id: at + 1, http }));
  learn(1, "first", { term: 1, appliedIndex: 1, leaderId: 1, members: listed });
  // The nodes of a new cluster know no leader yet, so they name no members.
  for (const nodeId of [2, 1, 3]) learn(nodeId, "second");
  learn(1, "third");
  assert.is(endpoints.clusterId, "third");
  assert.equal(endpoints.candidates(), ["http://a:1"]);
});

test("a call leaves time for the third node if a learned one and the next one are silent", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const network = new FakeNetwork();
    for (const [at, address] of members.entries()) {
      network.at.set(address, { clusterId: "ours", nodeId: at + 1, members });
    }
    using kv = network.connect(["a:2"], { timeout: "10s" });
    while (network.served.at(-1) !== "a:1") {
      await kv.put("k", "v");
      await lab.sleep("1s");
    }
    network.at.set("a:1", "silent").set("a:2", "silent");
    await kv.put("k", "v");
    assert.equal(network.served.slice(-3), members);
  }));

test("if a kept connection is silent, the kept connections to the other nodes are not used either", async () => {
  /** The connections that still work. */
  const alive = new Set<EventEmitter>();
  const net: Net = {
    connect: () => {
      const socket = new EventEmitter();
      alive.add(socket);
      queueMicrotask(() => socket.emit("connect"));
      const answer = () => socket.emit("data", bytesOf("HTTP/1.1 204 No Content\r\n\r\n"));
      const write = (): boolean => (alive.has(socket) && queueMicrotask(answer), true);
      return Object.assign(socket, { write, ref() {}, unref() {}, destroy() {} });
    },
  };
  await simulate({ seeds: 1 }, async () => {
    const sockets = new Sockets(net, new AbortController().signal);
    const request = {
      bytes: bytesOf("GET / HTTP/1.1\r\n\r\n"),
      repeatable: true,
      timeoutMs: 1_000,
    };
    const askEach = async (): Promise<boolean[]> => {
      const answered: boolean[] = [];
      for (const address of members) {
        answered.push("status" in (await sockets.ask(`http://${address}`, request).ended));
      }
      return answered;
    };
    assert.equal(await askEach(), [true, true, true]);
    alive.clear();
    assert.equal(await askEach(), [false, true, true]);
  });
});

test("values of series are sent again if the connection to the only node is dead", () =>
  simulate({ seeds: 1 }, async () => {
    const network = new FakeNetwork();
    network.at.set("a:1", "silent");
    using kv = network.connect(["a:1"], { timeout: "10s", discover: false });
    kv.series.count("visits");
    const flushed = kv.series.flush();
    setTimeout(() => network.at.set("a:1", { clusterId: "ours", nodeId: 1, members }), 100);
    await flushed;
    const keys = network.requests.map(({ headers }) => headers.get("idempotency-key"));
    assert.equal(keys, [keys[0], keys[0]]);
  }));

test("a watch continues on another node within five seconds after its node freezes", () =>
  simulate({ seeds: 1 }, async () => {
    let frozen: string | undefined;
    using kv = connect(members, {
      discover: false,
      fetch: async (url, { signal }) => {
        const { host, pathname } = new URL(url);
        const silence = () =>
          new Promise<never>((_, reject) => {
            signal?.addEventListener("abort", () => reject(new DOMException("", "AbortError")));
          });
        if (host === frozen) return silence();
        if (pathname === "/v1/status") return new Response("{}");
        if (frozen !== undefined) {
          return lines({ type: "put", key: "k", value: "v", revision: 2, last: true });
        }
        // The first node freezes after the head of its response.
        frozen = host;
        return new Response(new ReadableStream({ pull: silence }));
      },
    });
    const startMs = performance.now();
    const first = await kv.watch({ prefix: "", since: 1 }).next();
    const simulatedMs = performance.now() - startMs;
    assert.is(first.value?.revision, 2);
    assert.ok(simulatedMs < 5_000, `${simulatedMs} ms`);
  }));

test.run();
