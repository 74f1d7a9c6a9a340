/** The records of ended jobs, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import { removedMax } from "../../../../server/domains/jobs/state/recap-sheets.ts";
import type { JobRecord } from "../../../../server/domains/jobs/store/recap-info.ts";
import { JobScene, testScene, upgraded, type JobJson } from "./job-scene.ts";
import { checkRecaps } from "./state/recap-checks.ts";

const dayMs = 86_400_000;

async function recordsOf(scene: JobScene, query = "", queue = "q"): Promise<JobRecord[]> {
  checkRecaps(scene.store.rows);
  const all: JobRecord[] = [];
  for (let after = ""; ;) {
    const { jobs, next } = await scene.ok("GET", `${queue}/records?${query}${after}`);
    all.push(...(jobs as JobRecord[]));
    if (typeof next !== "string") return all;
    after = `&after=${next}`;
  }
}

const valuesOf = async (scene: JobScene, query = "") =>
  (await recordsOf(scene, query)).map(({ value }) => value);

const tokenOf = async (scene: JobScene, body = {}): Promise<string> =>
  String((await scene.take("q", body))?.["token"]);

const hiddenKeys = ({ store }: JobScene): string[] =>
  [...store.rows.keys()].filter((key) => key.includes("ended"));

const statusOf = async (scene: JobScene) =>
  (await scene.ok("GET", "q/status"))["records"] as Record<string, number>;

/** All jobs end in one entry. */
async function finishTogether(scene: JobScene, jobs: readonly object[]): Promise<void> {
  await scene.ok("POST", "q/add", { jobs });
  const taken = (await scene.ok("POST", "q/next", { take: jobs.length }))["jobs"] as JobJson[];
  await scene.ok("POST", "q/next", { finish: taken.map(({ token }) => token), take: 0 });
}

testScene("a plain job leaves a record only with `all`, and none with 0 bytes", async (scene) => {
  await finishTogether(scene, [{ value: "plain" }, { value: "named", id: "a" }]);
  await scene.ok("DELETE", `q/${await scene.add("q", "cancelled")}`);
  await scene.ok("PUT", "q/records", { bytes: "1MB" });
  await scene.ok("PUT", "q/records", { all: true });
  await finishTogether(scene, [{ value: "all" }]);
  assert.equal(await valuesOf(scene, "state=finished"), ["all", "named"]);
  assert.equal(await valuesOf(scene, "state=cancelled"), ["cancelled"]);
  assert.is((await statusOf(scene))["bytesMax"], 1e6);
  await scene.ok("PUT", "q/records", { bytes: 0 });
  await finishTogether(scene, [{ value: "named", id: "b" }]);
  assert.equal(await valuesOf(scene), []);
});

testScene(
  "the times are times of day, also over outages, and a lost lease is an error",
  async (scene) => {
    const afterOutage = (): number => ((scene.store.wallAheadMs += dayMs), scene.wallMs);
    const addedAtMs = afterOutage();
    await scene.add("q", "v", { id: "a", retry: ["0ms", "0ms"] });
    const startedAtMs = afterOutage();
    const token = await tokenOf(scene);
    const failedAtMs = afterOutage();
    await scene.ok("POST", `q/${token}/back`, { error: "x".repeat(300) });
    await scene.take("q", { ttl: "1s" });
    scene.store.timeMs += 2_000;
    const lastStartedAtMs = afterOutage();
    const last = await tokenOf(scene);
    const running = await scene.job("q", "a");
    const endedAtMs = afterOutage();
    await scene.ok("DELETE", `q/${last}`);
    const [record] = await recordsOf(scene);
    const expected = { ...record, addedAtMs, startedAtMs, lastStartedAtMs, endedAtMs, attempts: 3 };
    assert.equal(record, expected);
    const [first, lost] = record?.errors ?? [];
    assert.equal(first, { startedAtMs, atMs: failedAtMs, error: `${"x".repeat(255)}…` });
    assert.match(lost?.error ?? "", "the lease has ended");
    assert.equal(running?.["errors"], record?.errors);
  },
);

testScene(
  "a failed job shows its last ten errors, and its queue gets its record",
  async (scene) => {
    await scene.add("q", "v", { id: "a", retry: Array(11).fill("0ms"), priority: -3 });
    for (let nth = 0; nth < 12; nth++)
      await scene.ok("POST", `q/${await tokenOf(scene)}/back`, { error: String(nth) });
    const [failed] = (await scene.ok("GET", "q/list?state=failed"))["jobs"] as JobRecord[];
    assert.is(failed?.errors?.map(({ error }) => error).join(), "2,3,4,5,6,7,8,9,10,11");
    await scene.ok("DELETE", "q/job?id=a");
    const [record] = await recordsOf(scene, "state=cancelled");
    assert.equal([record?.errors, record?.attempts, record?.priority], [failed?.errors, 12, -3]);
  },
);

testScene("a record says that it lacks a large value and the later steps", async (scene) => {
  await scene.add("q", "v".repeat(65_537), { id: "a" });
  const token = await tokenOf(scene);
  for (const name of ["one", "two", "three"]) {
    const step = { op: "putStep", queue: "q", token, kind: "step", name };
    await scene.ok("POST", "/v1/txn", { then: [{ ...step, value: `"${"s".repeat(30_000)}"` }] });
  }
  // The successor removes the steps in the same transaction.
  const then = [
    { op: "finishJob", queue: "q", token },
    { op: "addJob", queue: "q", id: "a", value: "" },
  ];
  await scene.ok("POST", "/v1/txn", { then });
  const [record] = await recordsOf(scene);
  const names = record?.steps.map(({ name }) => name);
  assert.equal(
    [record?.value, record?.valueOmitted, names, record?.stepsCut],
    [undefined, true, ["one", "two"], true],
  );
  assert.match(String((await scene.ask("POST", "q/rerun", { id: "a" })).json["detail"]), "64 KiB");
});

testScene("filters and small pages find each record once, the newest first", async (scene) => {
  scene.setWall("2030-01-01");
  for (const day of [0, 1, 2]) {
    const jobs = ["a", "b"].map((group) => ({ value: group + day, id: `${group}:${day}`, group }));
    await finishTogether(scene, jobs);
    scene.store.wallAheadMs += dayMs;
  }
  assert.equal(await valuesOf(scene, "limit=1"), ["b2", "a2", "b1", "a1", "b0", "a0"]);
  assert.equal(await valuesOf(scene, "group=a&limit=2"), ["a2", "a1", "a0"]);
  assert.equal(await valuesOf(scene, "id=b:1"), ["b1"]);
  const second = "since=2030-01-02T00:00Z&until=2030-01-03T00:00Z";
  assert.equal(await valuesOf(scene, second), ["b1", "a1"]);
  for (const query of [
    "after=x",
    "state=due",
    "id=",
    "since=2031-01-01T00:00Z&until=2030-01-01T00:00Z",
  ])
    assert.is((await scene.ask("GET", `q/records?${query}`)).status, 400, query);
  for (const body of [{}, { bytes: -1 }, { bytes: "much" }, { all: "yes" }])
    assert.is((await scene.ask("PUT", "q/records", body)).status, 400);
});

testScene("a record stays for a day, or as long as the result", async (scene) => {
  const kept = { value: "kept", keepResult: "2d" };
  await finishTogether(scene, [kept, { value: "", id: "a", keepId: "9d" }]);
  for (const expected of [["kept"], []]) {
    scene.store.timeMs += dayMs + 1;
    scene.store.expire();
    assert.equal(await valuesOf(scene), expected);
  }
  assert.equal(hiddenKeys(scene), []);
});

testScene("the oldest records go at the bound, and slices remove a large excess", async (scene) => {
  await scene.ok("PUT", "q/records", { all: true, bytes: 20_000 });
  for (let nth = 0; nth < 12; nth++) {
    scene.store.timeMs++;
    await finishTogether(scene, [{ value: String(nth).padEnd(3_000) }]);
  }
  const records = await recordsOf(scene);
  assert.equal(
    records.map(({ value }) => Number(value)),
    [11, 10, 9, 8],
  );
  assert.is((await statusOf(scene))["oldestAtMs"], records.at(-1)?.endedAtMs);
  await scene.ok("PUT", "q/records", { bytes: "1GB" });
  const large = Array.from({ length: 12 }, () => ({ value: "v".repeat(65_536) }));
  for (let nth = 0; nth < 6; nth++) await finishTogether(scene, large);
  await scene.ok("PUT", "q/records", { all: false, bytes: 0 });
  assert.ok(hiddenKeys(scene).includes("\0ended-excess/q"));
  await scene.store.transact(transactionOf([], { op: "trimRecaps" }));
  assert.equal(hiddenKeys(scene), ["\0part/q/due/_ended"]);
});

testScene("a cancel with `finished` erases one id, and a deletion all records", async (scene) => {
  await scene.add("q", "secret", { id: "a" });
  await scene.ok("DELETE", "q/job?id=a");
  await finishTogether(scene, [
    { value: "secret", id: "a" },
    { value: "other", id: "b" },
  ]);
  assert.is((await scene.ok("DELETE", "q/job?id=a&finished=true"))["erased"], 2);
  await scene.add("q", "secret", { id: "a" });
  await scene.ok("DELETE", "q/job?id=a&finished=true");
  assert.equal(await valuesOf(scene), ["other"]);
  for (const { value } of scene.store.rows.values())
    assert.not.match(new TextDecoder().decode(value), "secret");
  await scene.ok("PUT", "q/records", { all: true });
  assert.is((await scene.ok("POST", "q/delete"))["more"], false);
  assert.equal(hiddenKeys(scene), []);
});

/** The queue then has a record, and nothing else. */
const cancelIn = async (scene: JobScene, queue: string, value = "secret") => {
  const name = encodeURIComponent(queue);
  await scene.ok("DELETE", `${name}/${await scene.add(name, value)}`);
};

testScene("a range erases the records of the queues that it deletes whole", async (scene) => {
  for (const queue of ["p", "q", "q/eu", "q-", "q0"]) await cancelIn(scene, queue);
  const afterDeleting = async (query: string): Promise<string> => {
    await scene.ok("DELETE", `/v1/kv?${query}`);
    return hiddenKeys(scene)
      .flatMap((key) => /^\0ended-head\/(.*)/.exec(key)?.[1] ?? [])
      .sort()
      .join(" ");
  };
  assert.is(await afterDeleting("prefix=q/&queues=keep"), "p q q- q/eu q0");
  assert.is(await afterDeleting("prefix=q/due/&queues=delete"), "p q q- q/eu q0");
  assert.is(await afterDeleting("prefix=q/&queues=delete&limit=5"), "p q- q0");
  assert.is(await afterDeleting("start=q&end=q0/e&queues=delete"), "p q0");
  // The entry writes the record of this job only after the deletion.
  await scene.add("q", "secret", { id: "a" });
  const finish = { op: "finishJob", queue: "q", token: await tokenOf(scene) };
  const deletion = { op: "deleteRange", prefix: "q/", queues: "delete" };
  await scene.ok("POST", "/v1/txn", { then: [finish, deletion] });
  await afterDeleting("prefix=p&queues=delete");
  assert.equal(await valuesOf(scene), []);
  await afterDeleting("all=true");
  assert.equal(hiddenKeys(scene), []);
});

testScene("a range that would leave the records of a queue needs `queues`", async (scene) => {
  await cancelIn(scene, "t/q");
  const deleting = (query: string) => scene.ask("DELETE", `/v1/kv?${query}`);
  for (const query of ["prefix=t/", "prefix=t/q", "prefix=t/q/", "start=s&end=u"])
    assert.match(String((await deleting(query)).json["detail"]), 'queue "t/q"', query);
  for (const query of ["prefix=t/q/x", "prefix=t/q2", "start=s&end=t/q.", "prefix=t/&queues=keep"])
    assert.is((await deleting(query)).status, 200, query);
  await deleting("prefix=t/&queues=delete");
  assert.is((await deleting("prefix=t/")).status, 200);
});

testScene("many records reject no deletion, show no more, and go in slices", async (scene) => {
  const { sheets } = removedMax;
  removedMax.sheets = 2;
  try {
    for (const queue of "ppqqqqqrs") await cancelIn(scene, queue);
    await scene.ok("DELETE", "/v1/kv?all=true");
    await cancelIn(scene, "q", "later");
    assert.equal([await valuesOf(scene), await recordsOf(scene, "", "s")], [["later"], []]);
    for (let nth = 0; nth < 8; nth++)
      await scene.store.transact(transactionOf([], { op: "trimRecaps" }));
    assert.equal([await valuesOf(scene), hiddenKeys(scene).length], [["later"], 2]);
  } finally {
    removedMax.sheets = sheets;
  }
});

testScene("a rerun adds the job once, with its options, and its record stays", async (scene) => {
  const rerun = (id: string, key = {}) => scene.ask("POST", "q/rerun", { id }, key);
  await finishTogether(scene, [
    { value: "v", id: "a:1", priority: 2, retry: ["1h"], keepResult: "1h", contentType: "a/b" },
    { value: "", id: "d", idUntil: "taken", keepResult: "1h" },
  ]);
  const key = { "idempotency-key": "k" };
  assert.equal(await rerun("a:1", key), await rerun("a:1", key));
  const refusals = [await rerun("a:1"), await rerun("d"), await rerun("none")];
  assert.equal(
    refusals.map(({ status }) => status),
    [409, 409, 404],
  );
  const [job, further] = await scene.drain("q");
  const options = { id: "a:1", value: "v", attempt: 1, attemptsLeft: 1, wantsResult: true };
  assert.equal([job, further], [{ ...job, ...options, contentType: "a/b" }, undefined]);
  const records = await recordsOf(scene, "id=a:1");
  assert.equal(
    records.map(({ priority }) => priority),
    [2, 2],
  );
});

testScene("a token reaches only the records of its own queues", async (scene) => {
  await finishTogether(scene, [{ value: "", id: "a" }]);
  const requests: [string, string, object?][] = [
    ["GET", "q/records"],
    ["GET", "/v1/job-records?prefix=q/"],
    ["PUT", "q/records", { all: true }],
    ["POST", "q/rerun", { id: "a" }],
  ];
  const tokens = [
    [{ write: ["q2/", "q/due/", "q/job/a"] }, [403, 403, 403, 403]],
    [{ read: ["q/"] }, [200, 200, 403, 403]],
    [{ write: ["q/"] }, [200, 200, 200, 200]],
  ] as const;
  for (const [nth, [rights, expected]] of tokens.entries()) {
    const made = await scene.store.tokens.create({ name: `t${nth}`, rights });
    const headers = { authorization: `Bearer ${made.ok ? made.text : ""}` };
    const statuses: number[] = [];
    for (const [method, path, body] of requests)
      statuses.push((await scene.ask(method, path, body, headers)).status);
    assert.equal(statuses, expected);
  }
});

test("a page reads as many rows beside ten times the records", async () => {
  const counts: number[][] = [];
  for (const count of [10, 100]) {
    const scene = new JobScene();
    for (let nth = 0; nth < count; nth++)
      await finishTogether(scene, [{ value: "", id: `j${nth}` }]);
    const list = scene.store.list.bind(scene.store);
    let rows = 0;
    scene.store.list = async (options) => {
      const page = await list(options);
      rows += page.ok ? page.rows.length : 0;
      return page;
    };
    const rowsOf = async (path: string) => ((rows = 0), await scene.ok("GET", path), rows);
    const paths = ["q/records?limit=5", "q/records?id=j3&limit=1", "q/status"];
    counts.push(await Array.fromAsync(paths.values().map(rowsOf)));
  }
  assert.equal(counts[1], counts[0]);
});

test("a held node rejects the new requests, and its jobs leave records after the hold", async () => {
  const scene = await upgraded(async (held) => {
    await finishTogether(held, [{ value: "", id: "a" }]);
    await held.add("q", "old", { id: "b" });
    assert.equal(hiddenKeys(held), []);
    assert.is((await held.ask("GET", "q/records")).status, 501);
    assert.is((await held.ask("PUT", "q/records", { all: true })).status, 501);
    assert.is((await held.ask("POST", "q/rerun", { id: "a" })).status, 501);
  });
  await scene.drain("q");
  const [record] = await recordsOf(scene);
  assert.equal([record?.value, record?.addedAtMs], ["old", undefined]);
});

test.run();
