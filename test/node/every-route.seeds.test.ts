/**
 * Every operation of `/openapi.json`, over HTTP/1.1 and HTTP/2, with clients that misbehave. No exception may be caught,
 * and afterwards no request may hold anything.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../lab/world/random.ts";
import { bodyBytesMax } from "../../server/app/app.ts";
import { documentOf } from "../server/api/access/described-operations.ts";
import { examplePathOf, requestOf } from "../server/api/access/valid-requests.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { sharedNumbers } from "../harness/share.ts";
import { leavings, protocols, wireRequest } from "../runtime/sockets/wire-request.ts";
import type { WireHead, WireRequest } from "../runtime/sockets/wire-request.ts";
import { startSingleNode, type SingleNode } from "./single-node.ts";

interface Route extends WireHead {
  readonly body: string;
  /** The answer may take minutes, or have no end. */
  readonly lasts: boolean;
}

const wait = "5m";
const queues = ["/v1/locks/app/lock", "/v1/elections/app/lock"] as const;
const endless = new Set(["watch", "denoWatch", "log"]);

/** Forms of operations that wait, in addition to their plain ones. */
const waiting: Readonly<Record<string, { query?: string; body?: unknown }>> = {
  get: { query: `?wait=${wait}` },
  leader: { query: "?watch" },
  acquireLock: { body: { ttl: "1h", wait } },
  campaign: { body: { ttl: "1h", wait, value: "v" } },
  takeJob: { body: { wait } },
};

async function routesOf({ raft, port }: SingleNode, token: string | null): Promise<Route[]> {
  const own = { raft: `127.0.0.1:${raft}`, http: `127.0.0.1:${port}` };
  // These are rejected, because the members and the tokens have to stay as they are.
  const rejected: Readonly<Record<string, unknown>> = {
    ...{ addMember: { id: 1, ...own }, replaceMember: own, updateMember: own },
    createToken: { name: "" },
  };
  const { operations } = await documentOf();
  return operations.flatMap(({ method, template, operationId }) => {
    const valid = requestOf(operationId);
    const plain = { ...valid, body: rejected[operationId] ?? valid.body };
    const other = waiting[operationId];
    return [plain, ...(other === undefined ? [] : [{ ...plain, ...other }])].map((asked) => {
      const { query = "", body = "" } = asked;
      const type = typeof body === "string" ? {} : { "content-type": "application/json" };
      const access = token === null ? {} : { authorization: `Bearer ${token}` };
      return {
        method,
        target: examplePathOf(template) + query,
        headers: { ...type, ...valid.headers, ...access },
        body: typeof body === "string" ? body : JSON.stringify(body),
        lasts: asked !== plain || endless.has(operationId),
      };
    });
  });
}

type Open = (head: Partial<WireHead>) => WireRequest;

interface Client {
  readonly send: (open: Open, route: Route, random: SeededRandom) => WireRequest;
  /** The client reads its answer. */
  readonly reads: boolean;
}

const whole = (open: Open, { body }: Route, head: Partial<WireHead> = {}): WireRequest =>
  open({ ...(body === "" ? {} : { length: body.length }), ...head })
    .send(body)
    .finish();

/** Sends a body that never ends. */
function begun(open: Open, { body }: Route, random: SeededRandom): WireRequest {
  const length = random.pick(["none", body.length + 1, 70_000] as const);
  return open({ length }).send(body.slice(0, random.below(body.length + 1)));
}

function left(request: WireRequest, random: SeededRandom): WireRequest {
  request.leave(random.pick(leavings));
  return request;
}

const clients: Readonly<Record<string, Client>> = {
  "a body without a length": {
    send: (open, route) => whole(open, route, { length: "none" }),
    reads: true,
  },
  "a body that is too long": {
    send(open, { target }, random) {
      const length = bodyBytesMax(target) + 1;
      const isSent = length < 2 << 20 && random.below(40) === 0;
      return isSent
        ? open({ length: "none" }).send("x".repeat(length))
        : open({ length }).send("x");
    },
    reads: true,
  },
  "a body that is cut, or longer than declared": {
    send: (open, route, random) =>
      random.below(4) === 0
        ? open({ length: 1 }).send(`${route.body}  `).finish()
        : left(begun(open, route, random), random),
    reads: false,
  },
  "a reader that stalls": {
    send: (open, route) => whole(open, route, { stalls: true }),
    reads: false,
  },
  "a reader that leaves": {
    send: (open, route, random) => left(whole(open, route), random),
    reads: false,
  },
};

const accesses = ["a token", "an open cluster", "no token"] as const;

for (const seed of sharedNumbers(accesses.length)) {
  const access = accesses[seed];
  scenario(
    `with ${access}, no request causes an exception or leaves anything behind`,
    async (scope) => {
      const random = new SeededRandom(seed + 1);
      const single = await startSingleNode(scope, { limits: { watchProgressMs: 200 } });
      const { json, metric } = single;
      const post = (target: string, body: object) =>
        json(target, { method: "POST", body: JSON.stringify(body) });
      // The examples release the token 1 and revoke the lease 2.
      await single.node.kv.put("app/k", "v".repeat(100_000));
      for (const queue of queues)
        await post(queue, { ttl: "1h", ...(queue.includes("elections") && { value: "v" }) });
      const made =
        access === "an open cluster"
          ? null
          : await post("/v1/tokens", { name: "t", rights: { admin: true } });
      if (made !== null) single.headers["authorization"] = `Bearer ${String(made["token"])}`;
      const routes = await routesOf(single, access === "a token" ? String(made?.["token"]) : null);
      const opened: WireRequest[] = [];
      scope.onEnd(() => opened.forEach((request) => request.close()));
      const sendAll = (send: Client["send"]) =>
        routes.flatMap((route) =>
          protocols.map((protocol) => {
            const open: Open = (head) => wireRequest(protocol, single.port, { ...route, ...head });
            const request = send(open, route, random);
            opened.push(request);
            return { request, route, name: `${protocol} ${route.method} ${route.target}` };
          }),
        );

      const stalled = sendAll(begun);
      await until(
        "all bodies have begun",
        20_000,
        async () => (await metric("kv_http_open_requests")) === stalled.length,
      );
      single.timeOut();
      for (const { request, name } of stalled) assert.is((await request.ended()).status, 408, name);

      for (const [what, { send, reads }] of Object.entries(clients)) {
        const sent = sendAll(send);
        // The kernel may reset connections that overflow the queue of a port. A later one is answered when the queue is empty.
        const last = wireRequest("HTTP/1.1", single.port, { method: "GET", target: "/livez" });
        opened.push(last);
        await last.finish().ended();
        for (const { request, route, name } of reads ? sent : []) {
          if (route.lasts) continue;
          const { status, end } = await request.ended();
          assert.ok(status !== 500 && end === "whole", `${name} with ${what}: ${status}, ${end}`);
        }
      }
      if (access !== "no token") {
        await until(
          "requests wait in the queues",
          20_000,
          async () => (await metric("kv_lock_waiters")) >= 8,
        );
      }
      single.timeOut();
      for (const request of opened) left(request, random);
      await single.settled();
      // A request whose client has left may reach the node only now. A place that stays has a TTL of an hour.
      await until("no place is left in the queues", 20_000, async () => {
        const lock = await json(queues[0]);
        const { elections } = await json("/v1/elections");
        assert.equal(
          [lock["waiting"], (elections as { waiting: number }[]).map((each) => each.waiting)],
          [0, [0]],
        );
        return true;
      });
      assert.is(await metric("kv_request_bugs_total"), 0);
    },
  );
}

test.run();
