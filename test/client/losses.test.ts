/** A write that loses data keeps its result and gets a warning. `random-schemas.test.ts` draws the losses of schemas. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, text, type Client } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

/** Asserts that the warnings since its last call match the patterns. */
type Warned = (...patterns: RegExp[]) => void;

const both = [undefined, 2027];

function story(
  name: string,
  editions: typeof both,
  run: (kv: Client, warned: Warned) => Promise<void>,
): void {
  for (const edition of editions) {
    test(`${name} (edition ${edition})`, async () => {
      const warnings: string[] = [];
      const warned: Warned = (...patterns) => {
        assert.is(warnings.length, patterns.length, warnings.join("\n"));
        for (const pattern of patterns) assert.match(warnings.shift() ?? "", pattern);
      };
      await withStore((kv) => run(kv, warned), { edition, warn: (each) => warnings.push(each) });
      warned();
    });
  }
}

const n = z.number();

story("an object that JSON empties gets one warning for each store", both, async (kv, warned) => {
  const parts = [
    new Error("x"),
    new Blob(["x"]),
    new ArrayBuffer(1),
    new Uint8Array(1),
    Promise.resolve(),
    /x/,
    new Response(),
  ];
  for (const [at, part] of parts.entries()) {
    const codec = at % 2 === 0 ? json<unknown>() : json<unknown>(z.object({ a: z.unknown() }));
    const value = { a: [part, part] };
    await kv.typed(codec, `${at}/`).put("k", value);
    await kv.typed(codec, `${at}/`).update("k", () => value);
    warned(new RegExp(`store "${at}/" loses \`a.0\`, because JSON cannot store .*; `));
    assert.is((await kv.get(`${at}/k`))?.text(), JSON.stringify(value));
  }
});

story("fields of one name get a warning each, and a record only ten", both, async (kv, warned) => {
  const store = kv.typed(json<unknown>());
  for (const name of ["billing", "shipping", "billing"])
    await store.put("k", { [name]: { zip: /x/ } });
  warned(/`billing.zip`/, /`shipping.zip`/);
  const entries = Array.from({ length: 200 }, (_, at) => [`user${at}`, { photo: /x/ }]);
  await store.put("k", { ...Object.fromEntries(entries), last: /x/ });
  warned(...Array.from({ length: 9 }, () => /photo/), /`user9.photo`.*not shown$/, /`last`/);
});

story("a Map and NaN get a warning", [undefined], async (kv, warned) => {
  await kv.typed(json()).put("k", { a: new Map([[1, 2]]), b: NaN });
  warned(/`a`.*a Map/, /`b`.*NaN/);
});

story("classes, stripped parts and conditions get no warning", both, async (kv) => {
  class Point {
    x = 1;
  }
  await kv
    .typed(json())
    .put("k", [new Point(), new Date(), new URL("http://a"), Object.create(null)]);
  await kv.typed(json<unknown>(z.object({ n }))).put("k", { n: 1, error: new Error("x") });
  kv.typed(json<unknown>(n.catch(0)))
    .txn()
    .when({ key: "k", value: /x/ });
});

story("an optional field that a transform renames gets a warning", [2027], async (kv, warned) => {
  const renamed = z
    .object({ n, nick_name: z.string().optional() })
    .transform(({ nick_name, ...rest }) => ({
      ...rest,
      ...(nick_name && { nickName: nick_name }),
    }));
  const value = { n: 1, nickName: "Al" };
  await kv.typed(json(z.object({ a: z.array(renamed).optional() })), "a/").put("k", { a: [value] });
  await kv.typed(json(renamed), "b/").put("k", value);
  warned(/`a.0.nickName`.*lacks it/, /`nickName`.*lacks it/);
});

story("a schema that normalizes or derives fields gets no warning", [2027], async (kv) => {
  const total = (each: { n: number; less?: number | undefined }) => ({
    ...each,
    total: each.n - (each.less ?? 0),
  });
  const cases: [z.ZodType, unknown][] = [
    [z.string().trim().toLowerCase().catch("en"), " EN"],
    [n.default(0).transform((each) => Math.max(0, Math.round(each))), 1.5],
    [n.transform(Math.floor).catch(0), 0.7],
    [
      z
        .string()
        .transform((each) => each.slice(0, 2))
        .catch("en"),
      "en-US",
    ],
    [z.string().transform((each) => each.replace(/\D/g, "")), "+1 (23)"],
    [
      z
        .array(z.string())
        .transform((all) => all.filter(Boolean))
        .catch([]),
      [""],
    ],
    [
      z
        .array(z.object({ n: n.transform(Math.round) }))
        .transform((all) => all.toSorted((a, b) => a.n - b.n)),
      [{ n: 5.2 }, { n: 1 }],
    ],
    [z.coerce.number().catch(1), "1.0"],
    [z.coerce.boolean(), 1],
    [z.coerce.date().catch(new Date(0)), "1970-01-01"],
    [n.catch(0), null],
    [z.array(n.catch(0)).transform((all) => all.toSorted((a, b) => a - b)), [2, 0]],
    [z.array(n).transform((all) => [...new Set(all)]), [1, 1]],
    [z.record(z.string().toLowerCase(), n), { A: 1 }],
    [z.object({ n }).catch({ n: 0 }), { n: 1, more: 2 }],
  ];
  for (const [at, [a, value]] of cases.entries())
    await kv.typed(json(z.object({ a })), `${at}/`).put("k", { a: value });
  for (const schema of [
    z.object({ n }),
    z.looseObject({ n }),
    z.object({ n, total: n.optional() }),
  ]) {
    const store = kv.typed(
      json<{ n: number }>((schema as z.ZodType<{ n: number }>).transform(total)),
    );
    await store.put("k", { n: 5 });
    await store.update("k", (old) => ({ ...old, n: 0 }));
  }
});

story(
  "renamed objects, converted fields and records get their warnings",
  [2027],
  async (kv, warned) => {
    const cases: [z.ZodType, unknown, RegExp][] = [
      [
        z.object({ b: z.object({ n }).default({ n: 0 }) }).transform(({ b }) => ({ a: b })),
        { a: { n: 1 } },
        /`a.n`.*differs/,
      ],
      [
        z.object({ is_on: z.stringbool().default(false) }).transform((x) => ({ isOn: x.is_on })),
        { isOn: true },
        /`isOn`.*differs/,
      ],
      [
        z.record(
          z.string(),
          z.preprocess((x) => x === "on", z.boolean()),
        ),
        { a: true },
        /`a`.*differs/,
      ],
      [
        z.preprocess((x) => (typeof x === "string" ? x.split(",") : []), z.array(z.string())),
        ["a"],
        /the value.*differs/,
      ],
      [
        z.preprocess(
          (x): unknown => (typeof x === "string" ? JSON.parse(x) : {}),
          z.record(z.string(), n),
        ),
        { x: 1 },
        /`x`/,
      ],
      [
        z.object({ cents: n.default(0) }).transform((x) => ({ eur: x.cents / 100 })),
        { eur: 5.5 },
        /`eur`/,
      ],
      [
        z.object({ off: z.boolean().default(false) }).transform((x) => ({ on: !x.off })),
        { on: false },
        /`on`/,
      ],
      [
        z.object({ zip: n.optional() }).transform(({ zip }) => ({ addr: { zip } })),
        { addr: { zip: 1 } },
        /`addr.zip`/,
      ],
      [
        z
          .object({ n, addr: z.object({ zip: n }).optional() })
          .transform((x) => ({ n: x.n, zip: x.addr?.zip })),
        { n: 1, zip: 1 },
        /`zip`/,
      ],
      [n.transform((x) => Math.min(x, 100)), 500, /differs from the given value; if you intend/],
    ];
    for (const [at, [schema, value, pattern]] of cases.entries()) {
      await kv.typed(json(schema), `${at}/`).put("k", value);
      warned(pattern);
    }
  },
);

story("an update that overwrites a caught value gets a warning", both, async (kv, warned) => {
  const role = z.enum(["a", "b"]);
  await kv.put("k", '["a","new"]');
  const list = kv.typed(json(z.array(role).catch([])));
  await list.update("k", (old = []) => old);
  warned();
  await list.update("k", (old = []) => [...old, "b" as const]);
  warned(/the value.*overwrites.*revision/);
  await kv.put("k", '{"x":{"role":"owner"}}');
  const members = z.record(z.string(), z.object({ role: role.catch("a") }));
  await kv.typed(json<Record<string, unknown>>(members)).update("k", (old) => ({ y: old?.["x"] }));
  warned(/`x.role`.*overwrites/);
});

story("a caught value that follows its element gets no warning", [undefined], async (kv) => {
  await kv.put("k", '[{"n":"many"},{"n":1}]');
  await kv
    .typed(json(z.array(z.object({ n: n.catch(0) }))))
    .update("k", (old = []) => old.toReversed());
  assert.is((await kv.get("k"))?.text(), '[{"n":1},{"n":"many"}]');
});

for (const [edition, expected] of [
  [undefined, [1, 6]],
  [2027, [2, 8]],
] as const) {
  story("a schema gets as many calls as in 1.3.0", [edition], async (kv) => {
    let calls = 0;
    const fields = z.object({ n: n.catch(0), a: z.unknown().optional() });
    const store = kv.typed(
      json(
        (input): object => {
          calls++;
          return fields.parse(input);
        },
        { unknownFields: "keep" },
      ),
    );
    await store.put("k", { n: 1, error: new Error("x") });
    const callsOfPut = calls;
    await kv.put("k", '{"n":"many","more":1}');
    await store.update("k", (old) => ({ ...old, a: 1 }));
    assert.equal([callsOfPut, calls], expected);
  });
}

story("warnings of losses are limited, and leave room for others", both, async (kv, warned) => {
  for (let at = 0; at < 200; at++)
    kv.typed(json(), `${at}/`).txn().do({ op: "put", key: "k", value: /x/ });
  await kv.deleteRange({ start: "a", end: undefined });
  warned(...Array<RegExp>(100).fill(/RegExp/), /`end`/);
});

story(
  "an update keeps large integers without `JSON.rawJSON`, or warns",
  both,
  async (kv, warned) => {
    const rawJson = Object.getOwnPropertyDescriptor(JSON, "rawJSON");
    Reflect.deleteProperty(JSON, "rawJSON");
    try {
      await kv.put("k", '{"n":0,"id":1234567890123456789}');
      await kv
        .typed(json(z.object({ n }), { unknownFields: "keep" }))
        .update("k", () => ({ n: 1 }));
    } finally {
      if (rawJson !== undefined) Object.defineProperty(JSON, "rawJSON", rawJson);
    }
    const entry = await kv.get("k");
    assert.is(entry?.text(), '{"n":1,"id":1234567890123456789}');
    warned();
    await kv.typed(json<object>()).update("k", (old) => ({ ...old, n: 2 }));
    warned(new RegExp(`\`id\`.*as text.*"k", { revision: ${entry?.revision} }`));
  },
);

story("an undefined bound of a deletion gets one warning", both, async (kv, warned) => {
  const docs = kv.typed(text, "doc/");
  for (const selection of [{}, { prefix: "a" }, { start: "a" }]) {
    await docs.deleteRange(selection);
    await docs
      .txn()
      .do({ op: "deleteRange", ...selection })
      .commit();
  }
  await kvErrorOf(kv.deleteRange({ prefix: undefined }));
  warned();
  await docs.put("a", "1");
  assert.is((await docs.deleteRange({ prefix: undefined })).deleted, 1);
  await docs.deleteRange({ prefix: undefined, end: undefined });
  await docs.txn().do({ op: "deleteRange", start: undefined }).commit();
  warned(/`prefix`.*"doc\/".*undo/, /`end`.*"doc\/"/, /`start`.*"doc\/"/);
  await kv.deleteRange({ start: "log/", end: undefined });
  await kv.txn().do({ op: "deleteRange", start: undefined, end: "b" }).commit();
  warned(/`end` in deleteRange is/, /`start` in deleteRange is/);
});

story("a deletion ignores an empty cursor", [undefined], async (kv, warned) => {
  await kv.put("a", "1");
  const page = { prefix: "a", cursor: "" };
  assert.is((await kv.deleteRange(page)).deleted, 1);
  warned(/ignores the option `cursor`/);
});

story("a count says where the options of a page belong", [2027], async (kv) => {
  const page = { start: "a", limit: 5 };
  for (const source of [kv, kv.typed(json<{ a: string }>()).index(["a"])])
    assert.match((await kvErrorOf(source.count(page))).message, /`limit` only to (index\.)?list/);
});

test.run();
