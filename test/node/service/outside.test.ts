/** Calls from other processes, with schemas and refusals. Only the last of the three nodes has the code. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { connect, type Client, type ConnectOptions } from "../../../client/client.ts";
import { runCall } from "../../../cmd/requests/call.ts";
import { simulate } from "../../../lab/simulate.ts";
import { object, Refusal, serve } from "../../../node/service/service.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { scenario, shared, type Scope } from "../../e2e/scope.ts";
import { startMembers } from "../embedded-nodes.ts";

class Private extends Refusal {
  readonly data = "secret";
}

const show = object(
  "show",
  { count: 0 },
  {
    hold({ state, rows }, seat: string, ms: number = 5) {
      if (rows.get(seat) !== undefined) {
        throw new Refusal(`${seat} is taken`, { code: "taken", data: { seat, at: new Date(0) } });
      }
      rows.set(seat, ms);
      return ++state.count;
    },
    release: ({ rows }, seat: string) => rows.delete(seat),
    book: (_self, party: { names: string[] }, at: Date) => [party.names, at.getUTCFullYear()],
    slow: (_self, text: string) => text,
    add: ({ state }, by: number) => (state.count += by),
    name: ({ rows }, name: string) => rows.set("name", name),
    byZod: (_self, name: unknown) => z.string().parse(name),
    byValibot: (_self, first: unknown, name: unknown) => [first, v.parse(v.string(), name)],
    broken: (_self, name: string) => (JSON.parse("null") as Record<string, string>)[name],
    hide() {
      throw new Private("no");
    },
  },
  {
    args: {
      hold: [z.string(), z.int().positive().optional()],
      book: [
        v.object({ names: v.array(v.pipe(v.string(), v.trim())) }),
        z.iso.datetime().transform((at) => new Date(at)),
      ],
      slow: [z.string().refine(() => Promise.resolve(true))],
    },
  },
);

const started = shared((scope) =>
  startMembers(scope, (options) => serve(options.id === 3 ? [show] : [], options)),
);

/** The HTTP addresses of the nodes. */
const endpoints = (): string[] =>
  Array.from(
    String(started().options[0].cluster).matchAll(/\/([^,]+)/g),
    ([, at]) => `http://${at}`,
  );

/** A client that knows only a node without the code. */
function clientIn(scope: Scope, options: ConnectOptions = {}): Client {
  const kv = connect(endpoints().slice(0, 1), options);
  scope.onEnd(() => kv.close());
  return kv;
}

async function post(path: string, args: unknown[]): Promise<Record<string, unknown>> {
  const answer = await fetch(`${endpoints()[2]}/v1/objects/show/${path}`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(args),
  });
  return (await answer.json()) as Record<string, unknown>;
}

const rejectionOf = (call: Promise<unknown>): Promise<unknown> =>
  call.catch((error: unknown) => error);

scenario("a client finds the node with the code, for many calls at once", async (scope) => {
  const kv = clientIn(scope);
  const hamlet = kv.remote<typeof show>("show", "hämlet 1");
  const counts = await Promise.all(Array.from({ length: 300 }, (_, at) => hamlet.hold(`A${at}`)));
  assert.is(new Set(counts).size, 300);
  assert.is((await kv.get("show/hämlet 1"))?.text(), '{"count":300}');
  assert.is(await hamlet.release("A1"), null);
  const { code, message } = await kvErrorOf((async () => kv.remote("show", "a")["holt"]?.())());
  assert.is(code, "not_found");
  assert.match(message, "show has no method holt; it has hold, ");
});

scenario("a call whose answer is lost counts once", async (scope) => {
  let lost = 0;
  const kv = clientIn(scope, {
    async fetch(url, init) {
      const answer = await fetch(url, init);
      if (!answer.ok || !url.includes("/v1/objects/") || lost === 2) return answer;
      lost++;
      await answer.text();
      throw new TypeError("fetch failed", { cause: new Error("read ECONNRESET") });
    },
  });
  assert.is(await kv.remote(show, "lost").add(5), 5);
  assert.equal([lost, (await kv.get("show/lost"))?.text()], [2, '{"count":5}']);
});

scenario(
  "the code and data of a refusal reach every caller, also from a stored result",
  async (scope) => {
    const kv = clientIn(scope);
    const refusal = { code: "taken", data: { seat: "A1", at: "1970-01-01T00:00:00.000Z" } };
    const once = kv.remote(show, "taken", { idempotencyKey: "second" });
    const assertRefused = async (call: Promise<unknown>): Promise<void> => {
      const error = await rejectionOf(call);
      assert.ok(error instanceof Refusal, String(error));
      assert.equal(
        [error.message, { code: error.code, data: error.data }],
        ["A1 is taken", refusal],
      );
    };
    await kv.remote(show, "taken").hold("A1");
    for (const stub of [once, kv.object(show, "taken"), started().nodes[2].get(show, "taken")]) {
      await assertRefused(stub.hold("A1"));
    }
    const { status, code, refusal: sent } = await post("taken/hold", ["A1"]);
    assert.equal([status, code, sent], [409, "refused", refusal]);
    const target = { endpoints: endpoints().slice(2), keyspace: "default" };
    const called = await runCall(target, ["show/taken", "hold", "A1"]);
    assert.equal(called.ok ? null : called.refusal, refusal);
    await kv.remote(show, "taken").release("A1");
    await assertRefused(once.hold("A1"));
    assert.not.match(JSON.stringify(await post("taken/hide", [])), /secret|refusal/);
  },
);

scenario(
  "a schema rejects an argument by name, on every path, and changes nothing",
  async (scope) => {
    const kv = clientIn(scope);
    const cases = [
      ["hold", ["A1", "1500"], "args[1]", /^argument 2 of show.hold: .*expected number/],
      ["hold", [], "args[0]", /^argument 1 of show.hold: .*expected string/],
      ["hold", ["A1", 1, 2], "args[2]", /^argument 3 of show.hold: the method takes 2 arguments$/],
      ["book", [{ names: ["a", 1] }], "args[0].names[1]", /^argument 1 of show.book: names\[1\]: /],
      ["book", ["x".repeat(100_000)], "args[0]", /^.{300,400}$/],
    ] as const;
    const stubs = [
      kv.remote(show, "bad"),
      kv.object(show, "bad"),
      started().nodes[2].get(show, "bad"),
    ];
    for (const [method, args, name, text] of cases) {
      for (const stub of stubs) {
        const call = stub[method] as (...given: unknown[]) => Promise<unknown>;
        const { code, field, outcome, message } = await kvErrorOf(call(...args));
        assert.equal([code, field, outcome], ["bad_request", name, "not_applied"]);
        assert.match(message, text);
      }
      assert.is((await post(`bad/${method}`, [...args]))["status"], 400);
    }
    assert.is(await kv.count({ prefix: "show/bad" }), 0);
    for (const stub of stubs) {
      assert.equal(await stub.book({ names: [" ada "] }, "2031-01-01T00:00:00Z"), [["ada"], 2031]);
      assert.match((await kvErrorOf(stub.slow("a"))).message, "validates asynchronously");
    }
  },
);

scenario("without schemas, the caller's mistake is 400, and a bug is still 500", async () => {
  for (const [method, args, expected] of [
    ["add", [], [400, "args[0]"]],
    ["name", [], [400, "args[0]"]],
    ["byZod", [1], [400, "args[0]"]],
    ["byValibot", [1, 4711], [400, "args[1]"]],
    ["byValibot", [1, 1], [400, "args"]],
    ["broken", ["a"], [500, undefined]],
  ] as const) {
    const { status, field, detail } = await post(`plain/${method}`, [...args]);
    assert.equal([status, field], expected, method);
    assert.not.match(String(detail), "4711");
  }
});

scenario(
  "a call that is aborted on its way is in doubt, and its repetition counts once",
  async (scope) => {
    const aborting = new AbortController();
    const kv = clientIn(scope, {
      async fetch(url, init) {
        const answer = await fetch(url, init);
        if (!answer.ok || !url.includes("/v1/objects/") || aborting.signal.aborted) return answer;
        aborting.abort();
        throw aborting.signal.reason;
      },
    });
    const once = { idempotencyKey: "aborted" };
    const aborted = kv.remote(show, "aborted", { ...once, signal: aborting.signal });
    const { code, outcome } = await kvErrorOf(aborted.add(5));
    assert.equal([code, outcome], ["aborted", "unknown"]);
    assert.is(await kv.remote(show, "aborted", once).add(5), 5);
  },
);

// The cluster asks for tokens from here on.
scenario("a token for one object calls that object and no other one", async (scope) => {
  const tokenWith = async (name: string, rights: object, admin?: string): Promise<string> => {
    const answer = await fetch(`${endpoints()[0]}/v1/tokens`, {
      method: "POST",
      headers: {
        "Content-Type": "application/json",
        ...(admin && { Authorization: `Bearer ${admin}` }),
      },
      body: JSON.stringify({ name, rights }),
    });
    const { token } = (await answer.json()) as { readonly token: string };
    assert.is(answer.status, 201);
    return token;
  };
  const admin = await tokenWith("admin", { admin: true });
  const kv = clientIn(scope, { token: await tokenWith("mine", { write: ["show/mine"] }, admin) });
  assert.is(await kv.remote(show, "mine").add(2), 2);
  const { code, outcome } = await kvErrorOf(kv.remote(show, "other").add(2));
  assert.equal([code, outcome], ["forbidden", "not_applied"]);
  assert.is((await kvErrorOf(clientIn(scope).remote(show, "mine").add(2))).code, "unauthorized");
});

for (const place of [{}, { keyspace: { shards: 3 } }]) {
  test(`calls count once while nodes die and freeze: ${JSON.stringify(place)}`, () =>
    simulate({ objects: [show], seeds: 1, ...place }, async (lab) => {
      const counts: number[] = [];
      const calls = lab.times(4, async () => {
        for (let nth = 0; nth < 12; nth++) counts.push(await lab.kv.remote(show, "ada").add(1));
      });
      while (counts.length < 10) await lab.sleep(1);
      const { leader } = "keyspace" in place ? lab.shardOf("show/ada") : lab;
      leader.kill();
      while (counts.length < 25) await lab.sleep(5);
      leader.start();
      lab.leader.pause("3s");
      await calls;
      assert.equal(
        counts.sort((a, b) => a - b),
        counts.map((_, at) => at + 1),
      );
      assert.is((await lab.kv.get("show/ada"))?.text(), `{"count":${counts.length}}`);
    }));
}

/** The schema accepts its own output, so only the amount shows a second conversion. */
const euros = z.number().transform((amount) => amount * 100);
let failures = 0;
const till = object(
  "till",
  { got: [] as number[] },
  {
    pay({ state, alarms, send }, cents: number): void {
      state.got.push(cents);
      alarms.set("later", { delay: 10 }, "take", 2);
      alarms.set("again", { delay: 10 }, "takeAfterFailures", 3);
      send(till, "other").take(4);
      send("till", "other")["take"]?.(5);
    },
    take: ({ state }, cents: number) => state.got.push(cents),
    takeAfterFailures({ state }, cents: number) {
      if (++failures === 1) throw new Error("the first try fails");
      if (failures === 2) throw new Refusal("the second try fails for good");
      state.got.push(cents);
    },
  },
  { args: { pay: [euros], take: [euros], takeAfterFailures: [euros] } },
);

for (const place of [{}, { keyspace: { shards: 3 } }]) {
  test(`a schema converts an argument once, also of a later call: ${JSON.stringify(place)}`, () =>
    simulate({ objects: [till], seeds: 1, ...place }, async (lab) => {
      failures = 0;
      const once = lab.kv.remote(till, "ada", { idempotencyKey: "once" });
      await Promise.all([once.pay(1), once.pay(1)]);
      await lab.sleep("3s");
      const tills = lab.kv.objects(till);
      for await (const call of tills.failed()) await tills.retry(call);
      await lab.sleep("3s");
      const got: number[] = [];
      for await (const { state } of tills.list()) got.push(...state.got);
      assert.equal(
        got.sort((a, b) => a - b),
        [100, 200, 300, 400, 500],
      );
    }));
}

test("a definition with wrong options says what would be right", () => {
  for (const [options, text] of [
    [null, /use \{ args, sendsTo \}/],
    [{ schemas: {} }, /no option `schemas`/],
    [{ args: [] }, /`args` of a is not an object/],
    [{ args: { ad: [] } }, /names a.ad, which is not a method; use add/],
    [{ args: { add: z.number() } }, /is not a list of schemas/],
    [{ args: { add: [Number] } }, /is not a list of schemas/],
    [{ sendsTo: "mail" }, /use a list of kinds and queues/],
  ] as const) {
    assert.throws(() => object("a", {}, { add: () => 1 }, options as never), text);
  }
});

test("a refusal throws if its code or its data cannot be sent", () => {
  for (const [options, problem] of [
    [{ code: "x".repeat(65), data: 1 }, "1 to 64 characters"],
    [{ code: 409 }, "1 to 64 characters"],
    [{ code: "a", data: [new Map()] }, "a Map"],
    [{ data: "é".repeat(4_096) }, "the maximum is 8192"],
  ] as const) {
    assert.throws(
      () => new Refusal("no", options as never),
      (error: unknown) => error instanceof TypeError && error.message.includes(problem),
      problem,
    );
  }
});

test("a subclass of a refusal has only its own instances", () => {
  const plain = new Refusal("no", { cause: 1 });
  assert.equal([plain.cause, "code" in plain, plain instanceof Private], [1, false, false]);
  assert.ok(new Private() instanceof Refusal);
});

test.run();
