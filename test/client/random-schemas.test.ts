/**
 * Draws schemas of Zod, Valibot and ArkType, values that newer code has stored, and edits. Each write reads back right, or is
 * rejected with nothing written.
 *
 * Every object has its own `id`, so the test knows which hidden field belongs to it. The client makes no use of that field.
 */

import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { KvError, type Client, type StandardSchema, type TypedStore } from "../../client/client.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { must } from "../../server/base/assert.ts";
import { withStore } from "./store.ts";

type Fields = Record<string, unknown>;
type Library = "zod" | "valibot" | "arktype";

/** For a number, a leaf has what a program gives, what a put stores for it, and what other code may have stored. */
interface Leaf extends Record<Library, unknown> {
  readonly given: (n: number) => unknown;
  readonly json: (n: number) => unknown;
  readonly older?: (n: number) => unknown;
}

const roles = ["viewer", "editor", "owner"] as const;
const roleOf = (n: number) => roles[n % 3];
const isoOf = (n: number) => new Date(n * 1000).toISOString();
const dateOf = (text: string) => new Date(text);

const leaves = {
  number: {
    zod: z.number(),
    valibot: v.number(),
    arktype: "number",
    given: (n) => n / 4,
    json: (n) => n / 4,
  },
  email: {
    zod: z.string().trim().toLowerCase(),
    valibot: v.pipe(v.string(), v.trim(), v.toLowerCase()),
    arktype: type("string.trim").to("string.lower"),
    given: (n) => ` Ada${n}`,
    json: (n) => `ada${n}`,
    older: (n) => `ADA${n} `,
  },
  count: {
    zod: z.number().default(0),
    valibot: v.optional(v.number(), 0),
    arktype: "number = 0",
    given: (n) => (n % 2 === 0 ? undefined : n),
    json: (n) => (n % 2 === 0 ? 0 : n),
    older: () => undefined,
  },
  date: {
    zod: z.coerce.date(),
    valibot: v.pipe(v.string(), v.toDate()),
    arktype: "string.date.parse",
    given: (n) => dateOf(isoOf(n)),
    json: isoOf,
  },
  codec: {
    zod: z.codec(z.string(), z.date(), { decode: dateOf, encode: (date) => date.toISOString() }),
    valibot: v.pipe(v.string(), v.transform(dateOf)),
    arktype: type("string").pipe(dateOf),
    given: (n) => dateOf(isoOf(n)),
    json: isoOf,
  },
  brand: {
    zod: z.string().brand("name"),
    valibot: v.pipe(v.string(), v.brand("name")),
    arktype: "string#name",
    given: (n) => `name ${n}`,
    json: (n) => `name ${n}`,
  },
  role: {
    zod: z.enum(roles).catch("viewer"),
    valibot: v.fallback(v.picklist(roles), "viewer"),
    arktype: type("string").pipe((role) => roles.find((each) => each === role) ?? "viewer"),
    given: roleOf,
    json: roleOf,
    older: () => "newer",
  },
} satisfies Record<string, Leaf>;

/** An object has an `id` and leaves. If it has an inner shape, it also has two such objects and a list of them. */
interface Shape {
  readonly leaves: readonly (keyof typeof leaves)[];
  readonly inner?: Shape;
}

function drawShape(random: SeededRandom, depth: number): Shape {
  const names = (Object.keys(leaves) as Shape["leaves"]).filter(() => random.below(2) === 0);
  return { leaves: names, ...(depth > 0 && { inner: drawShape(random, depth - 1) }) };
}

type Build = (part: never) => unknown;
const builders: Record<Library, { readonly object: Build; readonly list: Build }> = {
  zod: { object: z.object, list: z.array },
  valibot: { object: v.object, list: v.array },
  arktype: {
    object: (fields: object) => type.raw({ ...fields, "+": "delete" }),
    list: (element: { array(): unknown }) => element.array(),
  },
};

function schemaOf(shape: Shape, library: Library): StandardSchema<Fields> {
  const { object, list } = builders[library];
  const inner = shape.inner && schemaOf(shape.inner, library);
  return object({
    id: leaves.number[library],
    ...Object.fromEntries(shape.leaves.map((name) => [name, leaves[name][library]])),
    ...(inner && { left: inner, right: inner, list: list(inner as never) }),
  } as never) as StandardSchema<Fields>;
}

/** Changes one object of a value. It returns a spread of the object, or the object itself after a change in place. */
type Edit = (old: Fields) => Fields;

/** The values and edits of one seed. */
class Scene {
  readonly random: SeededRandom;
  readonly shape: Shape;
  /** The expected JSON of each object, without its inner objects. */
  readonly expected = new Map<unknown, Fields>();
  /** The objects in which an edit has changed a value that the program could not see. */
  readonly overwritten = new Set<unknown>();
  readonly stored: Fields;
  readonly edits: Edit[] = [];
  /** Whether the program cannot lose anything by its edits. */
  isHealthy = true;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.shape = drawShape(this.random, seed % 3);
    this.stored = this.#object(this.shape, true);
    const kinds = new Set<string>();
    for (let left = 1 + this.random.below(3); left > 0; left--)
      this.edits.push(this.#edit(this.shape, kinds));
    if (kinds.has("rebuild") || (kinds.has("append") && kinds.has("remove")))
      this.isHealthy = false;
  }

  /** The JSON that a write of `value` must store. */
  jsonOf(value: Fields): Fields {
    const { left, right, list } = value as { left?: Fields; right: Fields; list: Fields[] };
    const inner = left && {
      left: this.jsonOf(left),
      right: this.jsonOf(right),
      list: list.map((each) => this.jsonOf(each)),
    };
    if (this.overwritten.has(value["id"])) return { mustBeRejected: true };
    return { ...this.expected.get(value["id"]), ...inner };
  }

  /** An object that newer code has stored, or that the program adds. */
  #object(shape: Shape, isStored: boolean): Fields {
    const { random } = this;
    const id = this.expected.size;
    const hidden = isStored && random.below(2) === 0 && { hidden: { of: id } };
    const [object, expected]: [Fields, Fields] = [
      { id, ...hidden },
      { id, ...hidden },
    ];
    this.expected.set(id, expected);
    for (const name of shape.leaves) {
      const [leaf, n]: [Leaf, number] = [leaves[name], random.below(100)];
      const stored = leaf.older !== undefined && random.below(3) === 0 ? leaf.older : leaf.json;
      const part = isStored ? stored(n) : leaf.given(n);
      if (part !== undefined) object[name] = part;
      // A write normalizes text, and adds a default.
      expected[name] = isStored && name !== "email" ? (part ?? 0) : leaf.json(n);
    }
    if (shape.inner === undefined) return object;
    const inner = () => this.#object(shape.inner as Shape, isStored);
    const list = Array.from({ length: random.below(4) }, inner);
    return { ...object, left: inner(), right: inner(), list };
  }

  #edit(shape: Shape, kinds: Set<string>): Edit {
    const { random } = this;
    const isInPlace = random.below(3) === 0;
    const set = (old: Fields, fields: Fields) =>
      isInPlace ? Object.assign(old, fields) : { ...old, ...fields };
    const listOf = (old: Fields) => old["list"] as Fields[];
    const { inner } = shape;
    const nested = [
      "append",
      "remove",
      "reverse",
      "swap",
      "field",
      "field",
      "elements",
      "elements",
    ];
    const kind = random.pick(["leaf", "leaf", "leaf", "rebuild", ...(inner ? nested : [])]);
    kinds.add(kind);
    if (kind === "rebuild") return structuredClone;
    if (inner === undefined || kind === "leaf") return this.#leafEdit(shape, set);
    if (kind === "reverse") return (old) => set(old, { list: listOf(old).toReversed() });
    if (kind === "swap") return (old) => set(old, { left: old["right"], right: old["left"] });
    if (kind === "remove")
      return (old) => set(old, { list: listOf(old).filter((_, at) => at > 0) });
    if (kind === "append") {
      const added = this.#object(inner, false);
      return (old) => set(old, { list: [structuredClone(added), ...listOf(old)] });
    }
    const edit = this.#edit(inner, kinds);
    return kind === "field"
      ? (old) => set(old, { left: edit(old["left"] as Fields) })
      : (old) => set(old, { list: listOf(old).map((each) => edit(each)) });
  }

  #leafEdit(shape: Shape, set: (old: Fields, fields: Fields) => Fields): Edit {
    if (shape.leaves.length === 0) return (old) => set(old, {});
    const name = this.random.pick(shape.leaves);
    // This number gives a value that is neither stored nor a default.
    const n = 101 + 6 * this.random.below(100);
    return (old) => {
      const expected = this.expected.get(old["id"]) as Fields;
      if (expected[name] === "newer") this.overwritten.add(old["id"]);
      expected[name] = leaves[name].json(n);
      return set(old, { [name]: leaves[name].given(n) });
    };
  }
}

type Write = (store: TypedStore<Fields>, change: Edit) => Promise<unknown>;

/** Reads with another store, so that the writing store has to fetch the version. */
const writes: Record<string, (reader: TypedStore<Fields>) => Write> = {
  update: () => (store, change) => store.update("k", (old) => change(old as Fields)),
  "a put with ifMatch": (reader) => async (store, change) => {
    const { value, revision } = must(await reader.get("k"), "the key");
    await store.put("k", change(value), { ifMatch: revision });
  },
  "a put with the remembered version": () => async (store, change) => {
    const { value, revision } = must(await store.get("k"), "the key");
    await store.put("k", change(value), { ifMatch: revision });
  },
  "a transaction": (reader) => async (store, change) => {
    const { value, revision } = must(await reader.get("k"), "the key");
    const txn = store.txn().when({ key: "k", revision });
    assert.ok((await txn.do({ op: "put", key: "k", value: change(value) }).commit()).succeeded);
  },
};

const plainPut: Write = async (store, change) =>
  store.put("k", change(must(await store.get("k"), "the key").value));

/** Runs one write of a seed, and checks what is stored afterwards. */
async function outcomeOf(kv: Client, store: TypedStore<Fields>, seed: number, write: Write) {
  const scene = new Scene(seed);
  const before = JSON.stringify(scene.stored);
  await kv.put("k", before);
  let expected: Fields = {};
  const error: unknown = await write(store, (old) => {
    assert.not.match(JSON.stringify(old), /hidden|newer/);
    const changed = scene.edits.reduce((value, edit) => edit(value), old);
    expected = scene.jsonOf(changed);
    return changed;
  }).then(
    () => null,
    (reason: unknown) => reason,
  );
  const entry = must(await kv.get("k"), "the key");
  if (error === null) {
    assert.equal(entry.json(), expected, `seed ${seed}`);
    return "stored";
  }
  if (!KvError.is(error, "bad_request")) throw error as Error;
  assert.equal([error.outcome, entry.text()], ["not_applied", before], `seed ${seed}`);
  const mustReject = JSON.stringify(expected).includes("mustBeRejected");
  assert.ok(mustReject || !scene.isHealthy, `seed ${seed} is healthy: ${error.message}`);
  return "rejected";
}

const seeds = Number(process.env["KV_SCHEMA_SEEDS"] ?? 120);

for (const library of ["zod", "valibot", "arktype"] as const) {
  test(`${library}: a write keeps what its program has not seen, or is rejected`, () =>
    withStore(async (kv) => {
      let rejected = 0;
      for (let seed = 1; seed <= seeds; seed++) {
        const { shape, isHealthy } = new Scene(seed);
        const schema = schemaOf(shape, library);
        const outcomes = new Set<string>();
        for (const write of Object.values(writes))
          outcomes.add(await outcomeOf(kv, kv.typed(schema), seed, write(kv.typed(schema))));
        if (isHealthy) outcomes.add(await outcomeOf(kv, kv.typed(schema), seed, plainPut));
        assert.is(outcomes.size, 1, `seed ${seed}: the kinds of writes differ`);
        if (outcomes.has("rejected")) rejected++;
      }
      assert.ok(rejected > seeds / 30 && rejected < seeds / 3, `${rejected} were rejected`);
    }));

  test(`${library}: only a put of a rebuilt value without a condition replaces hidden parts`, () =>
    withStore(async (kv) => {
      for (let seed = 1; seed <= seeds / 4; seed++) {
        const { shape, stored } = new Scene(seed);
        const store = kv.typed(schemaOf(shape, library));
        await kv.put("k", stored);
        const rebuilt = structuredClone(must(await store.get("k"), "the key").value);
        await store.put("k", rebuilt);
        assert.equal((await kv.get("k"))?.json(), JSON.parse(JSON.stringify(rebuilt)));
      }
    }));
}

test.run();
