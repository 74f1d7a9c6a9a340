/** The relay, one rule at a time, in simulated time. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RelayContent } from "../../../../server/protocol/relay-message.ts";
import {
  defaultRelayLimits,
  type RelayLimits,
} from "../../../../server/replica/relay/relay-limits.ts";
import {
  RelayBroken,
  type RelayedAnswer,
  type RelayedRequest,
} from "../../../../server/replica/relay/relayed.ts";
import { CutOff } from "../../../../server/store/failure.ts";
import { relayedRequest, RelayPair, type SentRelay } from "../../relay-pair.ts";

const { windowBytes, partBytesMax } = defaultRelayLimits;

function pattern(bytes: number): Uint8Array {
  const body = new Uint8Array(bytes);
  for (let at = 0; at < bytes; at += 97) body[at] = at % 251;
  return body;
}

interface Executed {
  readonly request: RelayedRequest;
  readonly signal: AbortSignal;
}

type Body = RelayedAnswer["body"];
const never = (): Promise<Body> => new Promise(() => {});

/** A pair that has a session. Its executor answers with the body from `answer`, by default with the request's body. */
async function serving(
  answer: (request: RelayedRequest) => Body | Promise<Body> = ({ body }) => body,
  limits: Partial<RelayLimits> = {},
): Promise<{ pair: RelayPair; executed: Executed[] }> {
  const pair = new RelayPair(limits);
  pair.send();
  await pair.run(1_000);
  pair.sent.length = 0;
  const executed: Executed[] = [];
  pair.executor.execute = async (request, signal) => {
    executed.push({ request, signal });
    return { status: 201, headers: { etag: '"7"' }, body: await answer(request) };
  };
  return { pair, executed };
}

function bodyOf({ result }: SentRelay): Body {
  assert.ok(result?.kind === "answered", `the result is ${result?.kind}`);
  return result.answer.body;
}

function assertBytes(body: Body, expected: Uint8Array): void {
  assert.ok(
    body instanceof Uint8Array && Buffer.compare(body, expected) === 0,
    "the bytes are equal",
  );
}

/** Reads a streamed answer in the background. */
function reading(sent: SentRelay): { chunks: Uint8Array[]; end: unknown } {
  const read = { chunks: [] as Uint8Array[], end: null as unknown };
  const stream = bodyOf(sent) as ReadableStream<Uint8Array>;
  const all = async (): Promise<string> => {
    for await (const chunk of stream) read.chunks.push(chunk);
    return "complete";
  };
  const ended = (end: unknown): void => void (read.end = end);
  all().then(ended, ended);
  return read;
}

/** A stream that the test feeds. */
class Source {
  controller!: ReadableStreamDefaultController<Uint8Array>;
  isCancelled = false;
  readonly stream = new ReadableStream<Uint8Array>({
    start: (controller) => void (this.controller = controller),
    cancel: () => void (this.isCancelled = true),
  });
}

function losing(pair: RelayPair, isLost: (content: RelayContent) => boolean): void {
  let isDone = false;
  pair.fate = (content) => {
    if (isDone || !isLost(content)) return [1];
    isDone = true;
    return [];
  };
}

test("a small request arrives whole, and costs one message each way", async () => {
  const { pair, executed } = await serving();
  const changes = { body: Uint8Array.of(1, 2), address: null, isTrusted: true };
  const sent = pair.send(changes);
  await pair.run(5_000);
  assert.equal(executed[0]?.request, relayedRequest(changes));
  const answer = { status: 201, headers: { etag: '"7"' }, body: changes.body };
  assert.equal(sent.result, { kind: "answered", answer });
  assert.equal(
    pair.sent.map(({ kind }) => kind),
    ["request", "answer"],
  );
  assert.is(executed[0]?.signal.aborted, false);
  assert.is(pair.time.step(Infinity), false, "no timer is left");
});

test("the requests of one turn share a flush and a timer", async () => {
  const { pair } = await serving(() => null);
  const { flushes, timers } = pair.caller;
  const all = Array.from({ length: 100 }, () => pair.send());
  await pair.run(10);
  for (const sent of all) assert.is(bodyOf(sent), null);
  assert.equal([pair.caller.flushes - flushes, pair.caller.timers - timers], [1, 1]);
});

test("bodies of every size arrive in both directions", async () => {
  const { pair } = await serving();
  for (const bytes of [0, partBytesMax, partBytesMax + 1, partBytesMax + windowBytes, 9 << 20]) {
    const body = pattern(bytes);
    const sent = pair.send({ body });
    await pair.run(300);
    assertBytes(bodyOf(sent), body);
  }
  assert.is(pair.open, 0);
});

test("a node without a replica rejects, and so does one without a connection", async () => {
  const pair = new RelayPair();
  const sent = [pair.send(), pair.send({ body: pattern(1 << 20) })];
  await pair.run(100);
  pair.isConnected = false;
  sent.push(pair.send());
  await pair.run(0);
  for (const { result } of sent) assert.equal(result, { kind: "rejected" });
  assert.is(pair.open, 0);
});

test("above the limits of either side, requests are rejected until there is room", async () => {
  for (const limits of [{ exchangesMax: 2 }, { requestsBytesMax: 2_500 }]) {
    const { pair, executed } = await serving(never, limits);
    const send = (): SentRelay => pair.send({ body: pattern(1_000) });
    const [first, , third] = [send(), send(), send()];
    await pair.run(10);
    assert.equal([third?.result, third?.tookMs], [{ kind: "rejected" }, 0]);
    losing(pair, ({ kind }) => kind === "abort");
    first?.controller.abort();
    const fourth = send();
    await pair.run(2_100);
    assert.equal([fourth.result, fourth.tookMs], [{ kind: "rejected" }, 2]);
    send();
    await pair.run(10);
    assert.is(executed.length, 3);
  }
});

test("a shard that uses up the limits leaves room for the others, but not without end", async () => {
  const { pair, executed } = await serving(never, { exchangesMax: 64 });
  const executedOf = async (groups: readonly number[]): Promise<number> => {
    const before = executed.length;
    for (const group of groups) pair.send({ group });
    await pair.run(10);
    return executed.length - before;
  };
  assert.is(await executedOf(Array.from({ length: 100 }, () => 1)), 64);
  assert.is(await executedOf([2, 2, 2]), 2);
  assert.is(await executedOf(Array.from({ length: 100 }, (_, at) => 3 + at)), 14);
});

test("large answers take turns if they do not fit into memory together", async () => {
  const body = pattern(1 << 20);
  const { pair } = await serving(() => body, { answersBytesMax: 1_000 });
  const all = [pair.send(), pair.send(), pair.send()];
  await pair.run(300);
  for (const sent of all) assertBytes(bodyOf(sent), body);
  const ids = pair.sent.flatMap((content) => (content.kind === "part" ? [content.id] : []));
  assert.equal(
    ids,
    ids.toSorted((a, b) => a - b),
  );
});

test("both nodes count the bytes of a stream that waits for its reader, also after its last part", async () => {
  const source = new Source();
  const { pair } = await serving(() => source.stream);
  const sent = pair.send({ method: "GET" });
  const held = () => [pair.executor.responses.bytes, pair.caller.responses.bytes];
  source.controller.enqueue(pattern(windowBytes + partBytesMax));
  source.controller.close();
  await pair.run(100);
  assert.equal(held(), [windowBytes + partBytesMax, windowBytes]);
  const reader = (bodyOf(sent) as ReadableStream<Uint8Array>).getReader();
  for (let part = 0; part < 3; part++) await reader.read();
  await pair.run(100);
  assert.equal([...held(), pair.caller.relay.open.calls], [0, 2 * partBytesMax, 0]);
  await reader.cancel();
  assert.equal(held(), [0, 0]);
});

test("a long poll and an idle stream last while both nodes live", async () => {
  const source = new Source();
  const late = Promise.withResolvers<Body>();
  const { pair } = await serving(({ method }) => (method === "GET" ? source.stream : late.promise));
  const [poll, watch] = [pair.send(), pair.send({ method: "GET" })];
  await pair.run(10);
  const read = reading(watch);
  await pair.run(60_000);
  assert.is(pair.caller.relay.isSilent(pair.executor.id), false);
  late.resolve(Uint8Array.of(1));
  source.controller.enqueue(new Uint8Array(0));
  source.controller.enqueue(Uint8Array.of(2));
  source.controller.close();
  await pair.run(10);
  assert.equal(bodyOf(poll), Uint8Array.of(1));
  assert.equal(read, { chunks: [Uint8Array.of(2)], end: "complete" });
  assert.is(pair.open, 0);
});

test("a slow reader holds one window, delays nobody, and loses nothing", async () => {
  const chunk = pattern(100_000);
  let pulled = 0;
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void =>
    pulled++ < 30 ? controller.enqueue(chunk) : controller.close();
  const stream = new ReadableStream({ pull }, { highWaterMark: 0 });
  const { pair } = await serving(({ method }) => (method === "GET" ? stream : null));
  const slow = pair.send({ method: "GET" });
  await pair.run(20_000);
  assert.is(pulled, Math.ceil(windowBytes / chunk.byteLength));
  const other = pair.send();
  await pair.run(10);
  assert.is(other.tookMs, 2);
  const read = reading(slow);
  await pair.run(200);
  assert.is(read.end, "complete");
  assertBytes(Buffer.concat(read.chunks), Buffer.concat(Array.from({ length: 30 }, () => chunk)));
});

test("the signal, and a reader that cancels, end the work of the executor", async () => {
  const sources = [new Source(), new Source()];
  const { pair, executed } = await serving(({ group }) => sources[group]?.stream ?? never());
  const [aborted, cancelled, waiting] = [
    pair.send({ group: 0 }),
    pair.send({ group: 1 }),
    pair.send(),
  ];
  await pair.run(10);
  const read = reading(aborted);
  aborted.controller.abort();
  waiting.controller.abort();
  await (bodyOf(cancelled) as ReadableStream).cancel();
  await pair.run(2);
  assert.instance(read.end, RelayBroken);
  assert.equal(waiting.result, { kind: "broken" });
  assert.equal(
    executed.map(({ signal }) => signal.aborted),
    [true, true, true],
  );
  assert.ok(sources.every(({ isCancelled }) => isCancelled));
  assert.is(pair.open, 0);
});

test("a stream that is returned after the abort is cancelled", async () => {
  const late = Promise.withResolvers<Body>();
  const { pair } = await serving(() => late.promise);
  pair.send().controller.abort();
  await pair.run(10);
  const source = new Source();
  late.resolve(source.stream);
  await pair.run(0);
  assert.ok(source.isCancelled);
});

test("a source that fails breaks the stream, also while the reader is slow", async () => {
  const source = new Source();
  const { pair } = await serving(() => source.stream);
  source.controller.enqueue(pattern(2 * windowBytes));
  const sent = pair.send();
  await pair.run(10);
  source.controller.error(new CutOff("the node stops"));
  await pair.run(2);
  assert.is(pair.open, 0);
  const read = reading(sent);
  await pair.run(0);
  assert.instance(read.end, RelayBroken);
  assert.equal(pair.bugs, []);
});

test("a source that fails with another error is one bug", async () => {
  const source = new Source();
  const { pair } = await serving(() => source.stream);
  pair.send();
  await pair.run(10);
  const bug = new Error("a bug");
  source.controller.error(bug);
  await pair.run(2);
  assert.equal([pair.bugs, pair.open], [[bug], 0]);
});

test("an exception or an invalid status is a bug, and breaks only its request", async () => {
  const { pair } = await serving();
  const failures = [
    () => Promise.reject(new Error("later")),
    () => Promise.resolve({ status: 0, headers: {}, body: null }),
    () => {
      throw new Error("at once");
    },
  ];
  for (const failure of failures) {
    pair.executor.execute = failure;
    const sent = pair.send();
    await pair.run(10);
    assert.equal([sent.result, pair.bugs.splice(0).length, pair.open], [{ kind: "broken" }, 1, 0]);
  }
});

test("a lost request, answer or part breaks the exchange within two seconds", async () => {
  for (const lost of ["request", "answer", "part"]) {
    const { pair } = await serving(() => pattern(1 << 20));
    losing(pair, ({ kind }) => kind === lost);
    const sent = pair.send();
    await pair.run(2_010);
    assert.equal([sent.result, pair.open], [{ kind: "broken" }, 0], lost);
  }
});

test("a lost part of an idle stream is noticed, and lost credit or a lost hello does no harm", async () => {
  const source = new Source();
  const { pair } = await serving(() => source.stream);
  pair.caller.restart();
  losing(pair, ({ kind }) => kind === "hello");
  const sent = pair.send();
  await pair.run(402);
  losing(pair, ({ kind }) => kind === "progress");
  source.controller.enqueue(Uint8Array.of(1));
  await pair.run(1_000);
  const read = reading(sent);
  losing(pair, ({ kind }) => kind === "part");
  source.controller.enqueue(Uint8Array.of(2));
  await pair.run(2_010);
  assert.equal(read.chunks, [Uint8Array.of(1)]);
  assert.instance(read.end, RelayBroken);
  assert.ok(source.isCancelled);
});

test("a request whose head announces too many bytes is rejected", async () => {
  for (const bytes of [13, partBytesMax + 13]) {
    const { pair, executed } = await serving();
    pair.fate = (content) => {
      if (content.kind === "request") Object.assign(content, { bodyBytes: bytes + 1 });
      return [1];
    };
    const sent = pair.send({ body: pattern(bytes) });
    await pair.run(11_000);
    assert.equal([sent.result, executed, pair.open], [{ kind: "rejected" }, [], 0]);
  }
});

test("a large request may need long to arrive, and long to be executed", async () => {
  const { pair, executed } = await serving(never);
  // The delay of each message grows to three seconds.
  pair.fate = () => [Math.min(3_000, pair.time.nowMs / 4)];
  const body = pattern(10 * windowBytes);
  const sent = pair.send({ body });
  await pair.run(20_000);
  assert.is(executed.length, 0, "the request is still on its way");
  await pair.run(90_000);
  assertBytes(executed[0]?.request.body ?? null, body);
  assert.is(sent.result, null);
});

test("a full outbox rejects a request, and only delays answers and parts", async () => {
  const { pair } = await serving();
  const body = pattern(1 << 20);
  pair.fate = () => "full";
  const refused = pair.send();
  pair.fate = ({ kind }) =>
    kind !== "request" && kind !== "progress" && pair.random.below(2) === 0 ? "full" : [1];
  const all = [pair.send({ body }), pair.send({ body })];
  await pair.run(1_500);
  assert.equal(refused.result, { kind: "rejected" });
  for (const sent of all) assertBytes(bodyOf(sent), body);
  pair.fate = ({ kind }) => (kind === "answer" ? "full" : [1]);
  const stuck = pair.send();
  await pair.run(2_010);
  assert.equal([stuck.result, pair.open], [{ kind: "broken" }, 0]);
});

test("a frozen executor is silent until it is back, and its requests break", async () => {
  const { pair } = await serving(never);
  const isSilent = (): boolean => pair.caller.relay.isSilent(pair.executor.id);
  pair.executor.freeze();
  const sent = pair.send();
  await pair.run(700);
  assert.is(isSilent(), false);
  await pair.run(500);
  assert.equal([isSilent(), sent.result], [true, null]);
  await pair.run(800);
  assert.equal(sent.result, { kind: "broken" });
  await pair.run(5_000);
  assert.is(isSilent(), true);
  pair.executor.thaw();
  await pair.run(10);
  assert.equal([isSilent(), pair.open], [false, 0]);
});

test("requests that wait for the session of a frozen executor are rejected", async () => {
  const pair = new RelayPair();
  pair.executor.freeze();
  const sent = pair.send();
  await pair.run(1_200);
  assert.equal([sent.result, pair.open], [{ kind: "rejected" }, 0]);
});

test("the executor ends its work when the caller is gone", async () => {
  const ways: [ms: number, leave: (pair: RelayPair) => void][] = [
    [2_000, ({ caller }) => caller.freeze()],
    [2_000, ({ caller }) => caller.restart()],
    [0, ({ caller, executor }) => executor.relay.disconnected(caller.id)],
    [1, ({ caller }) => caller.relay.close()],
  ];
  for (const [ms, leave] of ways) {
    const { pair, executed } = await serving(never);
    pair.send();
    await pair.run(10);
    leave(pair);
    await pair.run(ms);
    assert.equal([executed[0]?.signal.aborted, pair.executor.relay.open.executions], [true, 0]);
  }
});

test("a broken connection breaks requests at once, and the next request has a new session", async () => {
  const { pair } = await serving(({ method }) => (method === "GET" ? null : never()));
  const [whole, partial] = [pair.send(), pair.send({ body: pattern(1 << 20) })];
  pair.caller.relay.disconnected(pair.executor.id);
  await pair.run(0);
  assert.equal([whole.result, partial.result], [{ kind: "broken" }, { kind: "rejected" }]);
  pair.executor.restart();
  const next = pair.send({ method: "GET" });
  await pair.run(10);
  assert.is(bodyOf(next), null);
});

test("a copy of a request is not executed, and is not called rejected after a restart", async () => {
  const { pair, executed } = await serving(never);
  pair.fate = ({ kind }) => (kind === "request" ? [1, 5, 20] : [1]);
  const sent = pair.send();
  await pair.run(10);
  pair.executor.restart();
  await pair.run(20);
  assert.equal([executed.length, sent.result], [1, { kind: "broken" }]);
});

test("a copy of a rejected or aborted request is not executed", async () => {
  const { pair, executed } = await serving();
  const { execute } = pair.executor;
  pair.executor.execute = () => null;
  pair.fate = ({ kind }) => (kind === "request" ? [1, 20] : [1]);
  const rejected = pair.send();
  pair.fate = ({ kind }) => (kind === "request" ? [20] : [1]);
  pair.send().controller.abort();
  await pair.run(10);
  pair.executor.execute = execute;
  await pair.run(100);
  assert.equal([rejected.result, executed], [{ kind: "rejected" }, []]);
});

test("a closed relay breaks what is open, and rejects in both directions", async () => {
  const { pair } = await serving(never);
  const open = pair.send();
  await pair.run(10);
  pair.executor.relay.close();
  const later = [pair.send(), pair.send({}, pair.executor)];
  await pair.run(10);
  assert.equal(
    [open, ...later].map(({ result }) => result?.kind),
    ["broken", "rejected", "rejected"],
  );
});

test.run();
