/** One-shot reads from nodes that are not recent enough: they say so, and are not taken for dead. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import { parseLine } from "../../repl/parse/parser.ts";
import type { DeclaredQuestion } from "../../repl/parse/declared-words.ts";
import { ask } from "../../repl/execute/question.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { ReadOptions } from "../../server/store/options.ts";
import { stopTime } from "../fake-time.ts";
import { serveRows } from "../server/raw-http.ts";

const forMs = 600;
const stale: Failure = { ok: false, code: "stale", detail: "this node has not reached it in time" };

for (const name of ["get", "list", "count"] as const) {
  test(`${name} tells each node how long it may wait`, async () => {
    using _time = stopTime();
    const waitsMs: number[] = [];
    const held = async ({ timeoutMs = Infinity }: ReadOptions = {}): Promise<Failure> => {
      waitsMs.push(timeoutMs);
      return stale;
    };
    const nodes = await Promise.all([serveRows(), serveRows(), serveRows()]);
    for (const { store } of nodes) {
      store.get = (_key, options) => held(options);
      store.list = held;
      store.count = held;
    }
    const parsed = parseLine(`${name} k --min-revision 999999999`);
    assert.ok(parsed.ok);
    const endpoints = nodes.map(({ port }) => `http://127.0.0.1:${port}`);
    const client = new RemoteStore(endpoints, { timeoutMs: forMs });
    const { code, detail } = (await ask(client, parsed.command as DeclaredQuestion)) as Failure;
    assert.equal([code, detail], ["stale", stale.detail]);
    assert.is(waitsMs.length, 3);
    assert.ok(
      waitsMs.every((ms) => ms <= forMs / 2),
      `no time is left for the response: ${waitsMs.join()}`,
    );
    client.close();
    for (const { listener } of nodes) await listener.close(0);
  });
}

test("a read of what there is now is asked for as it is", async () => {
  const { port, store, listener } = await serveRows();
  let given: ReadOptions | undefined;
  store.get = async (_key, options) => {
    given = options;
    return stale;
  };
  const client = new RemoteStore([`http://127.0.0.1:${port}`]);
  await client.get("k", { level: "local" });
  assert.is(given?.timeoutMs, undefined);
  client.close();
  await listener.close(0);
});

test.run();
