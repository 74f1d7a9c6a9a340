/** An index of objects, and the states of older versions whose indexed fields `migrate` changes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { indexPortOf } from "../../../client/indexes/field-index.ts";
import { watchingClock } from "../../../client/objects/clock-reads.ts";
import { object } from "../../../client/objects/object.ts";
import type { Tx } from "../../../client/keys/tx.ts";
import { simulate, type Lab, type SimulateOptions } from "../../../lab/simulate.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { allOf } from "../../client/store.ts";

const story = (
  name: string,
  run: (kv: Client, lab: Lab) => Promise<void>,
  options: SimulateOptions = {},
): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1, ...options }, (lab) => run(lab.kv, lab)));

let migrations = 0;
const initial = { owner: null as string | null, tags: [] as string[], status: "open" };
function migrate({ user, ...state }: Partial<typeof initial> & { user?: string }) {
  migrations++;
  return {
    ...state,
    owner: (user ?? state.owner)?.toLowerCase() ?? null,
    tags: user ? [user] : [],
  };
}
const task = object("task", initial, {}, { version: 2, migrate });
const finalTask = object("task", initial, {}, { version: 2, migrate, finalFields: ["owner"] });

const ada = { equals: ["ada"] } as const;
const putOld = (kv: Client, id: string | number, state: object) =>
  kv.put(`task/${id}`, JSON.stringify({ status: "open", ...state }));
const putMany = (kv: Client, lab: Lab, count: number, state: object) =>
  lab.times(count, (at) => putOld(kv, at, state));

async function byOwner(kv: Client, kind = task) {
  const index = kv.objects(kind).index(["owner"]);
  await index.create();
  return index;
}

/** Returns the paths of the later reads of indexes. `afterPage` runs before the client gets the next page of an index. */
function watchReads(kv: Client, afterPage?: () => Promise<unknown>): string[] {
  const port = indexPortOf(kv);
  const [{ read }, paths] = [port, [] as string[]];
  let pending = afterPage;
  const watched: typeof read = async (request, options) => {
    const path = request.path.replace(/\?.*/, "");
    paths.push(path);
    const reply = await read(request, options);
    const act = path.endsWith("/rows") ? pending : undefined;
    if (act !== undefined) pending = undefined;
    await act?.();
    return reply;
  };
  Object.assign(port, { read: watched });
  return paths;
}

for (const [name, field, stored] of [
  ["a field that `migrate` fills in", "owner", { user: "ada" }],
  ["a value that `migrate` converts", "owner", { owner: "ADA" }],
  ["an array that `migrate` fills in", "tags[]", { user: "ada" }],
] as const) {
  story(`${name} rejects each read, until it is stored`, async (kv) => {
    const index = kv.objects(task).index([field]);
    await index.create();
    assert.is(await index.count(ada), 0);
    await putOld(kv, "a", stored);
    for (const read of [
      () => allOf(index.list(ada)),
      () => allOf(index.keys({ ...ada, level: "local" })),
      () => index.first(ada),
      () => index.count(ada),
    ]) {
      const { code, key, message } = await kvErrorOf(read());
      assert.equal([code, key], ["conflict", "task/a"]);
      assert.match(message, "objects(kind).migrateAll()");
    }
    await kv.objects(task).migrateAll();
    assert.equal(await allOf(index.keys(ada)), ["a"]);
  });
}

story("a kind whose `migrate` keeps the field compares each state once", async (kv, lab) => {
  const index = await byOwner(kv);
  await putMany(kv, lab, 2_100, { owner: "ada" });
  await kv.put("task/1/row", '{"user":"bob"}');
  await kv.put("task/current", '["kv:version",2,{"owner":"ADA"}]');
  await kv.put("task/newer", '["kv:version",10,{"owner":"ADA"}]');
  await kv.put("task/gone", '"kv:deleting"');
  migrations = 0;
  const counts = await lab.times(20, () => kv.objects(task).index(["owner"]).count(ada));
  assert.equal([new Set(counts), migrations], [new Set([2_100]), 2_100]);
  await putOld(kv, "late", { owner: "ada" });
  const paths = watchReads(kv);
  assert.equal([await index.count(ada), migrations], [2_101, 2_101]);
  assert.equal(paths, ["/v1/indexes/rows", "/v1/indexes/older-states"]);
});

story("after a migration, only the first client makes the node scan", async (kv, lab) => {
  await byOwner(kv);
  await putMany(kv, lab, 2_100, { user: "ada" });
  await kv.objects(task).migrateAll();
  const paths = watchReads(kv);
  for (const expected of [3, 1]) {
    await kv
      .objects({ ...task })
      .index(["owner"])
      .first(ada);
    assert.is(paths.splice(0).filter((path) => path.endsWith("older-states")).length, expected);
  }
  await putOld(kv, 0, { user: "bob" });
  const fresh = kv.objects({ ...task }).index(["owner"]);
  assert.is((await kvErrorOf(fresh.first(ada))).key, "task/0");
});

for (const hasRead of [false, true]) {
  const read = hasRead ? "a later read" : "the first read";
  story(`${read} does not miss a state that is migrated during it`, async (kv) => {
    const index = await byOwner(kv);
    if (hasRead) await index.count();
    await putOld(kv, "a", { user: "ada" });
    watchReads(kv, () => kv.objects(task).migrateAll());
    assert.equal(await allOf(index.keys(ada)), ["a"]);
  });
}

story("a state is found after more writes than the node keeps", async (kv, lab) => {
  const index = await byOwner(kv);
  await index.count();
  await putOld(kv, "a", { user: "ada" });
  await putMany(kv, lab, 20, { text: "x".repeat(500_000) });
  assert.is((await kvErrorOf(index.count(ada))).key, "task/a");
});

/** Older code writes `count` large states before each request for older states. */
async function readBesideWrites(kv: Client, lab: Lab, count: number) {
  const [index, text] = [await byOwner(kv), "x".repeat(500_000)];
  await putMany(kv, lab, 20, { owner: "ada", text });
  const port = indexPortOf(kv);
  const { read } = port;
  const late: typeof read = async (request, options) => {
    if (request.path.includes("older-states"))
      await putMany(lab.leader.kv, lab, count, { owner: "ada", text });
    return read(request, options);
  };
  Object.assign(port, { read: late });
  return index.count(ada);
}

story("a scan ends although more is written during it than the node keeps", async (kv, lab) => {
  assert.is(await readBesideWrites(kv, lab, 4), 20);
});

story("a client that falls behind the writes names the remedy", async (kv, lab) => {
  const { code, message } = await kvErrorOf(readBesideWrites(kv, lab, 18));
  assert.is(code, "overloaded");
  assert.match(message, 'finalFields: ["owner"]');
});

story(
  "after a restart, which may have put back an earlier copy, the states are compared again",
  async (kv, lab) => {
    const index = await byOwner(kv);
    await putOld(kv, "a", { owner: "ada" });
    await index.count(ada);
    const { leader } = lab;
    const port = indexPortOf(kv);
    const { read } = port;
    leader.kill();
    await lab.sleep("1s");
    leader.start();
    const { revision } = await kv.put("other", "");
    await kv
      .objects({ ...task })
      .index(["owner"])
      .count(ada);
    // After an earlier copy, the client asks for a revision that the new process has tracked.
    const ahead: typeof read = (request, options) =>
      read(
        { ...request, path: request.path.replace(/since=[1-9]\d*/, `since=${revision}`) },
        options,
      );
    Object.assign(port, { read: ahead });
    migrations = 0;
    assert.equal([await index.count(ada), migrations], [1, 1]);
  },
);

story("a `migrate` that throws rejects the read, and names the object", async (kv) => {
  const index = await byOwner(kv);
  await putOld(kv, "a", { owner: 7 });
  assert.match((await kvErrorOf(index.count(ada))).message, "`migrate` has failed for task/a");
});

const clocks: Record<string, () => number> = {
  "Date.now()": () => Date.now(),
  "new Date()": () => new Date().getTime(),
  "Date()": () => Date.parse(Date()),
};

for (const [name, readClock] of Object.entries(clocks)) {
  story(`a field that \`migrate\` changes with ${name} rejects a later read`, async (kv) => {
    let untilMs = Infinity;
    const timed = (state: object) => (readClock() > untilMs ? { ...state, owner: "ada" } : state);
    const kind = { ...task, migrate: timed };
    const [index, date] = [await byOwner(kv, kind), Date];
    await putOld(kv, "a", { owner: "bob" });
    assert.is(await index.count(ada), 0);
    untilMs = 0;
    assert.is((await kvErrorOf(index.count(ada))).key, "task/a");
    await kv.objects(kind).migrateAll();
    assert.equal(await allOf(index.keys(ada)), ["a"]);
    assert.is(Date, date);
  });
}

story(
  "a `migrate` may read the clock for another field, in at most 1,000 states",
  async (kv, lab) => {
    const kind = { ...task, migrate: (state: object) => ({ ...state, seenMs: Date.now() }) };
    const index = await byOwner(kv, kind);
    await putMany(kv, lab, 1_000, { owner: "ada" });
    assert.equal(await lab.times(3, () => index.count(ada)), [1_000, 1_000, 1_000]);
    await putOld(kv, "late", { owner: "ada" });
    const { code, message } = await kvErrorOf(index.count(ada));
    assert.is(code, "conflict");
    assert.match(message, /reads the clock.*finalFields: \["owner"\]/);
    await kv.objects(kind).migrateAll();
    assert.is(await index.count(ada), 1_001);
    const paths = watchReads(kv);
    await index.count(ada);
    assert.equal(paths, ["/v1/indexes/rows", "/v1/indexes/older-states"]);
  },
);

story(
  "concurrent reads share the comparisons of a `migrate` that reads the clock",
  async (kv, lab) => {
    const timed = (state: object) => ({
      ...migrate(state),
      seenMs: Date.now(),
    });
    const index = kv.objects({ ...task, migrate: timed }).index(["status"]);
    await putMany(kv, lab, 100, { owner: "ada" });
    await index.create();
    await index.count();
    migrations = 0;
    assert.equal(new Set(await lab.times(20, () => index.count())), new Set([100]));
    assert.ok(migrations >= 100 && migrations <= 500, `${migrations} migrations`);
  },
);

test("a watched function gets true dates, and the clocks return even if it throws", () => {
  const [date, before] = [Date, Date.now()];
  let reads = 0;
  const made = watchingClock(
    () => ({ now: new Date(), isOwn: new Date(0).constructor === Date }),
    () => reads++,
  );
  assert.ok(made.isOwn && made.now instanceof Date && made.now.getTime() >= before);
  assert.throws(
    () =>
      watchingClock(
        () => JSON.parse("{"),
        () => reads++,
      ),
    /JSON/,
  );
  assert.ok(Date === date && Date.prototype.constructor === date && reads === 1);
});

story("a `migrate` that converts a stored date does not read the clock", async (kv, lab) => {
  const converted = (state: { at: number; owner: string }) => ({
    ...migrate(state),
    at: new Date(state.at).toJSON(),
  });
  const index = await byOwner(kv, { ...task, migrate: converted });
  await putOld(kv, "a", { owner: "ada", at: 0 });
  await index.count(ada);
  migrations = 0;
  assert.equal([await lab.times(2, () => index.count(ada)), migrations], [[1, 1], 0]);
});

story("an aborted read does not end the check of another read", async (kv, lab) => {
  const index = await byOwner(kv);
  await putMany(kv, lab, 1_100, { owner: "ada" });
  const stop = new AbortController();
  const aborting = { ...task, migrate: (state: object) => (stop.abort(), migrate(state)) };
  const shared = kv.objects(aborting).index(["owner"]);
  const [first, second] = [shared.count({ ...ada, signal: stop.signal }), shared.count(ada)];
  assert.equal([(await kvErrorOf(first)).code, await second], ["aborted", await index.count(ada)]);
});

story(
  "the comparisons of one keyspace do not count for another one with lower revisions",
  async (kv) => {
    for (let id = 0; id < 50; id++) await putOld(kv, id, {});
    assert.is(await (await byOwner(kv)).count(), 50);
    const other = kv.keyspace("default");
    const index = await byOwner(other);
    await putOld(other, "a", { user: "ada" });
    assert.is((await kvErrorOf(index.count())).key, "task/a");
  },
  { keyspace: {} },
);

for (const [how, read] of [
  ["`tx.list`", async (index, tx) => (await tx.list(index, ada)).length],
  ["a read through the client", (index) => index.count(ada)],
] satisfies [string, (index: Awaited<ReturnType<typeof byOwner>>, tx: Tx) => unknown][]) {
  story(
    `${how} needs \`finalFields\`, and then depends only on the selected keys`,
    async (kv, lab) => {
      const [index, final] = [await byOwner(kv), await byOwner(kv, finalTask)];
      const { code, outcome, message } = await kvErrorOf(kv.transact((tx) => read(index, tx)));
      assert.equal([code, outcome], ["bad_request", "not_applied"]);
      assert.match(message, 'finalFields: ["owner"]');
      await putMany(kv, lab, 1_100, { owner: "bob" });
      const counts: unknown[] = [];
      await kv.transact(async (tx) => {
        counts.push(await read(final, tx));
        tx.do({ op: "put", key: "count", value: "" });
        await putOld(lab.leader.kv, counts.length, { owner: counts.length === 1 ? "ada" : "eve" });
      });
      assert.equal(counts, [0, 1]);
    },
  );
}

story("a read with a `level` is outside of the transaction", async (kv) => {
  const index = await byOwner(kv);
  assert.is(await kv.transact(() => index.count({ level: "linearizable" })), 0);
});

story("with a wrong `finalFields`, no state is returned for another value", async (kv) => {
  const index = await byOwner(kv, finalTask);
  await putOld(kv, "a", { user: "ada" });
  assert.is((await kvErrorOf(index.first({ equals: [null] }))).key, "task/a");
});

test("`finalFields` is a list of fields", () => {
  const options = { finalFields: "owner" as never };
  assert.throws(() => object("task", initial, {}, options), /must be a list of fields/);
});

story("the route rejects wrong parameters", async (kv) => {
  for (const [query, field] of [
    ["prefix=task&version=2&since=0", "prefix"],
    ["prefix=task/&version=1&since=0", "version"],
    ["prefix=task/&version=2", "since"],
    [`prefix=task/&version=2&since=0&cursor=${btoa("other/")}`, "cursor"],
  ]) {
    const path = `/v1/indexes/older-states?${query}`;
    const error = await kvErrorOf(kv.request({ method: "GET", path }));
    assert.equal([error.code, error.field], ["bad_request", field]);
  }
});

for (const keyspace of [undefined, { shards: 3 }]) {
  story(
    `reads${keyspace ? " of shards" : ""} are right during a deploy and a crash, and reject only for a state that differs`,
    async (kv, lab) => {
      const index = await byOwner(kv);
      const ids = ["a", "b", "c", "d", "e", "f"];
      // Each of these states is read with the owner "ada".
      const states = [{ owner: "ada" }, { owner: "ADA" }, { user: "ada" }];
      for (const id of ids) await putOld(kv, id, { owner: "ada" });
      let answered = 0;
      for (const mayDiffer of [false, true]) {
        let isWriting = true;
        const writing = lab.times(ids.length, async (at) => {
          for (let writes = 0; writes < 60; writes++) {
            const differs = mayDiffer && lab.random() < 0.1;
            await putOld(kv, ids[at] as string, states[differs ? 1 + (writes % 2) : 0] as object);
            if (!differs) await lab.sleep(`${1 + Math.floor(10 * lab.random())}ms`);
          }
          await putOld(kv, ids[at] as string, { owner: "ada" });
        });
        const crash = async () => {
          await lab.sleep(`${1 + Math.floor(200 * lab.random())}ms`);
          const { leader } = lab;
          leader.kill();
          await lab.sleep("1s");
          leader.start();
        };
        const reading = lab.times(3, async () => {
          // oxlint-disable-next-line no-unmodified-loop-condition -- the writers end the loop
          while (isWriting) {
            try {
              assert.equal(await allOf(index.keys(ada)), ids);
              answered++;
            } catch (error) {
              if (!mayDiffer || (error as { code?: string }).code !== "conflict") throw error;
            }
          }
        });
        await Promise.all([reading, crash(), writing.finally(() => (isWriting = false))]);
        assert.equal(await allOf(index.keys(ada)), ids);
      }
      assert.ok(answered > 10);
    },
    { nodes: 3, seeds: 4, ...(keyspace && { keyspace }) },
  );
}

test.run();
