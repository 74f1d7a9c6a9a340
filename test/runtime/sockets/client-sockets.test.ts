/** Requests over the runtime's sockets: connections, answers, and what is sent again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ConnectOptions } from "../../../client/client.ts";
import { FetchRoutes } from "../../../client/sockets/runtime.ts";
import { kvErrorOf } from "../../client/errors.ts";
import {
  lost,
  RawServer,
  rawAnswer,
  rawEntry,
  rawProblem,
  type RawAnswer,
} from "../../client/raw-server.ts";
import type { ServedRequest } from "../../client/raw-server.ts";
import { stopTime } from "../../fake-time.ts";
import { untilHolds } from "../../server/until-holds.ts";

async function withServer(
  answer: (request: ServedRequest, nth: number) => RawAnswer,
  run: (kv: Client, server: RawServer, address: string) => Promise<void>,
  options: ConnectOptions = {},
): Promise<void> {
  const server = new RawServer(answer);
  const address = await server.listen();
  const kv = connect(address, { discover: false, timeout: 60_000, ...options });
  try {
    await run(kv, server, address);
  } finally {
    kv.close();
    await server.close();
  }
}

test("calls that follow each other use one connection", () =>
  withServer(
    ({ line }) => rawEntry(line),
    async (kv, server) => {
      await kv.put("a/b", "hello", { ifNoneMatch: "*", idempotencyKey: "mine" });
      assert.is((await kv.get("a/b"))?.text(), "GET /v1/kv/a%2Fb");
      assert.equal(server.lines, ["PUT /v1/kv/a%2Fb", "GET /v1/kv/a%2Fb"]);
      assert.is(server.connections, 1);
      const { headers, body } = server.requests[0] as ServedRequest;
      assert.is(body, "hello");
      assert.is(headers.get("if-none-match"), "*");
      assert.is(headers.get("idempotency-key"), "mine");
      assert.is(headers.get("authorization"), "Bearer secret");
    },
    { token: "secret" },
  ));

test("calls at the same time have connections of their own, and keep them", () =>
  withServer(
    () => rawEntry("v"),
    async (kv, server) => {
      // A count shares no request.
      const some = () =>
        Promise.all(["a", "b", "c"].map((prefix) => kv.count({ prefix }).catch(() => null)));
      await some();
      assert.is(server.connections, 3);
      await some();
      assert.is(server.connections, 3);
    },
  ));

test("of many calls at the same time, 256 have connections over sockets", () => {
  const all = Promise.withResolvers<void>();
  return withServer(
    (_, nth) => {
      if (nth >= 260) all.resolve();
      return null;
    },
    async (kv, server) => {
      const calls = Array.from({ length: 260 }, () => kv.lease("30s").catch(() => null));
      await all.promise;
      const overFetch = server.requests.filter(({ headers }) => headers.has("user-agent"));
      assert.is(overFetch.length, 4);
      kv.close();
      await Promise.all(calls);
    },
  );
});

test("a value that the program changes after the call is written as it was", () =>
  withServer(
    () => rawEntry("v"),
    async (kv, server) => {
      for (const connections of [1, 1]) {
        const value = new TextEncoder().encode("before");
        const writing = kv.put("a", value);
        value.fill(0);
        await writing;
        assert.is(server.requests.at(-1)?.body, "before");
        assert.is(server.connections, connections);
      }
    },
  ));

const head = "HTTP/1.1 200 OK\r\nX-KV-Revision: 7\r\n";

test("an answer is read whatever tells its length, in pieces of any size", async () => {
  const answers = {
    length: `${head}Content-Length: 5\r\n\r\nhello`,
    chunks: `${head}Transfer-Encoding: chunked\r\n\r\n2;x=y\r\nhe\r\n3\r\nllo\r\n0\r\nX: y\r\n\r\n`,
    end: `${head}\r\nhello`,
    interim: `HTTP/1.1 100 Continue\r\n\r\n${head}Content-Length: 5\r\n\r\nhello`,
  };
  for (const [form, answer] of Object.entries(answers)) {
    for (const size of [1, 7, 1_000]) {
      await withServer(
        ({ socket }) => {
          const send = (at: number): void => {
            if (at < answer.length) {
              socket.write(answer.slice(at, at + size), "latin1", () => send(at + size));
            } else if (form === "end") socket.end();
          };
          send(0);
          return null;
        },
        async (kv, server) => {
          assert.is((await kv.get("a"))?.text(), "hello", form);
          assert.is((await kv.get("a"))?.text(), "hello", form);
          assert.is(server.connections, form === "end" ? 2 : 1, form);
        },
      );
    }
  }
});

test("a connection that breaks before, in or behind the head leads to another try", async () => {
  const cut = [
    "",
    "HTTP/1.1 200 O",
    `${head}Content-Length: 5\r\n\r\n`,
    `${head}Content-Length: 5\r\n\r\nhel`,
  ];
  for (const part of cut) {
    const breaks = ({ socket }: ServedRequest, nth: number): RawAnswer => {
      if (nth > 1) return rawEntry("hello");
      socket.end(part, "latin1");
      return null;
    };
    await withServer(breaks, async (kv, server) => {
      assert.is((await kv.get("a"))?.text(), "hello");
      assert.equal(server.lines, ["GET /v1/kv/a", "GET /v1/kv/a"]);
    });
    await withServer(breaks, async (kv, server) => {
      assert.is((await kv.put("a", "b")).revision, 7);
      const keys = server.requests.map(({ headers }) => headers.get("idempotency-key"));
      assert.is(keys.length, 2);
      assert.is(keys[0], keys[1]);
    });
    await withServer(
      breaks,
      async (kv, server) => {
        const { code, outcome } = await kvErrorOf(kv.put("a", "b"));
        assert.equal([code, outcome], ["unreachable", "unknown"]);
        assert.is(server.requests.length, 1, "a write without a key was sent twice");
      },
      { idempotencyKeys: false },
    );
  }
});

test("a request that meets a connection that the server has just closed is sent again at once", async () => {
  const events: (number | null)[] = [];
  await withServer(
    (request, nth) => (nth > 1 && request.connection === 1 ? lost(request) : rawEntry("v")),
    async (kv, server) => {
      await kv.put("a", "1");
      await kv.put("a", "2");
      assert.equal(
        server.requests.map(({ connection }) => connection),
        [1, 1, 2],
      );
      assert.equal(events, [200, 200], "the node has not failed");
    },
    { onRequest: ({ status }) => events.push(status) },
  );
  await withServer(
    (request, nth) => (nth > 1 && request.connection === 1 ? lost(request) : rawEntry("v")),
    async (kv, server) => {
      await kv.put("a", "1");
      assert.is((await kvErrorOf(kv.put("a", "2"))).outcome, "unknown");
      assert.is(server.requests.length, 2, "a write without a key was sent twice");
    },
    { idempotencyKeys: false },
  );
});

test("a connection that was free for 30 seconds is not used again", () =>
  withServer(
    () => rawEntry("v"),
    async (kv, server) => {
      const now = performance.now.bind(performance);
      await kv.get("a");
      try {
        performance.now = () => now() + 29_000;
        await kv.get("a");
        assert.is(server.connections, 1);
        performance.now = () => now() + 60_000;
        await kv.get("a");
        assert.is(server.connections, 2);
      } finally {
        performance.now = now;
      }
    },
  ));

test("refusals are judged as those over fetch, and not asked for twice", () =>
  withServer(
    ({ line }, nth) => {
      if (line === "GET /v1/kv/none") return rawProblem(404, "not_found");
      if (line.startsWith("GET")) return rawProblem(400, "bad_request", { field: "level" });
      return nth === 1
        ? rawProblem(503, "no_leader", { outcome: "not_applied" })
        : rawProblem(412, "condition_failed", { outcome: "not_applied", revision: 3 });
    },
    async (kv, server) => {
      const failed = await kvErrorOf(kv.put("a", "b"));
      assert.equal([failed.code, failed.outcome], ["condition_failed", "not_applied"]);
      assert.is(failed.revision, 3);
      assert.is(server.requests.length, 2);
      assert.is((await kvErrorOf(kv.get("a"))).field, "level");
      assert.is(await kv.get("none"), undefined);
      assert.is(server.requests.length, 4);
    },
    { idempotencyKeys: false },
  ));

test("a silent node costs a call its time, and close() ends the call", async () => {
  await withServer(
    () => null,
    async (kv, server) => {
      using time = stopTime();
      const failing = kvErrorOf(kv.put("a", "b"));
      await untilHolds("the request arrives", () => server.requests.length > 0);
      await time.pass(250);
      const { code, outcome } = await failing;
      assert.equal([code, outcome], ["timeout", "unknown"]);
    },
    { timeout: 200 },
  );
  await withServer(
    () => null,
    async (kv, server) => {
      const failing = kvErrorOf(kv.put("a", "b"));
      while (server.requests.length === 0) await new Promise((resolve) => setImmediate(resolve));
      kv.close();
      const { code, outcome } = await failing;
      assert.equal([code, outcome], ["aborted", "unknown"]);
    },
  );
});

test("a port without a server is a refused connection", async () => {
  const server = new RawServer(() => null);
  const address = await server.listen();
  await server.close();
  const kv = connect(address, { discover: false, eachNodeOnce: true });
  const { code, outcome, message } = await kvErrorOf(kv.put("a", "b"));
  assert.equal([code, outcome], ["unreachable", "not_applied"]);
  assert.match(message, /cannot connect \(ECONNREFUSED\)/);
  kv.close();
});

test("an answer that only fetch can read is asked for over fetch", () =>
  withServer(
    ({ headers }) =>
      headers.has("accept-encoding")
        ? rawEntry("plain")
        : rawAnswer(200, "garbled", "Content-Encoding: zzz\r\nX-KV-Revision: 7\r\n"),
    async (kv) => {
      assert.is((await kv.get("a"))?.text(), "plain");
    },
  ));

test("a fetch that the program has replaced gets the requests", () =>
  withServer(
    () => rawEntry("over a socket"),
    async (kv, server) => {
      const { fetch } = globalThis;
      const urls: unknown[] = [];
      globalThis.fetch = Object.assign(
        async (url: unknown) => {
          urls.push(url);
          return new Response("replaced", { headers: { "X-KV-Revision": "1" } });
        },
        { preconnect: () => {} },
      );
      try {
        assert.is((await kv.get("a"))?.text(), "replaced");
      } finally {
        globalThis.fetch = fetch;
      }
      assert.is(urls.length, 1);
      assert.is((await kv.get("a"))?.text(), "over a socket");
      assert.is(server.requests.length, 1);
    },
  ));

test("a fetch that was replaced before the client is imported gets the requests", async () => {
  interface Replaceable {
    readonly isFetchReplaced: () => boolean;
  }
  /** Another instance of the module. */
  const imported = async (name: string): Promise<boolean> => {
    const path = `../../../client/sockets/runtime.ts?${name}`;
    const { isFetchReplaced } = (await import(path)) as Replaceable;
    return isFetchReplaced();
  };
  const { fetch } = globalThis;
  assert.not(await imported("own"));
  const answer = async (): Promise<Response> => new Response("replaced");
  const mocks = {
    plain: answer,
    proxy: new Proxy(fetch, { apply: answer }),
    mock: Object.assign(fetch.bind(null), { mock: {} }),
  };
  for (const [name, mock] of Object.entries(mocks)) {
    try {
      globalThis.fetch = mock as typeof fetch;
      assert.ok(await imported(name), name);
    } finally {
      globalThis.fetch = fetch;
    }
  }
});

test("headers that cannot be sent are rejected at once", () =>
  withServer(
    () => rawEntry("v"),
    async (kv, server) => {
      for (const headers of [
        { "X-A": "a\r\nX-B: b" },
        { "X-A": "\0" },
        { "X\nA": "a" },
        { X: "€" },
      ]) {
        const call = { method: "POST", path: "/v1/txn", headers } as const;
        const { code, outcome } = await kvErrorOf(kv.request(call));
        assert.equal([code, outcome], ["bad_request", "not_applied"]);
      }
      assert.is(server.requests.length, 0);
    },
  ));

test("where a proxy variable is set, only hosts without a proxy are asked over sockets", () => {
  const routes = (variables: Readonly<Record<string, string | null>>) =>
    new FetchRoutes((name) => (name in variables ? (variables[name] ?? null) : ""));
  const isNode = !("Bun" in globalThis || "Deno" in globalThis);
  assert.ok(routes({}).isDirect("localhost:8001"));
  // Node.js follows the variables only if it is told to.
  assert.is(routes({ HTTP_PROXY: "http://p:1" }).isDirect("n1:8001"), isNode);
  assert.is(routes({ HTTP_PROXY: null }).isDirect("n1:8001"), isNode);
  const some = routes({ http_proxy: "http://p:1", NO_PROXY: "localhost, .example.com" });
  assert.ok(some.isDirect("localhost:8001"));
  assert.ok(some.isDirect("n1.example.com:8001"));
  assert.is(some.isDirect("example.org"), isNode);
});

test("what fetch connects with may be replaced, as tests and proxies do", () => {
  /** An instance of a class with this name. */
  const made = (name: string): object => ({ constructor: { name } });
  const places = globalThis as unknown as Record<symbol, unknown>;
  const [first, second] = [1, 2].map((at) => Symbol.for(`undici.globalDispatcher.${at}`)) as [
    symbol,
    symbol,
  ];
  const before = [places[first], places[second]] as const;
  const isDirect = (one: unknown, two?: unknown): boolean => {
    [places[first], places[second]] = [one, two];
    const variables: Readonly<Record<string, string>> = { NO_PROXY: "localhost" };
    const routes = new FetchRoutes((name) => variables[name] ?? "");
    return routes.isDirect("n1:8001") && routes.isDirect("localhost:8001");
  };
  try {
    assert.ok(isDirect(undefined));
    assert.ok(isDirect(made("Agent")));
    assert.ok(isDirect(made("Dispatcher1Wrapper"), made("Agent")));
    assert.not(isDirect(made("MockAgent")));
    assert.not(isDirect(made("Dispatcher1Wrapper"), made("MockAgent")));
    assert.not(isDirect(made("EnvHttpProxyAgent")));
  } finally {
    [places[first], places[second]] = before;
  }
});

test.run();
