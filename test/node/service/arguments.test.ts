/** The arguments of a method count as they were at the call, however often the method runs. The nodes are simulated. */

import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { copyOf } from "../../../client/objects/argument-copy.ts";
import { fetchedObjects } from "../../../client/objects/fetched-data.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { ObjectsInUse } from "../../../client/objects/objects-in-use.ts";
import { simulate } from "../../../lab/simulate.ts";
import { object } from "../../../client/objects/object.ts";

class Price {
  readonly #cents = 7;

  get cents(): number {
    return this.#cents;
  }
}

const post = object(
  "post",
  { tags: [] as unknown[] },
  {
    tag: ({ state }, list: string[]) => void state.tags.push(list.pop()),
    note: ({ state }, { inner }: { inner: { n: number } }) => void state.tags.push(inner.n),
    read: ({ rows }, list: string[]) => [list.pop(), rows.get("a") ?? 0, rows.get("b") ?? 0],
    cents: (_self, price: Price) => price.cents,
    tags: ({ state }) => state.tags,
    show: (_self, fields: object) =>
      Object.entries(fields).map(([name, each]) => `${name} ${typeof each} ${each}`),
  },
);

test("a method that runs again, because another node was faster, gets its arguments unchanged", () =>
  simulate({ objects: [post], seeds: 2 }, async (lab) => {
    const headers = { "content-type": "application/json" };
    const path = "/v1/objects/post/one/tag";
    const call = { method: "POST", path, headers, body: '[["a","b","c"]]' } as const;
    await Promise.all(lab.nodes.map(({ kv }) => kv.request(call)));
    assert.equal(await lab.get(post, "one").tags(), ["c", "c", "c"]);
  }));

test("the arguments of a request keep their names and the digits of their integers", () =>
  simulate({ objects: [post], nodes: 1, seeds: 1 }, async ({ kv }) => {
    const headers = { "content-type": "application/json" };
    for (const [body, shown] of [
      [String.raw`[{"a":1,"\\":7}]`, ["a number 1", "\\ number 7"]],
      [String.raw`[{"a":1,"\n":3}]`, ["a number 1", "\n number 3"]],
      ['[{"id":9007199254740993,"b":1.50}]', ["id bigint 9007199254740993", "b number 1.5"]],
    ] as const) {
      const path = "/v1/objects/post/one/show";
      const { bytes } = await kv.request({ method: "POST", path, headers, body });
      assert.is(Buffer.from(bytes).toString(), JSON.stringify(shown));
    }
  }));

test("a method that runs again for each row that it fetches changes neither its arguments nor those of the caller", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    const list = ["a", "b", "c"];
    assert.equal(await kv.object(post, "one").read(list), ["c", 0, 0]);
    assert.equal(list, ["a", "b", "c"]);
  }));

test("a caller may change an argument after the call", () =>
  simulate({ nodes: 1, seeds: 1 }, async ({ kv }) => {
    const one = kv.object(post, "one");
    const argument = { inner: { n: 0 } };
    const calls = [0, 1, 2].map((n) => {
      argument.inner.n = n;
      return one.note(argument);
    });
    await Promise.all(calls);
    assert.equal(await one.tags(), [0, 1, 2]);
  }));

test("an object of a class keeps its methods, and there is one warning", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const warnings: string[] = [];
    const objects = new ObjectsInUse({
      ...{ kv: lab.kv, clock: { monotonicMs: () => lab.now } },
      data: () => ({ nowMs: 0, get: () => null, list: () => [] }),
      warn: (text) => warnings.push(text),
    });
    const { cents } = objects.stub(post as unknown as AnyKind, "one");
    assert.equal([await cents?.(new Price()), await cents?.(new Price())], [7, 7]);
    assert.is(warnings.length, 1);
    assert.match(String(warnings[0]), "post.cents contains an object of the class Price");
  }));

test("an argument that JSON would change arrives whole, and there is one warning", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const warnings: string[] = [];
    const clock = object("clock", {}, { ms: (_self, [date]: [Date]) => date.getTime() });
    const objects = fetchedObjects(lab.kv, (text) => warnings.push(text));
    const { ms } = objects.stub(clock, "one");
    assert.equal([await ms?.([new Date(5)]), await ms?.([new Date(6)], {})], [5, 6]);
    assert.is(warnings.length, 1);
    assert.match(String(warnings[0]), "clock.ms contains an object of the class Date");
  }));

test("the first state of a kind counts as it was at its definition", () => {
  const initial = { tags: ["a"] };
  const kind = object("post", initial, {});
  initial.tags.push("b");
  assert.equal(kind.initial, { tags: ["a"] });
});

test("a copy has the classes of the original, and shares nothing with it", () => {
  const make = () => ({
    ...{ date: new Date(5), map: new Map([["a", [1]]]), set: new Set([[2]]) },
    ...{ buffer: Buffer.from("hi"), numbers: new Float64Array([0.5]), bytes: new ArrayBuffer(1) },
    parsed: JSON.parse('{"__proto__":{"a":1},"constructor":[]}') as object,
    foreign: runInNewContext("({ list: [1] })") as { list: number[] },
    proxy: new Proxy({ n: 1 }, {}),
    run: parseInt,
  });
  const original = make();
  const copy = copyOf(original, (name, isShared) => assert.not(isShared, name));
  original.date.setTime(6);
  original.map.get("a")?.pop();
  for (const list of original.set) list.pop();
  for (const view of [original.buffer, original.numbers, new Uint8Array(original.bytes)]) {
    view.fill(9);
  }
  original.foreign.list.pop();
  original.proxy.n++;
  assert.equal(JSON.stringify(copy), JSON.stringify(make()));
  assert.equal([[...copy.map], [...copy.set]], [[["a", [1]]], [[2]]]);
  assert.equal([new Uint8Array(copy.bytes)[0], copy.run], [0, parseInt]);
});

test("cycles and deep nesting are copied", () => {
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const copy = copyOf(cycle);
  assert.ok(copy !== cycle && copy[0] === copy);
  let deep: unknown[] = [];
  for (let depth = 0; depth < 50_000; depth++) deep = [deep];
  assert.is.not(copyOf(deep)[0], deep[0]);
});

test.run();
