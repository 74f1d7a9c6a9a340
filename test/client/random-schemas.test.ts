/**
 * Writes random values through random schemas of Zod and Valibot, with an edition. Each generator states by construction what
 * must be read, stored, rejected or warned of, so the test neither compares outputs nor merges them as the client does.
 */

import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { z } from "zod";
import { connect, json, type Client } from "../../client/client.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

/** A schema, a value for it, and an update of that value. */
interface Sample {
  readonly zod: z.ZodType;
  readonly valibot: v.GenericSchema;
  /** The value of a put. Before an update, another program has stored its JSON. */
  readonly input: unknown;
  readonly output: unknown;
  /** The value that the function of the update returns, its output, and the value whose JSON is then stored. */
  readonly next: unknown;
  readonly nextOutput: unknown;
  readonly nextStored: unknown;
  readonly isChanged: boolean;
  /** The names of the hidden fields. */
  readonly hidden: readonly string[];
  /** The hidden fields in changed arrays. A rejection must name one of them. */
  readonly endangered: readonly string[];
}

type Schemas = Pick<Sample, "zod" | "valibot">;

/** For different numbers, `pair` returns an input and its output, with different outputs. */
const leaves: readonly (Schemas & { readonly pair: (n: number) => [unknown, unknown] })[] = [
  { zod: z.number(), valibot: v.number(), pair: (n) => [n / 4, n / 4] },
  {
    zod: z.string().trim().toLowerCase(),
    valibot: v.pipe(v.string(), v.trim(), v.toLowerCase()),
    pair: (n) => [` Ada${n}`, `ada${n}`],
  },
  {
    zod: z.number().default(0),
    valibot: v.optional(v.number(), 0),
    pair: (n) => [n === 0 ? undefined : n, n],
  },
  {
    zod: z.number().catch(0),
    valibot: v.fallback(v.number(), 0),
    pair: (n) => [n === 0 ? "newer" : n, n],
  },
  {
    zod: z.coerce.date(),
    valibot: v.pipe(v.unknown(), v.toDate()),
    pair: (n) => [n % 2 === 0 ? n : new Date(n), new Date(n)],
  },
];

const hundredfold = (n: number): number => n * 100;
const setOf = (n: number): Set<number> => new Set([n]);

/** Every write of such a field must be rejected. */
const faults: readonly (Schemas & { readonly value: unknown })[] = [
  { zod: z.date(), valibot: v.date(), value: new Date(0) },
  ...[hundredfold, setOf, String].map((change: (n: number) => unknown) => ({
    zod: z.number().transform(change),
    valibot: v.pipe(v.number(), v.transform(change)),
    value: 3,
  })),
  ...[new Map(), new Set(), NaN, Infinity, new Date(NaN)].map((value) => ({
    zod: z.unknown(),
    valibot: v.unknown(),
    value,
  })),
];

function leaf(random: SeededRandom): Sample {
  const { zod, valibot, pair } = random.pick(leaves);
  const n = random.below(4);
  const [input, output] = pair(n);
  const isChanged = random.below(3) === 0;
  const [next, nextOutput] = isChanged ? pair((n + 1) % 4) : [output, output];
  const nextStored = isChanged ? nextOutput : (input ?? output);
  return {
    zod,
    valibot,
    input,
    output,
    next,
    nextOutput,
    nextStored,
    isChanged,
    hidden: [],
    endangered: [],
  };
}

function fields(random: SeededRandom, depth: number): Sample {
  const parts = Array.from({ length: 1 + random.below(3) }, () => sample(random, depth - 1));
  const all = <K extends keyof Sample>(member: K) =>
    Object.fromEntries(parts.map((part, at) => [`f${at}`, part[member]]));
  const more = random.below(2) === 0 ? { [`more${random.below(1e6)}`]: [{ a: 1 }] } : {};
  const isLoose = random.below(3) === 0;
  const shown = isLoose ? more : {};
  return {
    zod: isLoose ? z.looseObject(all("zod")) : z.object(all("zod")),
    valibot: isLoose ? v.looseObject(all("valibot")) : v.object(all("valibot")),
    input: { ...all("input"), ...more },
    output: { ...all("output"), ...shown },
    next: { ...all("next"), ...shown },
    nextOutput: { ...all("nextOutput"), ...shown },
    nextStored: { ...all("nextStored"), ...more },
    isChanged: parts.some((part) => part.isChanged),
    hidden: [...parts.flatMap((part) => part.hidden), ...(isLoose ? [] : Object.keys(more))],
    endangered: parts.flatMap((part) => part.endangered),
  };
}

/** The update may remove an entry with all its hidden fields, and add another entry. */
function record(random: SeededRandom, depth: number): Sample {
  const part = fields(random, depth);
  const isMoved = random.below(2) === 0;
  const name = isMoved ? "b" : "a";
  return {
    zod: z.record(z.string(), part.zod),
    valibot: v.record(v.string(), part.valibot),
    input: { a: part.input },
    output: { a: part.output },
    next: { [name]: part.next },
    nextOutput: { [name]: part.nextOutput },
    nextStored: { [name]: isMoved ? part.nextOutput : part.nextStored },
    isChanged: isMoved || part.isChanged,
    hidden: part.hidden,
    endangered: isMoved ? [] : part.endangered,
  };
}

/** The update may insert an element. The text shows whether the array is rewritten. */
function array(random: SeededRandom, depth: number): Sample {
  const part = fields(random, depth);
  const added = random.below(3) === 0 ? [part.output] : [];
  const isChanged = part.isChanged || added.length > 0;
  const [input, nextOutput] = [
    ["A", part.input],
    ["a", ...added, part.nextOutput],
  ];
  return {
    zod: z.array(z.union([z.string().toLowerCase(), part.zod])),
    valibot: v.array(v.union([v.pipe(v.string(), v.toLowerCase()), part.valibot])),
    input,
    output: ["a", part.output],
    next: ["a", ...added, part.next],
    nextOutput,
    nextStored: isChanged ? nextOutput : input,
    isChanged,
    hidden: part.hidden,
    endangered: isChanged ? part.hidden : [],
  };
}

const sample = (random: SeededRandom, depth: number): Sample =>
  depth === 0 ? leaf(random) : random.pick([leaf, leaf, fields, record, array])(random, depth);

async function assertStored(kv: Client, value: unknown): Promise<void> {
  deepStrictEqual((await kv.get("k"))?.json(), JSON.parse(JSON.stringify(value)));
}

async function assertRejected(write: Promise<unknown>, names: readonly string[]): Promise<void> {
  const { code, message } = await kvErrorOf(write);
  assert.ok(code === "bad_request" && names.some((name) => message.includes(name)), message);
}

/** Resolves to what the update has done with hidden fields. */
async function writeSample(
  kv: Client,
  library: keyof Schemas,
  random: SeededRandom,
): Promise<string> {
  const made = random.pick([fields, fields, record, array])(random, 3);
  const unknownFields = ([undefined, "keep", "drop"] as const)[random.below(3)];
  const store = kv.typed(json(made[library], { unknownFields }));
  await store.put("k", made.input);
  deepStrictEqual((await store.get("k"))?.value, made.output);
  await assertStored(kv, made.output);

  const fault = random.pick(faults);
  const faulty = {
    zod: z.object({ good: made.zod, faulty: fault.zod }),
    valibot: v.object({ good: made.valibot, faulty: fault.valibot }),
  };
  const value = { good: made.input, faulty: fault.value };
  const other = kv.typed(json<unknown>(faulty[library]));
  await assertRejected(other.put("k", value), ["faulty"]);
  await assertRejected(
    other.update("missing", () => value),
    ["faulty"],
  );

  await kv.put("k", JSON.stringify(made.input));
  const update = store.update("k", () => made.next);
  const drops = unknownFields === "drop";
  if (made.endangered.length > 0 && !drops) {
    await assertRejected(update, made.endangered);
    await assertStored(kv, made.input);
    return "rejected";
  }
  await update;
  deepStrictEqual((await store.get("k"))?.value, made.nextOutput);
  await assertStored(kv, drops ? made.nextOutput : made.nextStored);
  if (made.hidden.length === 0) return "none";
  return drops ? "dropped" : "kept";
}

for (const library of ["zod", "valibot"] as const) {
  test(`${library}: a write reads back as the output or is rejected by name, and no update loses a field`, () =>
    withStore(
      async (kv) => {
        const seen = new Set<string>();
        for (let seed = 1; seed <= 60; seed++) {
          const outcome = await writeSample(kv, library, new SeededRandom(seed)).catch(
            (cause: unknown) => {
              throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
            },
          );
          seen.add(outcome);
        }
        assert.equal([...seen].sort(), ["dropped", "kept", "none", "rejected"]);
      },
      { edition: 2027, warn: () => {} },
    ));
}

type Fields = Record<string, unknown>;

/** A part that an update changes. */
interface Risk extends Schemas {
  readonly stored: unknown;
  readonly change: (old: never) => unknown;
  /** Whether a put of the changed value loses the field too. */
  readonly isOfInput?: boolean;
  readonly lostFields?: number;
}

const renamed = ({ cents }: Fields): Fields => (cents === undefined ? {} : { lost: cents });
const isOn = (given: unknown): boolean => given === "on";

/** If `loses` is set, the update loses the field `lost`. Otherwise it is a similar, healthy case. */
const risks: Readonly<Record<string, (random: SeededRandom, loses: boolean) => Risk>> = {
  renamed(random, loses) {
    const hasDefault = random.below(2) === 0;
    const transform = loses ? renamed : (same: Fields) => same;
    return {
      zod: z
        .object({ cents: hasDefault ? z.number().default(0) : z.number().optional() })
        .transform(transform),
      valibot: v.pipe(
        v.object({ cents: v.optional(v.number(), hasDefault ? 0 : undefined) }),
        v.transform<{ cents?: number | undefined }, Fields>(transform),
      ),
      stored: {},
      change: () => ({ [loses ? "lost" : "cents"]: 1 + random.below(500) }),
      isOfInput: true,
    };
  },
  preprocess(_, loses) {
    const convert = loses ? isOn : (given: unknown) => given === true || isOn(given);
    return {
      zod: z.object({ lost: z.preprocess(convert, z.boolean()) }),
      valibot: v.object({ lost: v.pipe(v.unknown(), v.transform(convert)) }),
      stored: { lost: "off" },
      change: () => ({ lost: true }),
      isOfInput: true,
    };
  },
  emptied: (_, loses) => ({
    zod: z.record(z.string(), z.number().min(0)).catch({}),
    valibot: v.fallback(v.record(v.string(), v.pipe(v.number(), v.minValue(0))), {}),
    stored: {},
    change: () => ({ lost: loses ? -1 : 1 }),
    isOfInput: true,
  }),
  appended: (_, loses) => ({
    zod: z.object({ lost: z.array(z.enum(["a", "b"])).catch([]) }),
    valibot: v.object({ lost: v.fallback(v.array(v.picklist(["a", "b"])), []) }),
    stored: { lost: ["a", loses ? "secret" : "b"] },
    change: (old: { lost: string[] }) => ({ lost: [...old.lost, "b"] }),
  }),
  caught(random, loses) {
    const roles = ["viewer", "editor"] as const;
    const harmful: ((old: Fields[]) => Fields[])[] = [
      (old) => [...old, { id: 3, lost: "editor" }],
      (old) => old.slice(0, 1),
      (old) => old.toReversed(),
      (old) => old.map((each) => ({ ...each, seen: true })),
    ];
    const harmless: typeof harmful = [
      (old) => structuredClone(old),
      (old) => old.slice(1),
      (old) => old.with(0, { id: 1, lost: "editor" }),
    ];
    const isNewer = loses || random.below(2) === 0;
    return {
      zod: z.array(z.looseObject({ lost: z.enum(roles).catch("viewer") })),
      valibot: v.array(v.looseObject({ lost: v.fallback(v.picklist(roles), "viewer") })),
      stored: [
        { id: 1, lost: isNewer ? "secret" : "editor" },
        { id: 2, lost: "viewer" },
      ],
      change: random.pick(isNewer && !loses ? harmless : harmful),
    };
  },
  moved(random, loses) {
    type Cards = { main: Fields; spare: Fields; cart: Fields[] };
    const harmful: ((old: Cards) => Fields)[] = [
      (old) => ({ ...old, main: old.spare, spare: old.main }),
      (old) => ({ ...old, cart: [], ordered: old.cart }),
      (old) => ({ ...old, cart: [], ordered: old.cart.map((each) => ({ ...each, n: 9 })) }),
      ({ main, ...rest }) => ({ ...rest, other: main }),
      ({ spare, cart }) => ({ main: spare, cart }),
    ];
    const harmless: typeof harmful = [
      ({ main }) => ({ main, cart: [] }),
      ({ main, cart }) => ({ main, cart, other: { name: "new", n: 2 } }),
      (old) => ({ ...old, main: { ...old.main, n: 2 }, spare: { ...old.spare, n: 1 } }),
    ];
    const hides = loses || random.below(2) === 0;
    const zod = (hides ? z.object : z.looseObject)({ name: z.string(), n: z.number() });
    const entries = { name: v.string(), n: v.number() };
    const valibot = hides ? v.object(entries) : v.looseObject(entries);
    const card = (n: number) => ({ name: `card ${n}`, n, lost: `secret ${n}` });
    const change = random.pick(hides && !loses ? harmless : harmful);
    const copies = random.below(2) === 0;
    return {
      zod: z.record(z.string(), z.union([z.array(zod), zod])),
      valibot: v.record(v.string(), v.union([v.array(valibot), valibot])),
      stored: { main: card(1), spare: card(2), cart: [card(3)] },
      lostFields: change === harmful[0] ? 2 : 1,
      change: (old: Cards) => change(copies ? structuredClone(old) : old),
    };
  },
};

/** Puts `risk` into an object, beside a healthy part. A put of that part needs normalizing, and the update leaves it as it is. */
function nested(risk: Risk, random: SeededRandom): Risk {
  let healthy = sample(random, 2);
  while (JSON.stringify([healthy.input]).includes("newer")) healthy = sample(random, 2);
  return {
    ...risk,
    zod: z.object({ healthy: healthy.zod, risk: risk.zod }).brand("nested"),
    valibot: v.pipe(v.object({ healthy: healthy.valibot, risk: risk.valibot }), v.brand("nested")),
    stored: { healthy: healthy.input, risk: risk.stored },
    change: (old: Fields) => ({ ...old, risk: risk.change(old["risk"] as never) }),
  };
}

for (const library of ["zod", "valibot"] as const) {
  for (const [name, draw] of Object.entries(risks)) {
    test(`${library}, ${name}: each loss has one warning, and no healthy write has one`, () =>
      withStore(async (_, __, address) => {
        for (let seed = 1; seed <= 40; seed++) {
          const [random, loses] = [new SeededRandom(seed), seed % 2 === 0];
          let risk = draw(random, loses);
          for (let depth = random.below(3); depth > 0; depth--) risk = nested(risk, random);
          const warnings: string[] = [];
          const kv = connect(address, { edition: 2027, warn: (text) => warnings.push(text) });
          const store = kv.typed(json(risk[library]));
          const puts = risk.isOfInput === true && random.below(2) === 0;
          for (const key of ["a", "b"]) {
            await kv.put(key, JSON.stringify(risk.stored));
            if (puts) await store.put(key, risk.change(risk.stored as never));
            else await store.update(key, (old) => risk.change(old as never));
          }
          kv.close();
          const named = warnings.map(
            (text) => /lost`, because .*; /.test(text) && !text.includes("secret"),
          );
          const expected = Array.from({ length: loses ? (risk.lostFields ?? 1) : 0 }, () => true);
          assert.equal(named, expected, `seed ${seed}: ${warnings.join("\n")}`);
        }
      }));
  }
}

test.run();
