/** Requests to a whole node: bursts, the ends of streams, and exceptions. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Gate } from "../../server/api/access/gate.ts";
import { DenoDatabases } from "../../server/domains/deno/store/databases.ts";
import { AcceptorHandshake } from "../../server/replica/peers/handshake.ts";
import { PeerEncoder } from "../../server/replica/peers/peer-codec.ts";
import { AssertionError } from "../../server/base/assert.ts";
import { SendRate } from "../../server/domains/standby/send-rate.ts";
import { ChangeHistory } from "../../server/replica/watch/change-history.ts";
import { RaftLog } from "../../storage/log/raft-log.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { inTime, until } from "../e2e/wait.ts";
import { RawConnection } from "../server/raw-http.ts";
import { protocols, wireRequest, type WireRequest } from "../runtime/sockets/wire-request.ts";
import { startSingleNode } from "./single-node.ts";

const limitMs = 20_000;
const post = (body: object, more: RequestInit = {}) => ({
  method: "POST",
  body: JSON.stringify(body),
  ...more,
});
const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

/** Makes a method throw until the result is called, or the test ends. */
function plantBug<T extends object>(scope: Scope, prototype: T, method: keyof T): () => void {
  const original = prototype[method];
  const remove = (): void => void (prototype[method] = original);
  prototype[method] = (() => {
    throw new AssertionError("planted");
  }) as T[keyof T];
  scope.onEnd(remove);
  return remove;
}

scenario(
  "hundreds of listings, takers and waiters at a time all wait, and leave nothing",
  async (scope) => {
    const { ask, json, metric, settled } = await startSingleNode(scope, {
      limits: { watchersMax: 500 },
    });
    const lists = await Promise.all(times(400, () => ask("/v1/kv?prefix=a")));
    assert.equal([...new Set(lists.map(({ status }) => status))], [200]);
    const takers = await Promise.all(
      times(400, () => ask("/v1/jobs/q/take", post({ wait: "50ms" }))),
    );
    assert.equal([...new Set(takers.map(({ status }) => status))], [200]);

    const { token } = await json("/v1/locks/l", post({ ttl: "1h" }));
    const leaving = times(400, () => new AbortController());
    let answers = 0;
    const waiters = leaving.map(({ signal }) =>
      ask("/v1/locks/l", post({ ttl: "1h", wait: "5m" }, { signal })).then(() => answers++),
    );
    await until(
      "all have a place",
      limitMs,
      async () => (await json("/v1/locks/l"))["waiting"] === 400,
    );
    assert.equal([answers, await metric("kv_lock_waiters")], [0, 400]);
    for (const controller of leaving) controller.abort();
    await inTime("the end of all waiters", limitMs, Promise.all(waiters));
    await settled();
    await ask(`/v1/locks/l?token=${String(token)}`, { method: "DELETE" });
    assert.is((await json("/v1/locks/l"))["holder"], null);
  },
);

scenario("listings that wait for a revision delay no other", async (scope) => {
  const { ask, node } = await startSingleNode(scope);
  const { revision } = await node.kv.put("a", "1");
  const later = times(3, () => ask(`/v1/kv?min_revision=${revision + 3}&timeout=60s`));
  assert.is((await inTime("a listing", limitMs, ask("/v1/kv"))).status, 200);
  for (const key of "bcd") await node.kv.put(key, "1");
  for (const answer of later) assert.is((await answer).status, 200);
});

scenario(
  "streams pass proxies, and end properly when they are complete or the node stops",
  async (scope) => {
    const { ask, node, port, metric } = await startSingleNode(scope);
    await node.kv.put("a", "v".repeat(300_000));
    const live = [
      { method: "GET", target: "/v1/watch" },
      { method: "GET", target: "/v1/elections/e?watch" },
      { method: "GET", target: "/v1/log?after=0&term=0" },
      { method: "POST", target: "/v2/watch" },
    ];
    for (const { method, target } of [...live, { method: "GET", target: "/v1/log/copy" }]) {
      const { headers, body } = await ask(target, { method });
      assert.is(headers.get("x-accel-buffering"), "no", target);
      await body?.cancel();
    }
    const opened: WireRequest[] = [];
    for (const protocol of protocols) {
      for (const target of ["/v1/log/copy", "/v1/backup"]) {
        const { status, end } = await wireRequest(protocol, port, {
          method: "GET",
          target,
        }).ended();
        assert.equal([status, end], [200, "whole"], `${protocol} ${target}`);
      }
      opened.push(...live.map((head) => wireRequest(protocol, port, head)));
    }
    await until("all streams have begun", limitMs, () =>
      opened.every(({ status }) => status === 200),
    );
    assert.is(await metric("kv_request_bugs_total"), 0);
    await node.stop();
    for (const [at, request] of opened.entries())
      assert.is((await request.ended()).end, "whole", String(at));
  },
);

scenario(
  "an exception ends its request, stream or connection, and is logged and counted",
  async (scope) => {
    const { ask, node, port, raft, lines, metric, settled } = await startSingleNode(scope);
    let bugs = 0;
    const counted = async (remove: () => void, count: number): Promise<void> => {
      remove();
      bugs += count;
      assert.is(await metric("kv_request_bugs_total"), bugs);
      assert.is(lines.filter((line) => line.includes("AssertionError (planted)")).length, bugs);
    };
    const overBoth = (method: string, target: string) =>
      protocols.map((protocol) => wireRequest(protocol, port, { method, target }));

    let remove = plantBug(scope, Gate.prototype, "admit");
    // An escape in the key needs the general way.
    for (const request of overBoth("PUT", "/v1/kv/%61"))
      assert.is((await request.ended()).status, 500);
    assert.is((await ask("/v1/kv/a", { method: "PUT" })).status, 500);
    await counted(remove, 3);

    // The shortcut asks the gate before and after a read.
    for (const method of ["tokenAtOnce", "lostAccess"] as const) {
      remove = plantBug(scope, Gate.prototype, method);
      for (const request of overBoth("GET", "/v1/kv/a"))
        assert.is((await request.ended()).status, 500);
      await counted(remove, 2);
    }

    // Deno's client would repeat the write after status 500.
    remove = plantBug(scope, DenoDatabases.prototype, "write");
    assert.is((await ask("/v2/atomic_write", { method: "POST" })).status, 409);
    await counted(remove, 1);

    // Timers deliver the changes to watchers, and the entries to standbys.
    const { revision } = await node.kv.put("a", "1");
    const { term } = (await (await ask("/v1/status")).json()) as { term: number };
    const log = `/v1/log?after=${revision}&term=${term}`;
    const streams = [
      ["/v1/watch", () => plantBug(scope, ChangeHistory.prototype, "at")],
      [log, () => plantBug(scope, SendRate.prototype, "sent")],
      [log, () => plantBug(scope, PeerEncoder.prototype, "encode")],
    ] as const;
    for (const [target, plant] of streams) {
      const requests = overBoth("GET", target);
      const own = (await ask(target)).arrayBuffer().then(
        () => "whole",
        () => "cut",
      );
      await until("the streams have begun", limitMs, () =>
        requests.every(({ text }) => text !== ""),
      );
      remove = plant();
      await node.kv.put("a", "2");
      for (const request of requests) assert.is((await request.ended()).end, "cut", target);
      assert.is(await own, "cut");
      await counted(remove, 3);
    }

    remove = plantBug(scope, AcceptorHandshake.prototype, "receive");
    const peer = new RawConnection(raft).send("hello");
    await until("the connection is closed", limitMs, () => peer.closed);
    await counted(remove, 1);

    await settled();
    assert.is((await node.kv.get("a"))?.text(), "2");
  },
);

scenario("an error of the log stops the node, also if a request meets it", async (scope) => {
  const { node, port } = await startSingleNode(scope);
  await node.kv.put("a", "1");
  plantBug(scope, RaftLog.prototype, "entries");
  const request = wireRequest("HTTP/1.1", port, {
    method: "GET",
    target: "/v1/log?after=0&term=0",
  });
  assert.match(await inTime("the end of the node", limitMs, node.failed.catch(String)), "planted");
  assert.is((await request.ended()).end, "cut");
});

scenario(
  "`fetch` of a node rejects a body that is cut or too long, and stores nothing",
  async (scope) => {
    const { ask, metric } = await startSingleNode(scope);
    const sources: readonly (readonly [number, UnderlyingDefaultSource])[] = [
      [400, { pull: (controller) => controller.error(new Error("the client has left")) }],
      [413, { pull: (controller) => controller.enqueue(new Uint8Array(100_000)) }],
    ];
    for (const [status, source] of sources) {
      const init = { method: "PUT", body: new ReadableStream(source), duplex: "half" };
      const answer = await ask("/v1/kv/a", init);
      const { outcome } = (await answer.json()) as { outcome: string };
      assert.equal([answer.status, outcome], [status, "not_applied"]);
    }
    assert.equal([(await ask("/v1/kv/a")).status, await metric("kv_request_bugs_total")], [404, 0]);
  },
);

test.run();
