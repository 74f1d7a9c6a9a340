/** Unique indexes and indexes of arrays, as programs use them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { secondaryStorage } from "../../../../../client/adapters/better-auth.ts";
import { json, type Client, type KindObjects, type KvError } from "../../../../../client/client.ts";
import { object } from "../../../../../client/objects/object.ts";
import { simulate, type Lab } from "../../../../../lab/simulate.ts";
import { rejection, relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";
import { allOf } from "../../../../client/store.ts";

interface User {
  email?: string;
  age?: number;
  tags?: string[];
  orders?: { sku: "a" | "b"; at?: Date; parts?: string[] }[];
}

const usersOf = (kv: Client) => kv.typed(json<User>(), "user/");
const byEmailOf = (kv: Client) => usersOf(kv).index(["email"], { unique: true });
const ofEmail = { prefix: "user/", fields: ["email"] };
const tags = (length: number) => Array.from({ length }, (_, at) => `t${at}`);

const member = object(
  "member",
  { email: null as string | null, tags: [] as string[], visits: 0 },
  {
    claim: ({ state }, email: string) => void (state.email = email),
    tag: ({ state }, given: string[]) => void (state.tags = given),
    visit: ({ state }) => ++state.visits,
    claimLater: ({ alarms }, email: string) => alarms.set("later", { delay: 1 }, "claim", email),
  },
);

const story = (name: string, run: (kv: Client, lab: Lab) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1, objects: [member] }, (lab) => run(lab.kv, lab)));

/** The code of each call, or `ok`. */
const endsOf = async (calls: readonly Promise<unknown>[]): Promise<string[]> =>
  (await Promise.allSettled(calls)).map((end) =>
    end.status === "fulfilled" ? "ok" : (end.reason as KvError).code,
  );

/** A client whose calls share requests, and the paths of its requests. */
function sharingClient(lab: Lab, options: { readonly sharedRevisions?: boolean } = {}) {
  const paths: string[] = [];
  const relay: ClientRelay = async ({ path }, send) => {
    paths.push(path);
    // Responses arrive one by one, in the order of their requests.
    await lab.sleep(10 * paths.length);
    return send();
  };
  const { kv } = relayedClient(lab, relay, { ...options, sharesRequests: true });
  return { kv, paths };
}

test("300 racing sign-ups for 30 addresses leave 30 users, and fail no other write", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const { kv, paths } = sharingClient(lab);
    const users = kv.typed(json<{ email: string }>(), "user/");
    await users.index(["email"], { unique: true }).create();
    const signUp = (id: number) => users.put(`${id}`, { email: `${id % 30}@example.org` });
    const calls = Array.from({ length: 300 }, (_, id) => [signUp(id), kv.put(`note/${id}`, "")]);
    const ends = await endsOf(calls.flat());
    assert.is(await users.count(), 30);

    const emails = (await allOf(users.list())).map(({ value }) => value.email);
    assert.is(new Set(emails).size, 30);
    assert.equal(
      ends.filter((end) => end !== "ok"),
      Array(270).fill("duplicate"),
    );
    assert.is(await kv.count({ prefix: "note/" }), 300);
    assert.ok(paths.some((path) => path.startsWith("/v1/batch")));
  }));

const wrongValues = {
  duplicate: { email: "ada" },
  too_large: { tags: tags(65) },
  bad_request: { email: ["ada"] as never },
};

for (const [code, wrong] of Object.entries(wrongValues)) {
  for (const sharedRevisions of [false, true]) {
    story(
      `${code} fails one call of a request, shared revisions: ${sharedRevisions}`,
      async (_, lab) => {
        const { kv, paths } = sharingClient(lab, { sharedRevisions });
        const users = usersOf(kv);
        await Promise.all([byEmailOf(kv).create(), users.index(["tags[]"]).create()]);
        await users.put("ada", { email: "ada" });
        const put = (key: string, value: User) => ({ op: "put", key, value }) as const;
        const writes: Record<string, (key: string, value: User) => Promise<unknown>> = {
          plain: (key, value) => kv.put(`user/${key}`, JSON.stringify(value)),
          typed: (key, value) => users.put(key, value),
          keyed: (key, value) => users.put(key, value, { idempotencyKey: crypto.randomUUID() }),
          txn: (key, value) => users.txn().do(put(key, value)).commit(),
          reading: (key, value) => users.txn().do(put(key, value), { op: "get", key }).commit(),
        };
        for (const [key, write] of Object.entries(writes)) {
          paths.length = 0;
          const apart = [write(`${key}1`, {}), write(`${key}2`, wrong), write(`${key}3`, {})];
          assert.equal(await endsOf(apart), ["ok", code, "ok"], key);
          assert.ok(
            paths.some((path) => path.startsWith("/v1/batch")),
            key,
          );

          const since = (await kv.put("mark", "")).revision;
          const inOrder = [{ age: 1 }, wrong, { age: 2 }, { age: 3 }].map((each) =>
            write(key, each),
          );
          // This call is queued while the failed call may still be in flight.
          const next = Promise.resolve(inOrder[3]).then(() => write(key, { age: 4 }));
          assert.equal(await endsOf([...inOrder, next]), ["ok", code, "ok", "ok", "ok"], key);
          await users.put(key, { age: 5 });
          const ages = [];
          for await (const { value } of usersOf(lab.kv).watch({ key, since })) {
            ages.push(value?.age);
            if (value?.age === 5) break;
          }
          assert.equal(ages, [1, 2, 3, 4, 5], key);
        }
      },
    );
  }
}

story("the error names the index, the values and both keys", async (kv) => {
  await byEmailOf(kv).create();
  await usersOf(kv).put("1", { email: "ada" });
  for (const write of [
    () => usersOf(kv).put("2", { email: "ada" }),
    () => usersOf(kv).update("2", () => ({ email: "ada" })),
    () => secondaryStorage(kv, { prefix: "user/" }).set("2", '{"email":"ada"}'),
  ]) {
    const { code, status, outcome, duplicate } = await rejection(write());
    assert.equal([code, status, outcome], ["duplicate", 409, "not_applied"]);
    assert.equal(duplicate, { ...ofEmail, key: "user/2", values: ["ada"], holder: "user/1" });
  }
});

story("a duplicate after a lost response is not applied", async (kv, lab) => {
  await byEmailOf(kv).create();
  await usersOf(kv).put("1", { email: "ada" });
  let puts = 0;
  const lossy = relayedClient(lab, async ({ method }, send) => {
    const response = await send();
    if (method === "PUT" && ++puts === 1) throw new Error("the connection is lost");
    return response;
  });
  const { code, outcome } = await rejection(usersOf(lossy.kv).put("2", { email: "ada" }));
  assert.equal([code, outcome, puts], ["duplicate", "not_applied", 2]);
});

story(
  "`create` rejects at a key that blocks the build, and continues after its repair",
  async (kv) => {
    const [users, byEmail] = [usersOf(kv), byEmailOf(kv)];
    await users.put("1", { email: "ada" });
    await users.put("2", { email: "ada", tags: tags(65) });
    await users.index(["email"]).create();
    const blocked = { key: "user/2", holder: "user/1" };
    for (let tries = 0; tries < 2; tries++) {
      const { code, duplicate } = await rejection(byEmail.create());
      assert.equal([code, duplicate], ["duplicate", { ...ofEmail, ...blocked }]);
    }
    const status = await byEmail.status();
    assert.equal([status?.state, status?.unique, status?.blocked], ["blocked", true, blocked]);
    assert.is((await users.index(["email"]).status())?.state, "ready");
    const { code, key } = await rejection(users.index(["tags[]"]).create());
    assert.equal([code, key], ["too_large", "user/2"]);

    await users.put("2", { email: ["bob"] as never });
    const uncomparable = await rejection(byEmail.create());
    assert.equal([uncomparable.code, uncomparable.key], ["bad_request", "user/2"]);
    assert.match(uncomparable.message, "an array or an object at email");

    await users.put("2", { email: "bob", tags: tags(64) });
    await Promise.all([byEmail.create(), users.index(["tags[]"]).create()]);
    assert.is((await byEmail.first({ equals: ["bob"] }))?.key, "2");
    assert.equal(
      [await byEmail.drop(), await byEmail.status().then((left) => left?.state === "ready")],
      [{ deleted: true }, false],
    );
    assert.is(await users.index(["email"]).count(), 2);
  },
);

story("an index of an array pages and counts the keys of an element", async (kv) => {
  const users = usersOf(kv);
  const [byTag, bySku] = [users.index(["tags[]", "age"]), users.index(["orders[].sku"])];
  await Promise.all([byTag.create(), bySku.create()]);
  await users.put("1", { age: 30, tags: ["vip", "new", "vip"], orders: [{ sku: "a" }] });
  await users.put("2", { age: 20, tags: ["vip"], orders: [{ sku: "a" }, { sku: "b" }] });
  const page = byTag.keys({ equals: ["vip"], limit: 1 });
  assert.equal(await allOf(page), ["2"]);
  assert.equal(await allOf(byTag.keys({ equals: ["vip"], cursor: page.cursor })), ["1"]);
  assert.equal(
    [await bySku.count({ equals: ["a"] }), await bySku.count({ equals: ["b"] })],
    [2, 1],
  );
  assert.is((await rejection(byTag.count())).field, "equals");
});

for (const way of ["object", "remote"] as const) {
  story(`only the call with the wrong state fails: ${way}`, async (kv) => {
    const members = kv.objects(member);
    await members.index(["email"], { unique: true }).create();
    await members.index(["tags[]"]).create();
    const stubOf = (id: string) =>
      way === "object" ? kv.object(member, id) : kv.remote(member, id);
    await stubOf("1").claim("ada");
    const bob = stubOf("2");
    const claim = () => bob.claim("ada");
    const calls = [bob.visit(), claim(), bob.visit(), bob.tag(tags(65)), bob.visit()];
    assert.equal(await endsOf(calls), ["ok", "duplicate", "ok", "too_large", "ok"]);
    assert.equal(await endsOf([bob.claim(["ada"] as never), bob.visit()]), ["bad_request", "ok"]);
    assert.is(await bob.visit(), 5);
    const { outcome, duplicate } = await rejection(claim());
    assert.equal(
      [outcome, duplicate?.key, duplicate?.holder],
      ["not_applied", "member/2", "member/1"],
    );
  });
}

story("an alarm that meets a duplicate is retried, and holds up no call", async (kv, lab) => {
  const members = kv.objects(member);
  const byEmail = members.index(["email"], { unique: true });
  await byEmail.create();
  await kv.remote(member, "1").claim("ada");
  await kv.remote(member, "2").claimLater("ada");
  await lab.sleep(500);
  assert.match(JSON.stringify(await allOf(members.pending("2"))), "unique");
  assert.is(await kv.remote(member, "2").visit(), 1);
  await members.delete("1");
  await lab.sleep(30_000);
  assert.is((await byEmail.first({ equals: ["ada"] }))?.id, "2");
});

const lower = z.string().toLowerCase();
const Post = z.object({
  tags: z.array(lower).default(["new"]),
  lines: z.array(z.object({ sku: lower.optional() })).optional(),
  sorted: z
    .array(z.string())
    .overwrite((all) => [...new Set(all)].sort())
    .optional(),
  short: z
    .array(z.string())
    .overwrite((all) => all.slice(0, 1))
    .optional(),
});
const postsOf = (kv: Client) => kv.typed(json(Post), "post/");

for (const [field, element, before, after] of [
  ["tags[]", "vip", { tags: ["a", "VIP"] }, { tags: ["a", "vip"] }],
  ["tags[]", "new", { other: 1 }, { other: 1, tags: ["new"] }],
  [
    "lines[].sku",
    "a",
    { lines: [{ n: 1 }, { sku: "A", n: 2 }] },
    { lines: [{ n: 1 }, { sku: "a", n: 2 }] },
  ],
] as const) {
  story(
    `a new index of ${field} is rejected until ${element} is stored as it is read`,
    async (kv) => {
      await kv.put("post/1", JSON.stringify(before));
      const index = postsOf(kv).index([field]);
      assert.match((await rejection(index.create())).message, `migrateAll(["${field}"])`);
      assert.is((await postsOf(kv).migrateAll([field])).stored, 1);
      assert.equal((await kv.get("post/1"))?.json(), after);
      await index.create();
      assert.is(await index.count({ equals: [element] }), 1);
    },
  );
}

story(
  "order, repeats and hidden fields need no repair, and a repair drops no element",
  async (kv) => {
    await kv.put(
      "post/1",
      '{"sorted":["b","a","b"],"lines":[{"n":1}],"hidden":[1],"short":["a","b"]}',
    );
    for (const field of ["sorted[]", "lines[].n", "hidden[]"])
      await postsOf(kv)
        .index([field as "sorted[]"])
        .create();
    assert.match((await rejection(postsOf(kv).migrateAll(["short[]"]))).message, "would lose");
  },
);

story("a new index of an array of objects waits for `migrateAll`", async (kv) => {
  await kv.put("shelf/1", "{}");
  const shelves = kv.objects(object("shelf", { tags: ["new"] }, {}));
  assert.is((await rejection(shelves.index(["tags[]"]).create())).code, "conflict");
  await shelves.migrateAll();
  await shelves.index(["tags[]"]).create();
  assert.is(await shelves.index(["tags[]"]).count({ equals: ["new"] }), 1);
});

/** Only the compiler reads this function. */
export function checkTypes(kv: Client, objects: KindObjects<User>): void {
  const users = usersOf(kv);
  const [byTag, byAge] = [users.index(["tags[]", "age"]), users.index(["age", "orders[].sku"])];
  byTag.list({ equals: ["vip"], start: 18 });
  byTag.list({ equals: Date.now() > 0 ? ["vip"] : ["vip", null] });
  byAge.list({ equals: [null, "a"] });
  objects.index(["orders[].at"], { unique: true }).list({ equals: ["2027"] });
  kv.typed(json())
    .index(["any[].path"])
    .list({ equals: [1] });
  kv.objects("order")
    .index(["any[]"])
    .list({ equals: [true] });
  kv.typed(json<{ to: string | readonly number[] }>())
    .index(["to[]"])
    .list({ equals: ["lone"] });
  // @ts-expect-error the element is missing
  byTag.list({ limit: 1 });
  // @ts-expect-error the element is missing
  byAge.list({ equals: [1] });
  // @ts-expect-error elements have no range
  byAge.list({ equals: [1], start: "a" });
  // @ts-expect-error null is no element
  byTag.list({ equals: [null] });
  // @ts-expect-error an element is no array
  byTag.list({ equals: [["vip"]] });
  // @ts-expect-error no such sku
  byAge.list({ equals: [1, "c"] });
  // @ts-expect-error no array
  users.index(["email[]"]);
  // @ts-expect-error an object is no element
  users.index(["orders[]"]);
  // @ts-expect-error two arrays
  users.index(["orders[].parts[]"]);
  // @ts-expect-error an index of objects is always flat
  objects.index(["email"], { flat: false });
}

test.run();
