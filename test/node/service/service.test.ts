/** Objects of a service: what a call does, and what its caller gets at the edges. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, KvError } from "../../../client/client.ts";
import { runCall } from "../../../cmd/requests/call.ts";
import { object, Refusal, serve, type Service } from "../../../node/service/service.ts";
import { scenario, shared } from "../../e2e/scope.ts";
import { startMembers } from "../embedded-nodes.ts";

const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    get: (self) => self.state.value,
  },
);

interface Line {
  readonly cents: number;
  readonly count: number;
}

const cart = object(
  "cart",
  { cents: 0, isPaid: false },
  {
    add({ state, rows }, article: string, cents: number, count: number = 1) {
      if (state.isPaid) throw new Refusal("this cart is paid");
      rows.set(article, { cents, count: (rows.get<Line>(article)?.count ?? 0) + count });
      return (state.cents += cents * count);
    },
    remove({ state, rows }, article: string) {
      const line = rows.get<Line>(article);
      if (!line) throw new Refusal(`there is no ${article} in it`);
      rows.delete(article);
      return (state.cents -= line.cents * line.count);
    },
    pay: ({ state }) => (state.isPaid = true),
    show: ({ rows }, reverse: boolean = false, limit: number = 10) =>
      rows.list<Line>({ reverse, limit }),
  },
);

async function loopLater(): Promise<void> {
  for (;;) await Promise.resolve();
}

const odd = object(
  "odd",
  { value: 0, text: "", any: null },
  {
    set: (self, value: unknown) => void Object.assign(self.state, { any: value }),
    throwAfter(self, thrown: unknown) {
      self.state.value = 99;
      self.rows.set("row", 1);
      self.also("odd-key", 1);
      throw thrown;
    },
    // The compiler does not see that it is async.
    later(self): unknown {
      self.state.value = 99;
      return Promise.reject(new Error("nobody waits for this"));
    },
    loopLater: loopLater as never,
    divide: (self, by: number) => void Object.assign(self.state, { any: { "a secret": 1 / by } }),
    turn: (self, value: unknown) => void Object.assign(self.state, { value }),
    fill: (self, count: number) => {
      for (let at = 0; at < count; at++) self.rows.set(`row-${at}`, at);
    },
    also: (self, key: string, value: unknown) => self.also(key, value),
    spin(self, ms: number) {
      const end = performance.now() + ms;
      while (performance.now() < end);
      return self.now;
    },
    get: (self) => self.state,
  },
);

const started = shared((scope) =>
  startMembers(scope, (options) => serve([counter, cart, odd], options)),
);
const service = (at: 0 | 1 | 2 = 0): Service => started().nodes[at];

async function errorOf(promise: Promise<unknown>): Promise<unknown> {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  throw new Error("it did not reject");
}

async function assertKvError(promise: Promise<unknown>, code: string, text: RegExp): Promise<void> {
  const error = await errorOf(promise);
  assert.ok(KvError.is(error), String(error));
  assert.is(error.code, code);
  assert.match(error.message, text);
}

scenario("calls on all nodes count once each, and every node reads the newest value", async () => {
  const visits = [service(0), service(1), service(2)].map((node) => node.get(counter, "visits"));
  const calls = visits.flatMap((visit) => Array.from({ length: 40 }, () => visit.add()));
  const results = await Promise.all(calls);
  assert.equal(
    results.sort((a, b) => a - b),
    Array.from({ length: 120 }, (_, at) => at + 1),
  );
  for (const visit of visits) assert.is(await visit.get(), 120);
  assert.is(await visits[1]?.add(5), 125);
  assert.is((await service().kv.get("counter/visits"))?.text(), '{"value":125}');
});

scenario("a client without a node runs the methods of an object itself", async () => {
  const { cluster = "" } = started().options[0];
  const endpoints = cluster.split(",").map((member) => member.split("/")[1] ?? "");
  using kv = connect(endpoints);
  const eve = kv.object(cart, "eve");
  assert.is(await eve.add("plum", 30), 30);
  // The first two run together, and both read a row that is not here yet.
  await Promise.all([
    eve.add("plum", 30, 2),
    eve.add("fig", 5),
    service().get(cart, "eve").add("fig", 5),
  ]);
  const lines = [
    ["fig", { cents: 5, count: 2 }],
    ["plum", { cents: 30, count: 3 }],
  ];
  assert.equal(await eve.show(), lines);
  assert.equal(await service().get(cart, "eve").show(), lines);
  assert.equal(await eve.show(true, 1), [lines[1]]);
  assert.is(String(await errorOf(eve.remove("apple"))), "Refusal: there is no apple in it");
  await assertKvError(kv.object(cart, "a/b").pay(), "bad_request", /is not an id/);

  // Nodes that serve the object do not starve a client, which is always slower.
  const own = kv.object(counter, "both");
  const hosted = service().get(counter, "both");
  let count = 0;
  const over = new AbortController();
  const hot = Array.from({ length: 8 }, async () => {
    for (; !over.signal.aborted; count++) await hosted.add();
  });
  for (let call = 0; call < 5; call++, count++) await own.add();
  over.abort();
  await Promise.all(hot);
  assert.is(await own.get(), count);
});

scenario("a node that is slower than the others gets the lock", async () => {
  const { leaderId } = await service().kv.status();
  assert.ok(leaderId !== null);
  const visits = started().nodes.map((node) => ({ id: node.id, of: node.get(counter, "busy") }));
  let count = 0;
  const over = new AbortController();
  const add = async (of: { add(): Promise<number> }): Promise<void> => {
    await of.add();
    count++;
  };
  const leading = visits.filter(({ id }) => id === leaderId);
  const hot = Array.from({ length: 16 }, async () => {
    while (!over.signal.aborted) for (const { of } of leading) await add(of);
  });
  const others = visits.filter((each) => !leading.includes(each));
  await Promise.all(
    others.map(async ({ of }) => {
      for (let nth = 0; nth < 5; nth++) await add(of);
    }),
  );
  over.abort();
  await Promise.all(hot);
  assert.is(await service().get(counter, "busy").get(), count);
  assert.is(await service().kv.count({ prefix: "counter//busy" }), 0);
});

scenario("calls that are there together share an entry of the log", async () => {
  const hot = service().get(counter, "hot");
  const before = await hot.add().then(() => service().kv.get("counter/hot"));
  await Promise.all(Array.from({ length: 60 }, () => hot.add()));
  const after = await service().kv.get("counter/hot");
  assert.is(after?.text(), '{"value":61}');
  assert.ok((after?.revision ?? 0) - (before?.revision ?? 0) <= 10);
});

scenario(
  "a method that throws changes nothing, and the other calls of its batch count",
  async () => {
    const ada = service().get(cart, "ada");
    const ended = await Promise.allSettled([
      ada.add("apple", 30),
      ada.remove("plum"),
      ada.add("pear", 50, 2),
      ada.add("apple", 30, 2),
      ada.remove("pear"),
      ada.pay(),
      ada.add("fig", 10),
    ]);
    const said = ended.map((each) =>
      each.status === "fulfilled" ? each.value : String(each.reason),
    );
    const [noPlum, paid] = ["there is no plum in it", "this cart is paid"].map(
      (text) => `Refusal: ${text}`,
    );
    assert.equal(said, [30, noPlum, 130, 190, 90, true, paid]);
    assert.ok((await errorOf(ada.add("fig", 10))) instanceof Refusal);
    assert.equal(await service(1).get(cart, "ada").show(), [["apple", { cents: 30, count: 3 }]]);

    for (const thrown of [new RangeError("from a library"), "a string"]) {
      assert.is(await errorOf(service().get(odd, "thrower").throwAfter(thrown)), thrown);
    }
    assert.equal(await service().get(odd, "thrower").get(), { value: 0, text: "", any: null });
    assert.is(await service().kv.count({ prefix: "odd" }), 0);
  },
);

scenario("rows are listed in order, with those that the call itself has changed", async () => {
  const bob = service().get(cart, "bob");
  for (const article of ["b", "d", "a", "\u{1f34e}", "\uffee"]) await bob.add(article, 1);
  const [shown] = await Promise.all([bob.show(), bob.add("c", 1), bob.remove("d")]);
  assert.equal(
    shown.map(([key]) => key),
    ["a", "b", "d", "\uffee", "\u{1f34e}"],
  );
  const batch = await Promise.all([
    bob.add("e", 1),
    bob.remove("a"),
    bob.show(true, 4),
    bob.show(false, 2),
  ]);
  assert.equal(
    batch[2].map(([key]) => key),
    ["\u{1f34e}", "\uffee", "e", "c"],
  );
  assert.equal(
    batch[3].map(([key]) => key),
    ["b", "c"],
  );
});

scenario("what JSON cannot hold is rejected, and a method has to return at once", async () => {
  const some = service().get(odd, "json");
  const cycle: { self?: unknown } = {};
  cycle.self = cycle;
  await assertKvError(some.set(cycle), "internal", /^the state of odd\/json contains a cycle, /);
  await assertKvError(
    some.set(new Map()),
    "internal",
    /contains a Map at `any`, which JSON cannot hold$/,
  );
  await assertKvError(some.set(1n), "internal", /contains a bigint/);
  await assertKvError(some.turn(Number.NaN), "internal", /contains NaN/);
  await assertKvError(
    some.later(),
    "internal",
    /^odd\.later is async\. Methods have to return at once; /,
  );
  await assertKvError(
    some.turn("7"),
    "bad_request",
    /^odd\.turn would change `value` from a number to a string; /,
  );
  await assertKvError(some.turn(undefined), "bad_request", /from a number to undefined/);
  assert.equal(await some.get(), { value: 0, text: "", any: null });
});

scenario("limits are named, and nothing is half done", async () => {
  const some = service().get(odd, "large");
  await assertKvError(
    some.set("x".repeat(1 << 20)),
    "too_large",
    /^the state of odd\/large would have 1048\d{3} bytes; /,
  );
  await assertKvError(
    some.fill(101),
    "too_large",
    /^odd\.fill writes 101 rows of odd\/large; the maximum is 100$/,
  );
  await assertKvError(some.also("", 1), "key_too_long", /^odd\.also writes an invalid key; /);
  assert.is(await service().kv.count({ prefix: "odd/large" }), 0);
  // More than fit into one entry, and each call alone does.
  await Promise.all(Array.from({ length: 5 }, () => some.fill(60)));
  assert.is(await service().kv.count({ prefix: "odd/large/" }), 60);

  for (const id of ["", "a/b", "x".repeat(513), "\0"]) {
    await assertKvError(
      service().get(counter, id).add(),
      "bad_request",
      /is not an id; an id has 1 to 512 bytes/,
    );
  }
  assert.is(await service().get(counter, "ä ?%..").add(), 1);
});

scenario("a slow method is named in the log", async () => {
  const now = await service().get(odd, "slow").spin(120);
  assert.ok(Math.abs(now - Date.now()) < 60_000);
  const warning = /WARN +odd\.spin took 1\d\d ms; this node did nothing else meanwhile$/;
  assert.ok(started().lines.some((line) => warning.test(line)));
});

scenario("every node sees the changes of all objects of a kind, without their rows", async () => {
  const { revision } = await service().kv.put("mark", "x");
  await service(1).get(cart, "cy").add("apple", 5);
  await service(2).get(counter, "cy").add();
  await service().kv.delete("cart/cy");
  const seen: unknown[] = [];
  for await (const { id, state } of service().changes(cart, { since: revision })) {
    seen.push([id, state.cents]);
    if (seen.length === 2) break;
  }
  assert.equal(seen, [
    ["cy", 5],
    ["cy", 0],
  ]);
  assert.throws(() => service().changes(cart, { snice: 1 } as never), /no option `snice`/);
});

scenario("a deleted object is not listed, and its change is the first state, once", async () => {
  const carts = service(1).objects(cart);
  const isListed = async (): Promise<boolean> => {
    for await (const { id } of carts.list()) if (id === "gone") return true;
    return false;
  };
  await service().get(cart, "gone").add("apple", 5);
  const { revision } = await service().kv.put("mark", "x");
  assert.ok(await isListed());
  await carts.delete("gone");
  assert.not(await isListed());
  await service(2).get(cart, "gone").add("pear", 2);
  const seen: unknown[] = [];
  for await (const { state } of service().changes(cart, { id: "gone", since: revision })) {
    if (seen.push(state.cents) === 2) break;
  }
  assert.equal(seen, [0, 2]);
  for await (const [key] of carts.rows("gone")) seen.push(key);
  assert.equal(seen, [0, 2, "pear"]);
});

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly revision: string | null;
}

async function post(path: string, body?: string, headers: object = {}): Promise<Answer> {
  const request = new Request(`http://localhost/v1/objects/${path}`, {
    method: "POST",
    ...(body === undefined ? {} : { body }),
    headers: { "Content-Type": "application/json", ...headers },
  });
  const answer = await service().fetch(request);
  const { status } = answer;
  return { status, text: await answer.text(), revision: answer.headers.get("x-kv-revision") };
}

async function assertProblem(
  answered: Promise<Answer>,
  status: number,
  text: string,
): Promise<void> {
  const answer = await answered;
  const { detail } = JSON.parse(answer.text) as { readonly detail: string };
  assert.equal([answer.status, detail.slice(0, text.length)], [status, text]);
  assert.match(answer.text, /"outcome":"not_applied"/);
}

scenario("clients call methods over HTTP, and do not see the errors of the service", async () => {
  assert.equal((await post("counter/http/add")).text, "1");
  const { status, text, revision } = await post("counter/http/add", "[5]");
  assert.equal([status, text], [200, "6"]);
  assert.is(String((await service().kv.get("counter/http"))?.revision), revision);
  assert.is((await post("counter/a%20b/add")).text, "1");
  assert.is((await service().kv.get("counter/a b"))?.text(), '{"value":1}');
  assert.is((await post("odd/http/set", "[1]")).text, "null");

  const refused = await post("cart/http/remove", '["plum"]');
  assert.match(refused.text, /"code":"refused","detail":"there is no plum in it"/);
  assert.is(refused.status, 409);
  await assertProblem(
    post("odd/http/throwAfter", '["a secret"]'),
    500,
    "odd.throwAfter failed because of a bug",
  );
  assert.ok(
    started().lines.some((line) =>
      /ERROR odd\.throwAfter has thrown an error: a secret/.test(line),
    ),
  );
  await assertProblem(post("odd/http/later"), 500, "odd.later is async.");
  await assertProblem(post("odd/http/loopLater"), 500, "odd.loopLater is async.");
  await assertProblem(
    post("odd/http/divide", "[0]"),
    500,
    "the state of odd/http contains Infinity, which JSON cannot hold; the log of the node has its path",
  );
  assert.match(started().lines.join("\n"), /ERROR odd\.divide has failed: .* at `any\.a secret`/);
  await assertProblem(
    post("counter/http/add", '["5"]'),
    400,
    "counter.add would change `value` from a number to a string",
  );
  await assertProblem(post("counter/http/add", "5"), 400, "the body is not an array");
  await assertProblem(post("counter/http/add", "[5"), 400, "the body is not valid JSON");
  await assertProblem(
    post("counter/http/constructor"),
    404,
    "counter has no method constructor; it has add, get",
  );
  await assertProblem(post("counter/http"), 400, "the path has to name a kind, an id and a method");
  await assertProblem(post("counter/a%2Fb/add"), 400, '"a/b" is not an id');
  await assertProblem(post("house/http/add"), 404, "this node has no objects of the kind house");
  assert.is((await post("counter/http/get")).text, "6");
  const metrics = await service().kv.request({ method: "GET", path: "/metrics" });
  const counted = /^kv_object_call_seconds_count\{method="cart\.remove"\} \d+$/m;
  assert.match(new TextDecoder().decode(metrics.bytes), counted);
});

scenario("`kv call` passes words and JSON as arguments", async () => {
  const { cluster = "" } = started().options[0];
  const endpoints = cluster.split(",").map((member) => `http://${member.split("/")[1]}`);
  const call = (...words: string[]) => runCall({ endpoints, keyspace: "default" }, words);
  assert.equal(await call("counter/shell", "add", "5"), { ok: true, json: "5" });
  assert.equal(await call("cart/shell", "add", "plum", "30", "2"), { ok: true, json: "60" });
  const refused = await call("cart/shell", "remove", "7");
  assert.equal(refused.ok || [refused.code, refused.detail], ["refused", "there is no 7 in it"]);
  assert.match(String(await errorOf(call("counter", "add"))), /"counter" is not KIND\/ID, such as/);
});

scenario("a call with an idempotency key counts once, and gets the same answer again", async () => {
  const key = { "Idempotency-Key": "order 7" };
  const results = await Promise.all([1, 2, 3].map(() => post("counter/once/add", "[2]", key)));
  assert.equal(
    results.map(({ text }) => text),
    ["2", "2", "2"],
  );
  await service(1).get(counter, "once").add();
  assert.is((await post("counter/once/add", "[2]", key)).text, "2");
  assert.is(await service().get(counter, "once").get(), 3);
  await assertProblem(
    post("counter/once/add", "[3]", key),
    422,
    "another call had this idempotency key",
  );

  const refused = await post("cart/once/remove", '["fig"]', key);
  await service().get(cart, "once").add("fig", 1);
  assert.equal((await post("cart/once/remove", '["fig"]', key)).text, refused.text);
  assert.is((await post("cart/once/remove", '["fig"]')).text, "0");
});

test("a definition that cannot work is rejected", () => {
  const wrong = (define: () => unknown, text: RegExp): void => {
    assert.throws(define, (error: Error) => error instanceof TypeError && text.test(error.message));
  };
  wrong(() => object("Cart", {}, {}), /"Cart" cannot be the name of a kind/);
  wrong(() => object("list", [], {}), /the state of list is not an object/);
  wrong(() => object("a", {}, { then: () => 1 }), /a\.then cannot be a method/);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  for (const [value, problem] of [
    [new Map(), "a Map"],
    [[new Date()], "a Date"],
    [NaN, "NaN"],
    [1n, "a bigint"],
    [cycle, "a cycle"],
    [() => 1, "a function"],
  ] as const) {
    wrong(
      () => object("a", { it: value }, {}),
      new RegExp(`\`it\` of a contains ${problem}, which`),
    );
  }
});

test.run();
