/**
 * Random queries through the typed client, compared with SQLite. Old code has written some values without the fields that have
 * defaults, and SQLite fills in the defaults of its columns. Old code has also written other spellings, and SQLite has them as they
 * are read.
 */

import { DatabaseSync, type SQLInputValue } from "node:sqlite";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, op, skip, type Client, type TypedStore } from "../../../../../client/client.ts";
import { compareScalars } from "../../../../../client/wire/query.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { Random } from "../../../../raft/random.ts";

const Task = z.object({
  org: z.string().toLowerCase(),
  status: z.enum(["todo", "doing", "done"]).default("todo"),
  assignee: z.string().nullish(),
  team: z.string().trim().toLowerCase().default("red"),
  points: z.number().nullable().default(3),
  title: z.string(),
  archived: z.boolean().default(false),
  due: z.coerce.date().optional(),
  labels: z.array(z.string()).default([]),
  owner: z.object({ id: z.string() }).nullish(),
  view: z.object({ theme: z.string().default("light") }).prefault({}),
});
type Tasks = TypedStore<z.output<typeof Task>>;

const table = `CREATE TABLE task (KEY TEXT PRIMARY KEY, org TEXT, status TEXT DEFAULT 'todo', assignee TEXT, team TEXT DEFAULT 'red', points REAL DEFAULT 3,
  title TEXT, archived INTEGER DEFAULT 0, due TEXT, labels TEXT DEFAULT '[]', owner TEXT, "view.theme" TEXT DEFAULT 'light')`;

type Value = string | number | boolean | Date;

const labels = ["bug", "ui", "db"];
const values = {
  org: ["a", "b"],
  status: ["todo", "doing", "done"],
  assignee: ["ada", "Ada", "bob", "eve", ""],
  team: ["blue", "red", "reds", "teal"],
  points: [-1, 0, 0.5, 3, 8, 10],
  title: ["Fix login", "fix Logout", "add %", "Zebra", "apple", "a_b", "日本", "😀", "\uFFFD"],
  archived: [false, true],
  due: [1, 2, 10, 11].map((day) => new Date(Date.UTC(2027, 0, day))),
  "view.theme": ["dark", "light", "warm"],
} satisfies Record<string, Value[]>;
type Field = keyof typeof values;
const fields = Object.keys(values) as Field[];

const indexes = [
  ["org", "status", "points"],
  ["archived", "due"],
  ["assignee"],
  ["points", "view.theme"],
  ["status", "archived", "title"],
  ["view.theme"],
  ["owner"],
  ["org", "labels[]"],
] as const;

/** At most 8 indexes cover a key, so this one replaces the last for a part of the rounds. */
const indexOfSpellings = ["team", "points"] as const;

const chance = (random: Random, oneIn: number): boolean => random.below(oneIn) === 0;
const valueOf = (random: Random, field: Field): Value => random.pick<Value>(values[field]);
const some = <T>(random: Random, max: number, draw: () => T): T[] =>
  Array.from({ length: random.below(max + 1) }, draw);

const sqlValueOf = (value: unknown): SQLInputValue =>
  typeof value === "boolean"
    ? Number(value)
    : value instanceof Date
      ? value.toISOString()
      : typeof value === "object" && value !== null
        ? JSON.stringify(value)
        : (value as SQLInputValue);

const literal = (value: Value): string => {
  const plain = sqlValueOf(value);
  return typeof plain === "string" ? `'${plain}'` : JSON.stringify(plain);
};

/** Writes past the schema, as older code does. */
async function putTask({ kv, model, random }: Scene, key: string): Promise<void> {
  const row: Record<string, unknown> = {};
  for (const field of fields) {
    if (field !== "org" && field !== "title" && chance(random, 3)) continue;
    const isNull = (field === "points" || field === "assignee") && chance(random, 6);
    row[field] = isNull ? null : valueOf(random, field);
  }
  if (!chance(random, 3)) row["labels"] = some(random, 3, () => random.pick(labels));
  if (!chance(random, 3)) row["owner"] = chance(random, 2) ? null : { id: "ada" };
  const columns = Object.keys(row).map((name) => `, "${name}"`);
  model
    .prepare(`REPLACE INTO task (KEY${columns.join("")}) VALUES (?${", ?".repeat(columns.length)})`)
    .run(key, ...Object.values(row).map(sqlValueOf));
  const { "view.theme": theme, ...task } = row;
  const { team } = task;
  if (typeof team === "string" && chance(random, 3))
    task["team"] = random.pick([team.toUpperCase(), ` ${team}`, `${team.replace("e", "E")}\n`]);
  const view = theme === undefined && chance(random, 2) ? undefined : { theme };
  await kv.put(`task/${key}`, JSON.stringify({ ...task, view }));
}

/** The SQL is never null. */
function drawTest(random: Random, field: Field): [operator: unknown, sql: string] {
  const column = `"${field}"`;
  const [one, other] = [valueOf(random, field), valueOf(random, field)];
  const list = some(random, 3, () => valueOf(random, field));
  const text = String(one).slice(0, String(one).startsWith("😀") ? 2 : 1 + random.below(2));
  const tests: [unknown, string][] = [
    [op.equals(one), `${column} = ${literal(one)}`],
    [op.equals(one), `${column} = ${literal(one)}`],
    [op.not(one), `${column} IS NOT ${literal(one)}`],
    [op.in(list), `${column} IN (${list.map(literal).join()})`],
    [op.notIn(list), `NOT coalesce(${column} IN (${list.map(literal).join()}), 0)`],
    [op.isNull(), `${column} IS NULL`],
    [op.isNotNull(), `${column} IS NOT NULL`],
    [op.lte(one), `${column} <= ${literal(one)}`],
    [op.gt(one).not(other), `${column} > ${literal(one)} AND ${column} != ${literal(other)}`],
    [op.gte(one).lt(other), `${column} >= ${literal(one)} AND ${column} < ${literal(other)}`],
    [op.not(op.gte(one)), `NOT coalesce(${column} >= ${literal(one)}, 0)`],
  ];
  if (typeof one === "string" && text !== "")
    tests.push(
      [op.startsWith(text), `instr(${column}, '${text}') = 1`],
      [op.endsWith(one.slice(-2)), `${column} GLOB '*${one.slice(-2)}'`],
      [op.contains(text, { mode: "insensitive" }), `instr(lower(${column}), lower('${text}')) > 0`],
      [op.equals(one, { mode: "insensitive" }), `lower(${column}) = lower('${one}')`],
    );
  const [operator, sql] = random.pick(tests);
  return [operator, `coalesce(${sql}, 0)`];
}

function drawFilter(random: Random, depth = 0): [where: object, sql: string] {
  const parts = new Map<string, [unknown, string]>();
  for (let left = random.below(3) + Math.sign(depth); left > 0; left--) {
    const [kind, field] = [random.below(depth < 2 ? 12 : 9), random.pick(fields)];
    const [value, label] = [valueOf(random, field), random.pick(labels)];
    if (kind < 3 && depth === 0) {
      const given = field === "org" && chance(random, 2) ? String(value).toUpperCase() : value;
      parts.set(
        field,
        chance(random, 8) ? [skip, "1"] : [given, `"${field}" IS ${literal(value)}`],
      );
    } else if (kind === 3) {
      const name = random.pick(["owner", "owner", "labels"]);
      parts.set(
        name,
        chance(random, 2)
          ? [op.isNull(), `${name} IS NULL`]
          : [op.isNotNull(), `${name} IS NOT NULL`],
      );
    } else if (kind < 7) parts.set(field, drawTest(random, field));
    else if (kind === 7) parts.set("labels", [op.has(label), `instr(labels, '"${label}"') > 0`]);
    else if (kind === 8) parts.set("KEY", [op.gte("2").lt("6"), "KEY >= '2' AND KEY < '6'"]);
    else {
      const name = random.pick(["AND", "OR", "NOT"]);
      const inner = [0, ...some(random, 1, () => 0)].map(() => drawFilter(random, depth + 1));
      const sql = inner.map(([, each]) => `(${each})`).join(name === "AND" ? " AND " : " OR ");
      parts.set(name, [inner.map(([where]) => where), `${name === "NOT" ? "NOT " : ""}(${sql})`]);
    }
  }
  const where = Object.fromEntries([...parts].map(([name, [test]]) => [name, test]));
  return [where, ["1", ...[...parts.values()].map(([, sql]) => `(${sql})`)].join(" AND ")];
}

function drawOrder(random: Random): [orderBy: object[], sql: string] {
  const orders = [...new Set(some(random, 2, () => random.pick(fields)))].map((field) => ({
    field,
    sort: random.pick(["asc", "desc"]),
    nulls: chance(random, 3) ? random.pick(["first", "last"]) : undefined,
    mode: field === "title" && chance(random, 3) ? "insensitive" : undefined,
  }));
  const columns = orders.map(
    ({ field, sort, nulls, mode }) =>
      `${mode ? `lower(${field})` : `"${field}"`} ${sort}${nulls ? ` NULLS ${nulls}` : ""}`,
  );
  return [
    orders.map(({ field, ...sorting }) => ({ [field]: sorting })),
    [...columns, `KEY ${orders.at(-1)?.sort ?? "asc"}`].join(),
  ];
}

interface Scene {
  readonly kv: Client;
  readonly tasks: Tasks;
  readonly model: DatabaseSync;
  readonly random: Random;
  readonly shards: number;
}

const keysOf = (items: readonly { key: string }[]): string[] => items.map(({ key }) => key);

const selectedKeys = ({ model }: Scene, sql: string): string[] =>
  model
    .prepare(`SELECT KEY FROM task WHERE ${sql}`)
    .all()
    .map((row) => String(row["KEY"]));

/** Returns whether an index has served the query. */
async function comparePages(scene: Scene): Promise<boolean> {
  const { tasks, random } = scene;
  const [[where, filter], [orderBy, order]] = [drawFilter(random), drawOrder(random)];
  const [query, sql] = [{ where, orderBy } as object, `${filter} ORDER BY ${order}`];
  const [expected, limit] = [selectedKeys(scene, sql), 1 + random.below(25)];
  const first = await tasks.findMany({ ...query, limit });
  assert.equal(keysOf(first.items), expected.slice(0, limit), sql);
  assert.is(first.cursor !== undefined, expected.length > limit, sql);
  if (first.cursor !== undefined) {
    const rest = await tasks.findMany({ ...query, cursor: first.cursor });
    assert.equal([keysOf(rest.items), rest.cursor], [expected.slice(limit), undefined], sql);
  }
  const at = random.below(first.items.length + 1);
  const next = await tasks.findFirst({ ...query, cursor: first.items[at - 1]?.cursor });
  assert.is(next?.key, expected[at], sql);
  return first.index !== null;
}

async function compareTotals(scene: Scene): Promise<void> {
  const { tasks, random, model } = scene;
  const [[where, filter], by] = [drawFilter(random), random.pick(fields)];
  assert.is(await tasks.count({ where }), selectedKeys(scene, filter).length, filter);
  const sql = `SELECT "${by}", count(*), total(points) FROM task WHERE ${filter} GROUP BY 1 ORDER BY 1`;
  const totals = await tasks.totals({ where, by, sum: "points" });
  assert.equal(
    totals.map(({ value, count, sum }) => [sqlValueOf(value), count, sum]),
    model
      .prepare(sql)
      .all()
      .map((row) => Object.values(row)),
    sql,
  );
}

/** The reads of an index itself. */
async function compareIndex(scene: Scene): Promise<void> {
  const { kv, tasks, random, shards } = scene;
  const names = random.pick(indexes.slice(0, -2)) as readonly Field[];
  const draw = (field: Field) =>
    JSON.parse(JSON.stringify(valueOf(random, field))) as Exclude<Value, Date>;
  const equals = names.slice(0, random.below(names.length + 1)).map(draw);
  const tests = equals.map((value, at) => `"${names[at]}" = ${literal(value)}`);
  if (names[0] === "org" && equals.length > 0 && chance(random, 2))
    equals[0] = String(equals[0]).toUpperCase();
  const [next, bounds] = [names[equals.length], {} as Record<string, Value>];
  const ends = next === undefined ? [] : [draw(next), draw(next)].sort(compareScalars);
  for (const [at, bound] of ends.entries()) {
    if (!chance(random, 3)) continue;
    bounds[at === 0 ? "start" : "end"] = bound;
    tests.push(`"${next}" ${at === 0 ? ">=" : "<"} ${literal(bound)}`);
  }
  const [reverse, limit] = [chance(random, 2), 1 + random.below(12)];
  const order = [...names, "KEY"].map((name) => `"${name}" ${reverse ? "DESC" : "ASC"}`);
  const sql = `${["1", ...tests].join(" AND ")} ORDER BY ${order.join()}`;
  const expected = selectedKeys(scene, sql);
  const [index, selection] = [tasks.index(names as ["org"]), { equals, ...bounds } as object];
  const page = index.keys({ ...selection, reverse, limit });
  const keys = await page.toArray();
  const { cursor } = page;
  if (cursor) keys.push(...keysOf(await index.list({ ...selection, reverse, cursor }).toArray()));
  assert.equal(keys, expected, sql);
  assert.is(await index.count(selection), expected.length, sql);
  assert.is((await index.first({ ...selection, reverse }))?.key, expected[0], sql);
  if (shards > 1) return;
  const listed = await kv.transact((tx) => tx.list(index, { ...selection, reverse, limit }));
  assert.equal(keysOf(listed), expected.slice(0, limit), `in a transaction: ${sql}`);
}

interface Comparison {
  readonly seed: number;
  readonly shards: number;
  /** Each compares pages, cursors, a count and totals. Half of them run before the indexes exist. */
  readonly rounds: number;
  readonly keys: number;
}

export function compareWithSqlite({ seed, shards, rounds, keys }: Comparison): Promise<void> {
  return simulate(
    { nodes: 1, seeds: 1, ...(shards > 1 && { keyspace: { shards } }) },
    async ({ kv }) => {
      using model = new DatabaseSync(":memory:");
      model.exec(table);
      const [random, tasks] = [new Random(seed), kv.typed(Task, "task/")];
      const scene = { kv, tasks, model, random, shards };
      await Promise.all(Array.from({ length: keys }, (_, at) => putTask(scene, `${at}`)));
      let indexed = 0;
      for (let round = 0; round < rounds; round++) {
        if (round === rounds / 2)
          await Promise.all(indexes.map((it) => tasks.index(it as unknown as ["org"]).create()));
        if (round === Math.floor(rounds * 0.75)) {
          await tasks.index(["org", "labels[]"]).drop();
          // With the schema, `create` would reject the older spellings.
          await kv.typed(json<z.output<typeof Task>>(), "task/").index(indexOfSpellings).create();
        }
        await putTask(scene, `${random.below(keys + 20)}`);
        indexed += Number(await comparePages(scene));
        await compareTotals(scene);
        if (round >= rounds / 2) await compareIndex(scene);
      }
      assert.ok(indexed > 0, "an index has served a query");
    },
  );
}
