/** A watch of Deno KV survives an outage, and gives other errors to its reader. It never ends the program. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fetcherOf, openKv } from "../../../../../client/adapters/deno-kv.ts";
import { connect, KvError, type Client } from "../../../../../client/client.ts";
import { decodeV8 } from "../../../../../client/v8/reader.ts";
import { encodeV8 } from "../../../../../client/v8/writer.ts";
import { otherCluster } from "../../../../../server/api/access/cluster-guard.ts";
import { untilHolds } from "../../../until-holds.ts";
import { kvErrorOf } from "../../../../client/errors.ts";
import { withStore } from "../../../../client/store.ts";

/** The way of the watches to the server. Other requests always pass. */
class WatchLine {
  /** The number of watches that did not pass. */
  failures = 0;
  #answer: (() => Response) | null = null;
  #open = new AbortController();

  /** Cuts the open watches. New ones get `answer`, or pass if it is null. */
  cut(answer: (() => Response) | null): void {
    this.#answer = answer;
    this.#open.abort();
    this.#open = new AbortController();
  }

  connect(address: string): Client {
    return connect(address, {
      // A watch is given up after one try.
      eachNodeOnce: true,
      fetch: async (url, init) => {
        if (!url.endsWith("/v2/watch")) return fetch(url, init);
        const signal = AbortSignal.any([this.#open.signal, ...(init.signal ? [init.signal] : [])]);
        if (this.#answer === null) return fetch(url, { ...init, signal });
        this.failures++;
        return this.#answer();
      },
    });
  }
}

const withLine = (run: (kv: Client, line: WatchLine) => Promise<void>): Promise<void> =>
  withStore(async (_kv, _store, address) => {
    const line = new WatchLine();
    using kv = line.connect(address);
    await run(kv, line);
  });

const unreachable = (): Response => {
  throw new TypeError("fetch failed");
};
const status = (code: number) => (): Response => new Response("not now", { status: code });

/** The text with which a node of the cluster `own` rejects a request for another one. */
const misdirected = (own: string | null) => (): Response => {
  const head = { headers: new Map([["x-kv-cluster", "old"]]) };
  return new Response(otherCluster(head as never, { clusterId: () => own })?.detail, {
    status: 421,
  });
};

test("a watch begins with null for a missing key, and continues after each kind of outage", () =>
  withLine(async (kv, line) => {
    const db = await openKv(library, kv);
    const events = db.watch([["k"]]).getReader();
    assert.equal((await events.read()).value, [{ key: ["k"], value: null, versionstamp: null }]);
    const outages = [unreachable, status(503), status(429), misdirected(null), misdirected("new")];
    for (const [value, answer] of outages.entries()) {
      const before = line.failures;
      line.cut(answer);
      await db.set(["k"], value);
      await untilHolds("the watch has failed twice", () => line.failures >= before + 2);
      line.cut(null);
      assert.is((await events.read()).value?.[0].value, value);
    }
    db.close();
    assert.is((await events.read()).done, true);
  }));

test("the reader of a watch gets a refusal", () =>
  withLine(async (kv, line) => {
    const events = (await openKv(library, kv)).watch([["k"]]).getReader();
    await events.read();
    line.cut(status(403));
    assert.is((await kvErrorOf(events.read())).status, 403);
  }));

test("the reader of a watch gets an error if the client is closed", () =>
  withStore(async (kv) => {
    const events = (await openKv(library, kv)).watch([["k"]]).getReader();
    await events.read();
    kv.close();
    assert.is((await kvErrorOf(events.read())).code, "aborted");
  }));

test("with `fetcherOf`, a watch of the library continues after an outage, and after a refusal, which it prints", () =>
  withLine(async (kv, line) => {
    const options = { accessToken: "any", fetcher: fetcherOf(kv), encodeV8, decodeV8 };
    const db = await library.openKv("http://kv", { implementation: "remote", ...options });
    await db.set(["k"], 1);
    line.cut(unreachable);
    const events = db.watch([["k"]]).getReader();
    await untilHolds("the watch has failed", () => line.failures > 0);
    line.cut(null);
    assert.is((await events.read()).value?.[0].value, 1);
    await events.cancel();
    const { error } = console;
    const printed: unknown[] = [];
    console.error = (...parts) => void printed.push(...parts);
    try {
      line.cut(status(403));
      const refused = db.watch([["k"]]).getReader();
      await untilHolds("the refusal is printed", () => printed.some((part) => KvError.is(part)));
      const { failures } = line;
      await untilHolds("the watch has tried again", () => line.failures > failures);
      await db.set(["k"], 2);
      line.cut(null);
      assert.is((await refused.read()).value?.[0].value, 2);
      assert.is(printed.filter((part) => KvError.is(part)).length, 1);
    } finally {
      console.error = error;
    }
    db.close();
  }));

test.run();
