/** Nodes that are silent: how soon the next one is asked, and what the error says. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { fakeClient, lines, problem, written, type Handler } from "../../client/fake-server.ts";
import { simulateTimeInEachTest } from "../../fake-time.ts";

simulateTimeInEachTest();

const silent = (): Promise<never> => new Promise(() => {});
const isFirst = ({ origin }: { readonly origin: string }): boolean => origin === "http://one:1";
const once = { eachNodeOnce: true, discover: false } as const;

test("with each node asked once, a frozen node costs one head start, and its request goes on", async () => {
  const answers: (() => void)[] = [];
  const slow: Handler = (asked) =>
    isFirst(asked)
      ? new Promise((resolve) => answers.push(() => resolve(written(7))))
      : (answers[0]?.(), silent());
  const { kv, asked } = fakeClient(slow, { ...once, timeout: 400 });
  // The first node answers only when the second one has been asked as well.
  assert.equal(await kv.put("k", "v"), { revision: 7 });
  const keys = asked.map(({ headers }) => headers.get("idempotency-key"));
  assert.is(keys.length, 2);
  assert.is(keys[0], keys[1]);
});

test("with each node asked once, a frozen node does not keep a job from its taker", async () => {
  const jobs = [{ token: "t", id: "a", attempt: 1, value: "one" }];
  const oneJob = () => Response.json({ isDue: true, jobs });
  const { kv, asked } = fakeClient((each) => (isFirst(each) ? silent() : oneJob()), {
    ...once,
    timeout: "5s",
  });
  assert.is((await kv.jobs("q").take())?.text(), "one");
  kv.close();
  const claims = asked.filter(({ method }) => method === "POST");
  assert.equal(
    claims.map(({ origin }) => origin),
    ["http://two:2"],
  );
});

test("with each node asked once, a call ends when all have been asked", async () => {
  const { kv, asked } = fakeClient(() => "refused", once);
  const error = await kvErrorOf(kv.put("k", "v"));
  assert.equal([error.code, error.outcome], ["unreachable", "not_applied"]);
  assert.match(
    error.message,
    /^one:1, two:2: cannot connect .*; check that the nodes are running$/,
  );
  assert.is(asked.length, 2);
});

test("a write that may be executed only once leaves a node that it cannot connect to", async () => {
  const asked: (number | undefined)[] = [];
  const kv = connect(["one:1", "two:2"], {
    ...once,
    idempotencyKeys: false,
    fetch: async (_, { connectMs }) => {
      asked.push(connectMs);
      // As a transport does that has waited for a connection as long as it was told.
      if (asked.length === 1) throw Object.assign(new Error("no connection"), { sent: false });
      return written(7);
    },
  });
  assert.equal(await kv.put("k", "v"), { revision: 7 });
  assert.equal(asked, [1_000, undefined], "the last node has all of the time");
});

test("a write that is not repeated says which node has left its outcome open", async () => {
  const broken = () => Promise.reject(new Error("reset"));
  for (const answer of [silent, broken]) {
    const { kv } = fakeClient(answer, { idempotencyKeys: false, timeout: 200 });
    const { outcome, message } = await kvErrorOf(kv.put("k", "v"));
    assert.is(outcome, "unknown");
    assert.match(message, /^one:1: .*; check whether it was executed before you retry$/);
  }
  const { kv } = fakeClient(silent, { idempotencyKeys: false });
  const aborted = await kvErrorOf(kv.put("k", "v", { signal: AbortSignal.timeout(50) }));
  assert.equal([aborted.code, aborted.outcome], ["aborted", "unknown"]);
});

test("a second connection does not leave a write in doubt that the node refuses after its wait", async () => {
  const refusal = () => problem(503, "no_leader", { outcome: "not_applied" });
  // A node without a leader holds a request for two seconds.
  const held = () =>
    new Promise<Response>((resolve) => setTimeout(() => resolve(refusal()), 2_000));
  const { kv, asked } = fakeClient((each) => (isFirst(each) ? "refused" : held()), {
    timeout: "4s",
  });
  const { code, outcome } = await kvErrorOf(kv.put("k", "v"));
  assert.equal([code, outcome, asked.length], ["no_leader", "not_applied", 2]);
});

test("an error names every silent node, and why it was silent", async () => {
  const { kv } = fakeClient((asked) => (isFirst(asked) ? silent() : "refused"), { timeout: 1_500 });
  const { message } = await kvErrorOf(kv.get("k"));
  assert.match(message, /one:1: request timed out/);
  assert.match(message, /two:2: cannot connect/);
});

test("a refusal that depends on the node leaves open what another one has done", async () => {
  const codes = { no_space: "unknown", condition_failed: "not_applied" } as const;
  for (const [code, outcome] of Object.entries(codes)) {
    const refuse = () => problem(500, code, { outcome: "not_applied" });
    const { kv } = fakeClient((asked) => (isFirst(asked) ? silent() : refuse()), {
      ...once,
      timeout: 400,
    });
    assert.equal((await kvErrorOf(kv.put("k", "v"))).outcome, outcome, code);
  }
});

test("a watch that was open waits for a node that may remember more", async () => {
  const put = (revision: number) => ({ type: "put", key: "k", value: "v", revision, last: true });
  const compacted = () => problem(410, "compacted", { oldestRevision: 90 });
  let requestCount = 0;
  const { kv } = fakeClient((asked) => {
    if (isFirst(asked)) return compacted();
    requestCount++;
    if (requestCount === 2) return "refused";
    return lines(put(requestCount + 4));
  });
  const got: number[] = [];
  for await (const { revision } of kv.watch({ prefix: "", since: 4 })) {
    got.push(revision);
    if (got.length === 2) break;
  }
  assert.equal(got, [5, 7]);
});

test.run();
