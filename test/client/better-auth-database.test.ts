/** The database of Better Auth, in the cases that Better Auth's own suites leave out. */

import { betterAuth, type BetterAuthOptions, type DBAdapter, type Where } from "better-auth";
import { organization } from "better-auth/plugins/organization";
import { isUniqueViolation } from "@better-auth/core/db/internal";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { database, type DatabaseOptions } from "../../client/adapters/better-auth.ts";
import { tablesOf } from "../../client/adapters/better-auth/tables.ts";
import { json, type Client } from "../../client/client.ts";
import { jsonOf } from "../../client/requests/reply.ts";
import { simulate } from "../../lab/simulate.ts";
import { kvErrorOf } from "./errors.ts";
import { allOf } from "./store.ts";

const text = { type: "string", required: false } as const;
const refersTo = (model: string, onDelete?: "set null" | "restrict") =>
  ({ ...text, references: { model, field: "id", ...(onDelete && { onDelete }) } }) as const;

const options = {
  user: { additionalFields: { resetToken: text, handle: { ...text, unique: true } } },
  plugins: [
    {
      id: "notes",
      schema: {
        note: {
          fields: {
            userId: refersTo("user"),
            parentId: refersTo("note"),
            editorId: refersTo("user", "set null"),
            payerId: refersTo("user", "restrict"),
            title: { type: "string", fieldName: "heading" },
            slug: { type: "string" },
            views: { type: "number", required: false },
          },
          indexes: [{ fields: ["title", "slug"], unique: true }, { fields: ["title"] }],
        },
      },
    },
  ],
} satisfies BetterAuthOptions;

type Story = (db: DBAdapter, kv: Client) => Promise<void>;

function story(name: string, run: Story, given: DatabaseOptions = {}): void {
  test(name, () =>
    simulate({ nodes: 1, seeds: 1 }, ({ kv }) => {
      const open: NonNullable<BetterAuthOptions["database"]> = database(kv, given);
      return run(open(options), kv);
    }),
  );
}

const add = (db: DBAdapter, model: string, data: object) =>
  db.create({ model, data, forceAllowId: true });
const addUser = (db: DBAdapter, id: string, more = {}) =>
  add(db, "user", { id, name: id, email: `${id}@example.org`, ...more });
const is = (field: string, value: unknown, more = {}) => ({ field, value, ...more }) as Where;
const idsOf = async (db: DBAdapter, model: string, where: Where[] = [], more = {}) =>
  (await db.findMany<{ id: string }>({ model, where, ...more })).map(({ id }) => id);

story(
  "the first call creates the indexes of the whole schema, and none of an id",
  async (db, kv) => {
    await db.count({ model: "user" });
    const { indexes } = jsonOf(await kv.request({ method: "GET", path: "/v1/indexes" })) as {
      indexes: { prefix: string; fields: string[]; unique?: boolean }[];
    };
    const shown = indexes.map(
      (each) => `${each.prefix}${each.fields.join()}${each.unique ? "!" : ""}`,
    );
    assert.equal(shown.toSorted(), [
      ...["auth/account/accountId", "auth/account/userId", "auth/note/editorId"],
      ...["auth/note/heading,slug!", "auth/note/parentId", "auth/note/payerId", "auth/note/userId"],
      ...["auth/session/token!", "auth/session/userId", "auth/user/email!", "auth/user/handle!"],
      ...["auth/verification/expiresAt", "auth/verification/identifier"],
    ]);
  },
);

test("at the limit of indexes, the unique ones stay, and a schema that cannot be kept is rejected", () => {
  const names = [..."abcdefghij"];
  const fields = Object.fromEntries(names.map((name) => [name, { type: "string", index: true }]));
  const indexesWith = (...indexes: { fields: string[]; unique: boolean }[]) =>
    tablesOf({ t: { modelName: "t", fields, indexes } }).get("t")?.indexes;
  const kept = indexesWith({ fields: ["j"], unique: true }, { fields: ["id", "a"], unique: true });
  assert.is(kept?.map((each) => each.fields.join()).join(""), "jabcdefg");
  assert.throws(() => indexesWith({ fields: names, unique: true }), /more than 4 fields/);
  assert.throws(() => indexesWith({ fields: ["a.b"], unique: true }), /cannot name the field/);
});

for (const transaction of [false, true]) {
  story(
    `of racing rows with one email or id, one wins (transaction: ${transaction})`,
    async (db) => {
      for (const shared of [{ email: "same@example.org" }, { id: "same" }]) {
        const name = Object.keys(shared).join();
        const ends = await Promise.allSettled(
          [1, 2, 3].map((n) =>
            db.transaction((tx) => addUser(tx as DBAdapter, `${name}${n}`, shared)),
          ),
        );
        const lost = ends.flatMap((end) => (end.status === "rejected" ? [end.reason] : []));
        assert.equal(lost.map(isUniqueViolation), [true, true]);
      }
      assert.is(await db.count({ model: "user" }), 2);
    },
    { transaction },
  );
}

story("a transaction that fails halfway leaves nothing", async (db) => {
  const failed = db.transaction(async (tx) => {
    await addUser(tx as DBAdapter, "a");
    throw new Error("no account");
  });
  assert.is(await failed.catch((error: Error) => error.message), "no account");
  assert.is(await db.count({ model: "user" }), 0);
});

story(
  "work beyond the limits of a transaction runs row by row, unless it must be atomic",
  async (db, kv) => {
    await addUser(db, "a");
    const session = { userId: "a", expiresAt: new Date() };
    await Promise.all(
      Array.from({ length: 130 }, (_, n) => add(db, "session", { ...session, token: `${n}` })),
    );
    const deleteIn = (each: DBAdapter) =>
      each.transaction((tx) => tx.delete({ model: "user", where: [is("id", "a")] }));
    const atomic: DBAdapter = database(kv, { transaction: true })(options);
    assert.is((await kvErrorOf(deleteIn(atomic))).code, "too_large");
    await deleteIn(db);
    assert.equal(await allOf(kv.keys({ prefix: "auth/" })), []);
  },
);

story("a hook may count more rows than a transaction covers", async (db, kv) => {
  const users = kv.typed(json(), "auth/user/");
  await Promise.all(Array.from({ length: 1_001 }, (_, id) => users.put(`${id}`, { id })));
  const counts = await db.transaction(async (tx) => {
    const before = [await tx.count({ model: "user" }), await users.count()];
    await addUser(tx as DBAdapter, "a");
    return before;
  });
  assert.equal(counts, [1_001, 1_001]);
});

test("with shards, the first call needs a prefix with a shard key, or no transactions", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 2 } }, async ({ kv }) => {
    const signUp = (given: DatabaseOptions) =>
      database(
        kv,
        given,
      )<DBAdapter>({}).transaction(async (tx) => {
        await addUser(tx as DBAdapter, "a");
        await add(tx as DBAdapter, "account", { userId: "a", accountId: "a", providerId: "p" });
      });
    assert.match((await kvErrorOf(signUp({}))).message, '`prefix: "{auth}/"`');
    assert.equal(await allOf(kv.keys()), []);
    await signUp({ prefix: "{auth}/" });
    await signUp({ transaction: false });
  }));

story("numeric ids are rejected by name, and kv makes an id that is left to it", async (_, kv) => {
  const withIds = (generateId: unknown): DBAdapter =>
    database(kv)({ advanced: { database: { generateId } } });
  assert.throws(() => withIds("serial"), /kv has no numeric ids; remove `advanced.database.gen/);
  const user = { model: "user", data: { name: "a", email: "a@example.org" } };
  assert.is((await kvErrorOf(withIds(() => 7).create(user))).field, "generateId");
  assert.match(
    String((await withIds(false).create<Record<string, string>>(user))["id"]),
    /^\w{8}-/,
  );
});

story("no value from a request becomes an operator", async (db) => {
  await addUser(db, "a", { resetToken: "secret" });
  for (const value of [{ not: null }, { startsWith: "" }, {}, ["secret"], [{ gt: "" }]]) {
    for (const operator of ["eq", "ne", "gte", "contains", "in", "not_in"]) {
      const isList = operator.endsWith("in");
      const where = [is("resetToken", isList ? [value] : value, { operator })];
      assert.is((await kvErrorOf(db.findOne({ model: "user", where }))).code, "bad_request");
      assert.is((await kvErrorOf(db.deleteMany({ model: "user", where }))).code, "bad_request");
    }
  }
  assert.equal(await idsOf(db, "user", [is("resetToken", "secret")]), ["a"]);
});

story("a missing or null token finds no row", async (db) => {
  await addUser(db, "a");
  const unset = ["resetToken", "handle", "id"].flatMap((field) => [
    [is(field, undefined)],
    [is(field, null)],
    [is(field, null, { connector: "OR" })],
    [is(field, [null, undefined], { operator: "in" })],
    [is(field, undefined, { operator: "ne" })],
    [is(field, [undefined], { operator: "not_in" })],
  ]);
  for (const where of [
    ...unset,
    [is("id", "a"), is("resetToken", null)],
    [is("image", undefined)],
  ]) {
    const target = { model: "user", where };
    const results = [
      await db.findOne(target),
      await db.update({ ...target, update: { name: "b" } }),
      await db.consumeOne(target),
      await db.deleteMany(target),
    ];
    assert.equal(results, [null, null, null, 0], JSON.stringify(where));
  }
  assert.is(await db.consumeOne({ model: "user", where: [] }), null);
  assert.equal(await idsOf(db, "user", [is("image", null)]), ["a"]);
  assert.equal(await idsOf(db, "user", [is("id", "a"), is("handle", null)]), ["a"]);
});

story("one racer consumes a row, and no increment passes its guard", async (db) => {
  await add(db, "note", { id: "n", title: "t", slug: "s", views: 0 });
  const race = async (act: () => Promise<unknown>) =>
    (await Promise.all(Array.from({ length: 6 }, act))).filter(Boolean).length;
  const target = { model: "note", where: [is("slug", "s")] };
  const where = [...target.where, is("views", 4, { operator: "lt" })];
  assert.is(await race(() => db.incrementOne({ ...target, where, increment: { views: 1 } })), 4);
  assert.is(await race(() => db.consumeOne(target)), 1);
});

story("a deletion follows the references to the row, also in a cycle", async (db) => {
  for (const id of ["a", "b"]) await addUser(db, id);
  await add(db, "note", { id: "1", userId: "a", parentId: "2" });
  await add(db, "note", { id: "2", userId: "b", parentId: "1" });
  await add(db, "note", { id: "3", userId: "b", editorId: "a" });
  await add(db, "note", { id: "4", userId: "b", payerId: "a" });
  const deleteUser = () => db.delete({ model: "user", where: [is("id", "a")] });
  assert.is((await kvErrorOf(deleteUser())).code, "conflict");
  assert.is(await db.count({ model: "note" }), 4);
  assert.is(await db.deleteMany({ model: "note", where: [is("payerId", "a")] }), 1);
  await deleteUser();
  assert.equal([await idsOf(db, "user"), await idsOf(db, "note")], [["b"], ["3"]]);
  assert.equal(await idsOf(db, "note", [is("editorId", null)]), ["3"]);
});

story(
  "lists and offsets may exceed a page, and a wrong bound or a new id is rejected",
  async (db, kv) => {
    const ids = Array.from({ length: 1_010 }, (_, at) => String(1_000 + at));
    const notes = kv.typed(json(), "auth/note/");
    await Promise.all(ids.map((id) => notes.put(id, { id })));
    const among = (operator: string) => [is("id", ids.slice(1), { operator })];
    const paging = { offset: 998, limit: 4 };
    assert.equal(await idsOf(db, "note", among("in"), paging), ids.slice(999, 1_003));
    assert.equal(await idsOf(db, "note", among("not_in")), ["1000"]);
    assert.equal(await idsOf(db, "note", [], { limit: 0 }), []);
    for (const bound of [{ limit: -1 }, { offset: 0.5 }, { limit: Number.NaN }])
      assert.is((await kvErrorOf(idsOf(db, "note", [], bound))).field, Object.keys(bound).join());
    const renamed = db.update({ model: "note", where: [is("id", "1000")], update: { id: "1" } });
    assert.is((await kvErrorOf(renamed)).field, "id");
  },
);

for (const transaction of [false, true]) {
  const name = `a deleted user leaves no login and no membership (transaction: ${transaction})`;
  story(name, async (_, kv) => {
    const auth = betterAuth({
      baseURL: "http://localhost:3000",
      database: database(kv, { transaction }),
      logger: { disabled: true },
      emailAndPassword: {
        enabled: true,
        password: { hash: async (it) => it, verify: async (it) => it.hash === it.password },
      },
      user: { deleteUser: { enabled: true } },
      plugins: [organization({ teams: { enabled: true } })],
    });
    const password = "a long password";
    async function signUp(email: string) {
      const body = { name: email, email, password };
      const { headers } = await auth.api.signUpEmail({ body, returnHeaders: true });
      return { headers: new Headers({ cookie: headers.get("set-cookie") ?? "" }) };
    }
    const [ada, bob] = [await signUp("ada@example.org"), await signUp("bob@example.org")];
    const created = await auth.api.createOrganization({ ...ada, body: { name: "a", slug: "a" } });
    const ofOrganization = { organizationId: created.id };
    const body = { ...ofOrganization, email: "bob@example.org", role: "member" } as const;
    const { id: invitationId } = await auth.api.createInvitation({ ...ada, body });
    await auth.api.acceptInvitation({ ...bob, body: { invitationId } });
    const members = async () =>
      (await auth.api.listMembers({ ...ada, query: ofOrganization })).total;
    assert.is(await members(), 2);
    await auth.api.deleteUser({ ...bob, body: { password } });
    assert.equal([await members(), await auth.api.getSession(bob)], [1, null]);
    await auth.api.deleteOrganization({ ...ada, body: ofOrganization });
    await auth.api.deleteUser({ ...ada, body: { password } });
    assert.equal(await allOf(kv.keys({ prefix: "auth/" })), []);
  });
}

test.run();
