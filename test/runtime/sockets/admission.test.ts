/** Refusals at the HTTP port of a node that cannot keep up. */

import { routes } from "../../../server/app/app.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../node/process/system.ts";
import { Admission, type RequestClass } from "../../../server/api/http/admission.ts";
import { admissionLimits } from "../../../server/api/http/admission-limit.ts";
import { listen } from "../../../server/api/http/server.ts";
import { stopTime } from "../../fake-time.ts";
import { TestStore } from "../../server/test-store.ts";
import {
  exchange,
  listenOptions,
  RawConnection,
  requestText,
  statusOfText,
} from "../../server/raw-http.ts";
import { untilHolds } from "../../server/until-holds.ts";

/** As if a queue had stood for long enough in this class: it takes no more than the least. */
function overloaded(
  admission: Admission,
  requestClass: RequestClass,
  limit = admission.classLimits[requestClass],
): () => void {
  const beganMs = systemClock.monotonicMs();
  const { admissionInFlightMin, admissionIntervalMs } = admissionLimits;
  for (let i = 0; i < 100; i++) limit.began();
  for (let i = 0; i < 100 - admissionInFlightMin; i++) {
    limit.ended(beganMs + i * admissionIntervalMs, 10_000);
  }
  assert.is(limit.limit, admissionInFlightMin);
  assert.is(limit.inFlight, admissionInFlightMin);
  return () => {
    for (; limit.inFlight > 0;) limit.ended(systemClock.monotonicMs(), null);
  };
}

interface Scene {
  readonly store: TestStore;
  readonly port: number;
  readonly admission: Admission;
  /** The requests before end. */
  readonly relieve: () => void;
}

async function scene(
  run: (scene: Scene) => Promise<void>,
  requestClass: RequestClass = "write",
): Promise<void> {
  const store = new TestStore();
  const admission = new Admission(admissionLimits, systemClock.monotonicMs(), routes);
  const listener = await listen(listenOptions(store, { admission }));
  try {
    await run({
      store,
      port: listener.port,
      admission,
      relieve: overloaded(admission, requestClass),
    });
  } finally {
    await listener.close(0);
  }
}

const put = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n";

const statuses = ({ received }: RawConnection): number[] =>
  [...received.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status));

const classifier = new Admission(admissionLimits, 0, routes);

test("a refusal says when to come again and that nothing was done", () =>
  scene(async ({ port, store }) => {
    const answer = await exchange(port, requestText("PUT", "/v1/kv/k", "", "v"));
    assert.is(statusOfText(answer), 429);
    assert.match(answer, /\r\nRetry-After: 1\r\n/);
    assert.match(answer, /"code":"overloaded"/);
    assert.match(answer, /"outcome":"not_applied"/);
    assert.is(store.writes, 0);
  }));

test("the clients of Deno KV are refused with 503, which they repeat", async () => {
  const refused = (action: string) => async (given: Scene) => {
    for (const path of [`/v2/${action}`, `/deno/shop/v2/${action}`]) {
      assert.is(statusOfText(await exchange(given.port, requestText("POST", path))), 503, path);
    }
  };
  await scene(refused("atomic_write"), "write");
  await scene(refused("snapshot_read"), "read");
});

test("only requests on data are refused, and only in the class that is full", () =>
  scene(async ({ port }) => {
    for (const path of ["/v1/kv/k", "/livez", "/readyz", "/metrics", "/v1/status", "/version"]) {
      assert.is.not(statusOfText(await exchange(port, requestText("GET", path))), 429, path);
    }
    for (const method of ["PUT", "DELETE", "POST"]) {
      assert.is(statusOfText(await exchange(port, requestText(method, "/v1/kv/k?op=incr"))), 429);
    }
    assert.is(statusOfText(await exchange(port, requestText("POST", "/v1/txn"))), 429);
  }));

test("if the class of reads is full, reads are refused", () =>
  scene(async ({ port }) => {
    assert.is(statusOfText(await exchange(port, requestText("GET", "/v1/kv/k"))), 429);
    assert.is(statusOfText(await exchange(port, requestText("GET", "/v1/kv?prefix=a"))), 429);
    assert.is(statusOfText(await exchange(port, requestText("PUT", "/v1/kv/k", "", "v"))), 201);
  }, "read"));

test("whoever waits by his own wish, holds a session or watches is always let in", () => {
  const free = ["/v1/kv/k?wait=30s", "/v1/kv/k?a=b&min_revision=7", "/v1/leases/7/keepalive"];
  for (const target of [...free, "/v1/watch", "/v1/locks/a", "/v1/members", "/v1/backup"]) {
    assert.is(classifier.requestClassOf({ method: "GET", target }), null, target);
  }
  assert.is(classifier.requestClassOf({ method: "HEAD", target: "/v1/kv/k?level=local" }), "read");
  assert.is(classifier.requestClassOf({ method: "POST", target: "/v1/txn" }), "write");
  assert.is(classifier.requestClassOf({ method: "POST", target: "/v1/batch" }), "write");
  assert.is(classifier.requestClassOf({ method: "POST", target: "/v1/batch/read" }), "read");
});

const friend = "Origin: https://friend.example\r\n";

test("a page of an allowed origin may read that it was refused, and asks first as ever", () =>
  scene(async ({ port }) => {
    const refused = await exchange(port, requestText("PUT", "/v1/kv/k", friend, "v"));
    assert.is(statusOfText(refused), 429);
    assert.match(refused, /\r\nAccess-Control-Allow-Origin: https:\/\/friend\.example\r\n/);
    assert.match(refused, /\r\nAccess-Control-Expose-Headers: [^\r]*Retry-After/);
    assert.match(refused, /\r\nVary: Origin\r\n/);
    const question = `${friend}Access-Control-Request-Method: PUT\r\n`;
    assert.is(
      statusOfText(await exchange(port, requestText("OPTIONS", "/v1/kv/k", question))),
      204,
    );
    const stranger = requestText("PUT", "/v1/kv/k", "Origin: https://other.example\r\n", "v");
    assert.not.match(await exchange(port, stranger), /Access-Control/);
    assert.not.match(await exchange(port, requestText("PUT", "/v1/kv/k", "", "v")), /Vary|Access/);
  }));

test("the connection stays open, its body is passed over, and it is served when there is room", () =>
  scene(async ({ port, store, relieve }) => {
    const connection = new RawConnection(port);
    connection.send(`${put}Content-Length: 5\r\n\r\nhello`);
    await untilHolds("it was refused", () => statuses(connection).length === 1);
    relieve();
    connection.send(`${put}Content-Length: 5\r\n\r\nworld`);
    await untilHolds("it was served", () => statuses(connection).length === 2);
    assert.equal(statuses(connection), [429, 201]);
    assert.is(store.writes, 1);
    connection.close();
  }));

test("a body that comes behind its refused head in pieces is passed over as well", () =>
  scene(async ({ port, store, relieve }) => {
    const connection = new RawConnection(port);
    connection.send(`${put}Content-Length: 20000\r\n\r\n${"x".repeat(10_000)}`);
    await untilHolds("it is there", () => connection.socket.bytesWritten > 10_000);
    connection.send("x".repeat(10_000));
    await untilHolds("it was refused", () => statuses(connection).length === 1);
    relieve();
    connection.send(`${put}Content-Length: 1\r\n\r\nv`);
    await untilHolds("it was served", () => statuses(connection).length === 2);
    assert.equal(statuses(connection), [429, 201]);
    assert.is(store.writes, 1);
    connection.close();
  }));

test("a large body is refused before it comes, and one that waits for a word is not asked for", () =>
  scene(async ({ port }) => {
    const large = await exchange(port, `${put}Content-Length: 1000000\r\n\r\n`);
    assert.is(statusOfText(large), 429);
    const waiting = await exchange(port, `${put}Content-Length: 5\r\nExpect: 100-continue\r\n\r\n`);
    assert.is(statusOfText(waiting), 429);
    const chunked = await exchange(port, `${put}Transfer-Encoding: chunked\r\n\r\n`);
    assert.is(statusOfText(chunked), 429);
  }));

test("those who come again at once are heard one after the other, and all of them", () =>
  scene(async ({ port, admission, relieve }) => {
    const all = Array.from({ length: 50 }, () => new RawConnection(port));
    const began = performance.now();
    for (const connection of all) {
      connection.send(`${put}Content-Length: 1\r\n\r\nv${put}Content-Length: 1\r\n\r\nv`);
    }
    const answers = (): number => all.reduce((sum, each) => sum + statuses(each).length, 0);
    await untilHolds("all were refused twice", () => answers() === 100);
    assert.ok(performance.now() - began > 300, "a hundred in a second");
    assert.is(admission.classLimits.write.rejectedTotal, 100);
    relieve();
    for (const connection of all) connection.send(`${put}Content-Length: 1\r\n\r\nv`);
    await untilHolds("all were served", () => answers() === 150);
    assert.ok(all.every((each) => statuses(each).at(-1) !== 429));
    for (const connection of all) connection.close();
  }));

test("when there is room, those who were refused do not wait until they were told to come", async () => {
  using time = stopTime();
  await scene(async ({ port, relieve }) => {
    const all = Array.from({ length: 400 }, () => new RawConnection(port));
    for (const connection of all) connection.send(`${put}Content-Length: 1\r\n\r\nv`);
    const answers = (): number => all.reduce((sum, each) => sum + statuses(each).length, 0);
    await untilHolds("all were refused", () => answers() === 400);
    const told = all.map(({ received }) => Number(/Retry-After: (\d+)/.exec(received)?.[1]));
    assert.is(Math.max(...told), 4);
    relieve();
    for (const connection of all) connection.send(`${put}Content-Length: 1\r\n\r\nv`);
    // Without room, most of the connections would rest for 500 ms.
    await time.pass(490);
    await untilHolds("all were served", () => answers() === 800);
    for (const connection of all) connection.close();
  });
});

test("an overloaded keyspace takes no places of the others", async () => {
  const ids = new Map([
    ["busy", 1],
    ["calm", 2],
  ]);
  const admission = new Admission(
    admissionLimits,
    systemClock.monotonicMs(),
    routes,
    (name) => ids.get(name) ?? null,
  );
  const answer = () => ({ status: 200, headers: {}, body: "" });
  const http = { keyspaces: { answer, probe: () => null } };
  const listener = await listen(listenOptions(new TestStore(), { admission, http }));
  const limitOf = (name: string) => {
    const head = { method: "PUT", target: `/keyspaces/${name}/v1/kv/k`, headers: new Headers() };
    return admission.limitOf("write", head, { nowMs: () => systemClock.monotonicMs() });
  };
  const answers = (...prefixes: string[]) =>
    Promise.all(
      prefixes.map(async (prefix) =>
        statusOfText(await exchange(listener.port, requestText("DELETE", `${prefix}/v1/kv/k`))),
      ),
    );
  const prefixes = ["/keyspaces/busy", "/keyspaces/calm", "/keyspaces/default", ""];
  try {
    const relieve = overloaded(admission, "write", limitOf("busy"));
    assert.equal(await answers(...prefixes), [429, 200, 200, 200]);
    assert.is(admission.rejectedInKeyspaces("write"), 1);
    relieve();
    overloaded(admission, "write");
    assert.equal(await answers(...prefixes), [200, 200, 429, 429]);
    assert.is(limitOf("unknown"), limitOf("another"));
  } finally {
    await listener.close(0);
  }
});

test("a connection that is cut while it is answered leaves its place", async () => {
  const store = new TestStore();
  const admission = new Admission(admissionLimits, systemClock.monotonicMs(), routes);
  const held = Promise.withResolvers<void>();
  const get = store.get.bind(store);
  store.get = (key) => held.promise.then(() => get(key));
  const listener = await listen(listenOptions(store, { admission }));
  const connection = new RawConnection(listener.port).send(requestText("GET", "/v1/kv/k"));
  await untilHolds("it is with the store", () => admission.classLimits.read.inFlight === 1);
  await listener.close(0);
  assert.is(admission.classLimits.read.inFlight, 1);
  held.resolve();
  await untilHolds("its place is free", () => admission.classLimits.read.inFlight === 0);
  connection.close();
});

test.run();
