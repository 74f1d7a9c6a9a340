/** `txn.and(part)` and `queue.adding(value)`, with and without shards. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, KvError, text } from "../../client/client.ts";
import type { AddOptions, Client, Jobs } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { kvErrorOf } from "../client/errors.ts";
import { allOf } from "../client/store.ts";
import { taken } from "../server/domains/jobs/lab/job-scene.ts";
import { relayedClient } from "./relayed-client.ts";

const User = z.object({ email: z.string().toLowerCase(), plan: z.string().default("free") });

const storesOf = (kv: Client) => ({
  users: kv.typed(json(User), "{app}user/"),
  emails: kv.typed(text, "{app}email/"),
  mails: kv.jobs("{app}mail", json(z.object({ to: z.string() }))),
});

const settings = {
  "without shards": {},
  "with shards": { keyspace: { shards: 3 } },
} as const;

function story(name: string, run: (lab: Lab) => Promise<void>, nodes = 1): void {
  for (const [setting, options] of Object.entries(settings))
    test(`${name}, ${setting}`, () => simulate({ ...options, nodes, seeds: 1 }, run));
}

/** A client that records the bodies of its requests. */
function recordedClient(lab: Lab) {
  const bodies: unknown[] = [];
  const client = relayedClient(lab, ({ body }, send) => {
    bodies.push(typeof body === "string" ? JSON.parse(body) : body);
    return send();
  });
  return { ...client, bodies };
}

function thrownBy(call: () => unknown): KvError {
  try {
    call();
  } catch (error) {
    if (KvError.is(error)) return error;
    throw error;
  }
  throw new Error(`this has not thrown: ${String(call)}`);
}

const ada = { email: "ada@example.org", plan: "free" };

story(
  "40 racing sign-ups for four addresses leave four users, claims and jobs",
  async (lab) => {
    const owners = await lab.times(40, async (at) => {
      const { users, emails, mails } = storesOf(lab.nodes[at % 3]?.kv ?? lab.kv);
      const [id, email] = [String(at), `${at % 4}@example.org`];
      const done = await emails
        .txn()
        .when({ key: email, exists: false })
        .do({ op: "put", key: email, value: id })
        .otherwise({ op: "get", key: email })
        .and(users.txn().do({ op: "put", key: id, value: { ...ada, email } }))
        .and(mails.adding({ to: email }))
        .commit();
      return done.succeeded ? id : done.results[0].entry?.value;
    });
    const { users, emails, mails } = storesOf(lab.kv);
    const claims = await allOf(emails.list());
    assert.equal([claims.length, await users.count(), (await mails.count()).due], [4, 4, 4]);
    assert.equal([...new Set(owners.map(String))].sort(), claims.map(({ value }) => value).sort());
    for (const { key, value } of claims) assert.is((await users.get(value))?.value.email, key);
    const jobs = await allOf(mails.list("due"));
    assert.equal(
      jobs.map(({ value }) => String(value?.to)).sort(),
      claims.map(({ key }) => key),
    );
  },
  3,
);

story(
  "each operation keeps its store, and results are in the order of the parts",
  async ({ kv }) => {
    const { users, emails, mails } = storesOf(kv);
    const get = { op: "get", key: "1" } as const;
    const ofEmails = emails.txn().do({ op: "put", key: "1", value: "one" }, { op: "range" });
    const { results } = await users
      .txn()
      .do({ op: "put", key: "1", value: ada }, get)
      .and(mails.adding({ to: "ada" }, { id: "a" }).and(ofEmails))
      .and(kv.txn().do({ op: "get", key: "{app}email/1" }))
      .and(users.txn().do({ op: "touch", key: "1", ttl: "1h" }))
      .commit();
    const [, user, job, , range, plain, touched] = results;
    assert.equal([user.entry?.key, user.entry?.value, touched.entry?.value], ["1", ada, ada]);
    assert.equal([job.id, job.added], ["a", true]);
    assert.equal(
      range.entries.map(({ key, value }) => [key, value]),
      [["1", "one"]],
    );
    assert.equal([plain.entry?.key, plain.entry?.text()], ["{app}email/1", "one"]);
    assert.is((await kv.get("{app}user/1"))?.contentType, "application/json");
  },
);

story("a schema rejects a wrong value of its part", async ({ kv }) => {
  const { users, emails, mails } = storesOf(kv);
  const wrong = { email: 7, to: 7 } as never;
  for (const part of [
    () => emails.txn().and(users.txn().do({ op: "put", key: "1", value: wrong })),
    () => emails.txn().and(mails.adding(wrong)),
  ])
    assert.is(thrownBy(part).code, "bad_request");
});

story("one unmet condition of any part executes every `otherwise`, and no `do`", async ({ kv }) => {
  const part = (name: string, exists: boolean) =>
    kv
      .typed(json<number>(), `{app}${name}/`)
      .txn()
      .when({ key: "missing", exists })
      .do({ op: "incr", key: "do" })
      .otherwise({ op: "incr", key: "otherwise" }, { op: "get", key: "otherwise" });
  for (const [at, first] of [true, false].entries()) {
    const done = await part("a", first).and(part("b", !first)).commit();
    assert.ok(!done.succeeded);
    assert.equal([done.results[1].entry?.value, done.results[3].entry?.value], [at + 1, at + 1]);
  }
  assert.equal(await allOf(kv.keys()), ["{app}a/otherwise", "{app}b/otherwise"]);
  const { succeeded, results } = await part("a", false).and(part("b", false)).commit();
  assert.equal([succeeded, results.length, await kv.count()], [true, 2, 4]);
});

story("a part can join two transactions, and its later changes reach neither", async ({ kv }) => {
  const counts = kv.typed(json<number>(), "{app}count/");
  const part = counts.txn().do({ op: "incr", key: "part" });
  const [first, second] = [counts.txn().do({ op: "incr", key: "first" }), kv.txn()];
  assert.is(first.and(part), first);
  second.and(part);
  part.when({ key: "part", exists: false }).do({ op: "incr", key: "late" });
  part.otherwise({ op: "get", key: "part" });
  first.do({ op: "incr", key: "first" });
  const sums = (...values: number[]) => values.map((value) => ({ op: "incr", value }));
  assert.equal((await part.commit()).results, sums(1, 1));
  assert.equal((await first.commit()).results, sums(1, 2, 2));
  assert.equal((await second.commit()).results, sums(3));
});

story("`job.commit` finishes its job together with all parts, or with none", async ({ kv }) => {
  const { users, emails, mails } = storesOf(kv);
  await mails.add({ to: "first" });
  const job = await taken(mails);
  const commit = (exists: boolean) =>
    job.commit(
      users
        .txn()
        .do({ op: "put", key: "1", value: ada }, { op: "get", key: "1" })
        .and(emails.txn().when({ key: "a", exists }))
        .and(mails.adding({ to: "next" })),
    );
  assert.not((await commit(true)).succeeded);
  assert.equal([await users.count(), await mails.count()], [0, { due: 0, later: 1 }]);
  const done = await commit(false);
  assert.ok(done.succeeded);
  assert.equal([done.results.length, done.results[1].entry?.value], [3, ada]);
  assert.equal(await mails.count(), { due: 1, later: 0 });
  assert.equal((await taken(mails)).value, { to: "next" });
});

story("limits and the places in errors count the operations of all parts", async ({ kv }) => {
  const { emails, mails } = storesOf(kv);
  const put = { op: "put", key: "a", value: "text" } as const;
  const many = () => emails.txn().do(...Array.from({ length: 65 }, () => put));
  assert.match((await kvErrorOf(many().and(many()).commit())).message, "128");
  const impossible = emails.txn().do(put, { op: "incr", key: "a" });
  const { code, field } = await kvErrorOf(mails.adding({ to: "a" }).and(impossible).commit());
  assert.equal([code, field, await kv.count()], ["conflict", "do[2].key", 0]);
  assert.ok((await many().commit()).succeeded);
});

test("with shards, all parts need one shard key, and the client of that shard can make a part", () =>
  simulate({ ...settings["with shards"], nodes: 1, seeds: 1 }, async ({ kv }) => {
    const put = { op: "put", key: "a", value: "1" } as const;
    const own = () => storesOf(kv).emails.txn().do(put);
    for (const other of [kv.typed(text, "{other}").txn().do(put), kv.jobs("{other}").adding("a")]) {
      const { code, outcome } = await kvErrorOf(
        own()
          .and(other as never)
          .commit(),
      );
      assert.equal([code, outcome, await kv.count()], ["cross_shard", "not_applied", 0]);
    }
    await own()
      .and(storesOf(kv.shardOf("{app}")).mails.adding({ to: "a" }))
      .commit();
    assert.is((await storesOf(kv).mails.count()).due, 1);
  }));

const recorded = (name: string, run: (lab: Lab) => Promise<void>): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, run));

recorded("a wrong part is rejected, changes nothing and sends nothing", async (lab) => {
  const { kv, bodies } = recordedClient(lab);
  const other = recordedClient(lab);
  const put = { op: "put", key: "a", value: "1" } as const;
  const txn = kv.txn().do({ op: "incr", key: "n" });
  const cases: readonly (readonly [readonly unknown[], RegExp])[] = [
    [[kv.keyspace("mail").txn().do(put)], /keyspace mail, but .* keyspace default/],
    [[kv.keyspace("mail").jobs("a").adding("a")], /keyspace mail/],
    [[other.kv.typed(text).txn().do(put)], /another `connect`/],
    [[txn], /the transaction itself/],
    [[kv.txn().do(put), kv.txn()], /takes one part/],
    ...[put, undefined, null, "a", Promise.resolve(), [kv.txn()]].map(
      (part) => [[part], /is not a transaction; use/] as const,
    ),
  ];
  for (const [parts, advice] of cases) {
    const { code, field, outcome, message } = thrownBy(() => txn.and(...(parts as [never])));
    assert.equal([code, field, outcome], ["bad_request", "part", "not_applied"]);
    assert.match(message, advice);
  }
  assert.match(await txn.commit().then(() => "committed", String), "lacks a part");
  await lab.sleep("1s");
  assert.equal([bodies, other.bodies], [[], []]);
  const whole = kv.txn().do({ op: "incr", key: "n" });
  const { results } = await whole.and(kv.keyspace("default").txn()).commit();
  assert.equal(results, [{ op: "incr", value: 1 }]);
});

recorded("`adding` sends nothing, and its commit sends the job that `add` sends", async (lab) => {
  const { kv, bodies } = recordedClient(lab);
  const cases: readonly AddOptions[] = [
    {},
    { id: 7, idUntil: "ended", delay: 1_500, priority: 3, contentType: "text/x" },
    { id: "b", keepId: "1h", keepResult: 60_000, at: new Date(Date.now() + 5_000) },
    { retry: ["1s", 0], keysIfFailed: ["mail/lost"] },
  ];
  const queues: readonly (readonly [Jobs<unknown, unknown, never>, unknown])[] = [
    [kv.jobs("mail"), "text"],
    [kv.jobs("mail"), Uint8Array.of(0xff)],
    [kv.jobs("mail", json(User)), { email: "Ada@example.org" }],
  ];
  for (const [queue, value] of queues) {
    for (const options of cases) {
      const adding = queue.adding(value as never, options);
      await lab.sleep("10ms");
      assert.equal(bodies, []);
      await queue.add(value as never, options);
      await adding.commit();
      const [job, sent] = bodies.splice(0) as [object, { then: unknown }];
      assert.equal(sent.then, [{ op: "addJob", queue: "mail", ...job }]);
    }
  }
});

recorded("`adding` rejects what `add` rejects", async (lab) => {
  const outcomeOf = async (options: unknown, method: "add" | "adding") => {
    const { kv, bodies, warnings } = recordedClient(lab);
    try {
      if (method === "add") await kv.jobs("mail").add("a", options as never);
      else
        await kv
          .jobs("mail")
          .adding("a", options as never)
          .commit();
      return { warnings };
    } catch (error) {
      assert.ok(KvError.is(error));
      return { warnings, field: error.field, message: error.message, bodies };
    }
  };
  const misspelled = { dealy: "1s" };
  const wrong = [{ delay: "soon" }, { retry: "1s" }, { priority: NaN }, { queue: "other" }];
  for (const options of [misspelled, ...wrong, null, "1s"])
    assert.equal(await outcomeOf(options, "adding"), await outcomeOf(options, "add"));
  const { field, warnings } = await outcomeOf(misspelled, "adding");
  assert.equal([field, warnings.length], ["dealy", 0]);
  const signalled = await outcomeOf({ signal: AbortSignal.abort() }, "adding");
  assert.match(signalled.message ?? "", "give it to `commit`");
});

story("`adding` keeps the value and the options that it had at the call", async ({ kv }) => {
  const queue = kv.jobs("{app}mail");
  const [value, retry, keysIfFailed] = [Uint8Array.of(0x61), [] as string[], ["{app}mail/lost"]];
  const adding = queue.adding(value, { retry, keysIfFailed });
  value.fill(0);
  retry.push("1h");
  keysIfFailed.pop();
  await adding.commit();
  await (await taken(queue)).giveBack();
  assert.is((await kv.get("{app}mail/lost"))?.text(), "a");
});

test.run();
