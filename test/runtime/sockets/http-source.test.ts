/** The connection of a standby to its source, with servers that a test controls. */

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HttpSource, type HttpSourceOptions } from "../../../node/standby/http-source.ts";
import { index, term } from "../../../server/raft/entry.ts";
import type { Fed } from "../../../server/domains/standby/feed.ts";
import type { OpenedStream } from "../../../server/domains/standby/source.ts";
import { streamBodyOf } from "../../../server/domains/standby/offer.ts";

const clusterId = "c".repeat(32);
const described = { clusterId, revision: 9, members: [], directories: [], isLeader: false };

async function withSource(
  listener: RequestListener,
  run: (source: HttpSource, address: string) => Promise<void>,
  more: Partial<HttpSourceOptions> = {},
): Promise<void> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port was given");
  const source = new HttpSource({
    ...{ name: "standby-1", directory: () => "d", clusterId: () => clusterId },
    ...{
      rateBytes: () => null,
      token: () => null,
      isLearned: () => false,
      responded: () => {},
      refused: () => {},
      ...more,
    },
  });
  try {
    await run(source, `http://127.0.0.1:${address.port}`);
  } finally {
    source.close();
    server.closeAllConnections();
    server.close();
  }
}

const opened = (source: HttpSource, address: string): Promise<OpenedStream> =>
  new Promise((resolve) =>
    source.entries(address, { index: index(0), term: term(0) }, (stream) => resolve(stream)),
  );

const append = (at: number): Fed => {
  const entry = { index: index(at), term: term(1), timeMs: 0, kind: "command" } as const;
  const place = { previousIndex: index(at - 1), previousTerm: term(1), commitIndex: index(9) };
  const entries = [{ ...entry, data: new Uint8Array(1_000).fill(at) }];
  return { type: "append", term: term(1), ...place, entries };
};

/** The bytes of these messages on the line. */
async function bytesOf(messages: readonly Fed[]): Promise<Uint8Array> {
  const left = [...messages];
  const next = (done: (fed: Fed) => void): void =>
    done(left.shift() ?? { type: "end", detail: "all were sent" });
  const reader = streamBodyOf({ next, close: () => {} }).getReader();
  const parts: Uint8Array[] = [];
  for (const _ of messages) parts.push((await reader.read()).value ?? new Uint8Array());
  return Buffer.concat(parts);
}

test("a standby that disconnects while its next piece is made does not end the source", async () => {
  const asked = Promise.withResolvers<(fed: Fed) => void>();
  let isClosed = false;
  const stream = { next: asked.resolve, close: () => void (isClosed = true) };
  const reader = streamBodyOf(stream).getReader();
  const read = reader.read();
  const done = await asked.promise;
  await reader.cancel();
  assert.ok(isClosed);
  // An error in this callback ends the process.
  done(append(1));
  assert.is((await read).done, true);
});

test("a line that breaks in the middle of a piece delivers the whole pieces before it", async () => {
  const bytes = await bytesOf([append(1), append(2), append(3)]);
  const answer: RequestListener = ({ url = "" }, response) => {
    if (!url.includes("after=")) return void response.end(JSON.stringify(described));
    response.write(bytes.subarray(0, 700));
    response.write(bytes.subarray(700, 2_500), () => response.destroy());
  };
  await withSource(answer, async (source, address) => {
    const stream = await opened(source, address);
    assert.ok(stream.ok);
    if (!stream.ok) return;
    const next = (): Promise<Fed> => new Promise((resolve) => stream.stream.next(resolve));
    assert.equal([await next(), await next()], [append(1), append(2)]);
    const last = await next();
    assert.match(last.type === "end" ? last.detail : "", /^the connection was lost/);
  });
});

test("another program is named as the reason", async () => {
  const answer: RequestListener = (_request, response) => {
    response.writeHead(404, { "Content-Type": "application/problem+json" });
    response.end('{"code":"not_found","detail":"no such path"}');
  };
  await withSource(answer, async (source, address) => {
    const stream = await opened(source, address);
    assert.is(stream.ok, false);
    assert.match(stream.ok ? "" : stream.detail, /cannot be followed: it is another program/);
  });
});

test("a token that may not read all keys is named as the reason, and the source counts as alive", async () => {
  const { members: _members, ...seen } = described;
  const answer: RequestListener = (_request, response) => void response.end(JSON.stringify(seen));
  await withSource(answer, async (source, address) => {
    const info = await source.info(address);
    assert.ok("detail" in info);
    if (!("detail" in info)) return;
    assert.match(info.detail, /does not let this token follow; use one that may read all keys/);
    assert.is(info.isAlive, true, "a promotion would make a second cluster");
  });
});

test("the scheme of the members does not change with the node that answers for a shard", async () => {
  const answer: RequestListener = ({ url = "" }, response) => {
    const ofShard = url.startsWith("/keyspaces/") && { group: 1, https: false };
    response.end(JSON.stringify({ ...described, https: true, ...ofShard }));
  };
  const told: boolean[] = [];
  const run = async (source: HttpSource, address: string): Promise<void> => {
    const shard = source.ofShard({ name: "mail", group: 1, keyspace: 1, number: 0 });
    await source.info(address);
    assert.is(await new Promise((resolve) => shard.newest(address, resolve)), described.revision);
  };
  await withSource(answer, run, { responded: (https) => void told.push(https) });
  assert.equal(told, [true]);
});

test("an address that was learned gets the token only after it has named the cluster", async () => {
  const token = `kv_${"0".repeat(12)}_${"A".repeat(43)}`;
  const seen: string[] = [];
  const nodeOf =
    (id: string): RequestListener =>
    ({ url = "", headers }, response) => {
      seen.push(`${url} ${headers.authorization === undefined ? "without" : "with"}`);
      const isRefused = headers.authorization === undefined;
      response.writeHead(isRefused ? 401 : 200, { "Content-Type": "application/json" });
      response.end(JSON.stringify({ ...described, clusterId: id }));
    };
  const ask = async (id: string, isLearned: boolean): Promise<string[]> => {
    seen.length = 0;
    const options = { token: () => token, isLearned: () => isLearned };
    const run = async (source: HttpSource, address: string): Promise<void> => {
      await source.info(address);
      await source.info(address);
    };
    await withSource(nodeOf(id), run, options);
    return [...seen];
  };
  assert.equal(await ask(clusterId, false), ["/v1/log with", "/v1/log with"]);
  assert.equal(await ask(clusterId, true), ["/v1/status without", "/v1/log with", "/v1/log with"]);
  const stranger = await ask("d".repeat(32), true);
  assert.equal(stranger, ["/v1/status without", "/v1/status without"]);
});

test.run();
