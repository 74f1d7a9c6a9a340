/**
 * Sends odd values in every place of every operation of `/openapi.json`: in its path, query, headers and body. Whatever
 * arrives, the answer is never 500, comes quickly, and the next request is answered too.
 */

import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listen } from "../../../../server/api/http/server.ts";
import { Random } from "../../../raft/random.ts";
import { TestStore } from "../../test-store.ts";
import { gateOf, listenOptions } from "../../raw-http.ts";
import { fastClock, fastJobs } from "./fast-clock.ts";
import { JsonSource, oddBodies, oddInHeader, oddInUrl } from "./odd-values.ts";
import {
  documentOf,
  type DescribedOperation,
  type DescribedParameter,
} from "./described-operations.ts";
import { examplePathOf, requestOf } from "./valid-requests.ts";

/** Longer than any answer takes, also on a busy machine. */
const quickMs = 5_000;
const parallel = 32;
const seed = 22;
const drawnBodies = 40;

interface Sent {
  readonly path: string;
  readonly query: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

function validRequest({ template, operationId, requestBody }: DescribedOperation): Sent {
  const { body = "", query = "", headers = {} } = requestOf(operationId);
  const [type = "text/plain"] = Object.keys(requestBody?.content ?? {});
  return {
    path: examplePathOf(template),
    query: query.slice(1),
    headers: { "content-type": type, ...headers },
    body: typeof body === "string" ? body : JSON.stringify(body),
  };
}

/** The valid request with one odd value in the place of `parameter`. */
function withOdd(operation: DescribedOperation, parameter: DescribedParameter): Sent[] {
  const valid = validRequest(operation);
  const { name } = parameter;
  switch (parameter.in) {
    case "path":
      return oddInUrl.map((odd) => {
        const template = operation.template.replace(`{${name}}`, () => odd);
        return { ...valid, path: examplePathOf(template) };
      });
    case "query": {
      const others = valid.query.split("&").filter((text) => !text.startsWith(`${name}=`));
      return oddInUrl.map((odd) => ({ ...valid, query: [...others, `${name}=${odd}`].join("&") }));
    }
    case "header":
      return oddInHeader.map((odd) => ({
        ...valid,
        headers: { ...valid.headers, [name.toLowerCase()]: odd },
      }));
  }
}

/** Headers that the server reads before any route. */
const commonHeaders = [
  ...["authorization", "host", "origin", "accept", "content-type", "content-encoding"],
  ...["x-kv-cluster", "sec-fetch-site", "expect", "cookie"],
];

function withOddBody(operation: DescribedOperation, source: JsonSource): Sent[] {
  const valid = validRequest(operation);
  const { schema = {} } = Object.values(operation.requestBody?.content ?? {})[0] ?? {};
  const drawn = Array.from({ length: drawnBodies }, () => source.draw(schema, 0.2));
  const cut = Array.from(valid.body, (_, at) => valid.body.slice(0, at));
  const bodies = [...oddBodies, ...source.withOddField(schema), ...drawn, ...cut];
  return bodies.map((body) => ({ ...valid, body }));
}

/** A node that has a token for everything. `ask` resolves with the status of the answer; 0: there was none. */
async function serve() {
  const store = new TestStore({ timers: fastClock });
  // The examples delete the lease 2, which must not be that of the token.
  await store.delete("k");
  const made = await store.tokens.create({ name: "odd", rights: { admin: true } });
  if (!made.ok) throw new Error(made.detail);
  const bugs: unknown[] = [];
  const http = {
    gate: gateOf(store),
    ...fastJobs(store),
    onBug: (error: unknown) => void bugs.push(error),
  };
  const listener = await listen(listenOptions(store, { http }));
  const { port } = listener;
  const authorization = `Bearer ${made.text}`;
  const ask = (method: string, { path, query, headers, body }: Sent): Promise<number> => {
    const target = query === "" ? path : `${path}?${query}`;
    // The server reads a token in the URL only if the headers have no token.
    const isInUrl = path === "/v1/watch" && query.includes("token=");
    const all = {
      ...{ host: "localhost", connection: "close" },
      ...(isInUrl ? {} : { authorization }),
      ...headers,
      ...(body === "" ? {} : { "content-length": String(body.length) }),
    };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    return statusOf(port, `${method} ${target} HTTP/1.1\r\n${lines.join("")}\r\n${body}`);
  };
  return { bugs, ask, close: () => listener.close(0) };
}

const statusOf = (port: number, request: string): Promise<number> =>
  new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1");
    const timer = setTimeout(() => {
      socket.destroy();
      reject(new Error(`there was no answer within ${quickMs} ms`));
    }, quickMs);
    let received = "";
    const end = () => {
      clearTimeout(timer);
      socket.destroy();
      resolve(Number(/^HTTP\/1\.1 (\d+)/.exec(received)?.[1] ?? 0));
    };
    socket.setEncoding("latin1");
    socket.on("data", (text) => {
      received += text.toString();
      if (received.includes("\r\n\r\n")) end();
    });
    socket.on("error", () => {});
    socket.on("close", end);
    socket.write(request, "latin1");
  });

/** Sends all requests of `draw` for each operation. Returns what was wrong. */
async function faultsOf(
  draw: (operation: DescribedOperation) => readonly Sent[],
): Promise<string[]> {
  const { operations } = await documentOf();
  const { ask, bugs, close } = await serve();
  const faults: string[] = [];
  for (const operation of operations) {
    const { method } = operation;
    const requests = draw(operation);
    const shown = (sent: Sent) => `${method} ${JSON.stringify(sent).slice(0, 300)}`;
    for (let at = 0; at < requests.length; at += parallel) {
      const sent = requests.slice(at, at + parallel);
      await Promise.all(
        sent.map(async (request) => {
          const status = await ask(method, request).catch((error: unknown) => String(error));
          // 0: the connection was closed without an answer.
          const isRight = typeof status === "number" && status > 0 && status !== 500;
          if (!isRight) faults.push(`${shown(request)}: ${status}`);
        }),
      );
    }
    faults.push(
      ...bugs.splice(0).map((error) => `${method} ${operation.template}: ${String(error)}`),
    );
    const next = { path: "/v1/status", query: "", headers: {}, body: "" };
    assert.is(await ask("GET", next), 200, `after ${method} ${operation.template}`);
  }
  await close();
  return faults;
}

test("odd values in paths, queries and headers get an answer, and never 500", async () => {
  const random = new Random(seed);
  const faults = await faultsOf((operation) => {
    const common = commonHeaders.map((name) =>
      random.pick(withOdd(operation, { name, in: "header" })),
    );
    // A HEAD reads its parameters as the GET does.
    const { parameters = [] } = operation.method === "HEAD" ? {} : operation;
    return [...common, ...parameters.flatMap((each) => withOdd(operation, each))];
  });
  assert.equal(faults, []);
});

test("odd bodies get an answer, and never 500", async () => {
  const { find } = await documentOf();
  const source = new JsonSource(new Random(seed), find);
  const faults = await faultsOf((operation) =>
    operation.method === "GET" || operation.method === "HEAD" ? [] : withOddBody(operation, source),
  );
  assert.equal(faults, []);
});

test.run();
