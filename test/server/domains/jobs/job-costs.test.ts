/** The work for a job, a count or a list does not grow with the idle workers, the delayed jobs, the groups or the records of its queue. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRows } from "../../../../lab/state/map-rows.ts";
import { reservedMs } from "../../../../server/domains/jobs/store/search-line.ts";
import { JobScene, testScene } from "./job-scene.ts";

/** Starts the requests one after the other. Returns the numbers of the requests that have ended, which grows. */
async function idleWorkers(scene: JobScene, count: number, ask: () => Promise<unknown>) {
  const woken: number[] = [];
  for (let nth = 0; nth < count; nth++) {
    void ask().then(() => woken.push(nth));
    await scene.run(0);
  }
  return woken;
}

const awaitDue = (scene: JobScene) => () => scene.ok("GET", "q/due?wait=1m");

/** Lets promises run, without any time. */
async function settle(scene: JobScene): Promise<void> {
  for (let round = 0; round < 20; round++) await scene.run(0);
}

async function addMany(scene: JobScene, count: number, jobOf: (nth: number) => object) {
  for (let from = 0; from < count; from += 100) {
    const length = Math.min(100, count - from);
    const jobs = Array.from({ length }, (_, at) => ({ value: "", ...jobOf(from + at) }));
    await scene.ok("POST", "q/add", { jobs });
  }
}

/** The number of listings during `work`. */
async function listingsOf({ store }: JobScene, work: () => Promise<unknown>): Promise<number> {
  const list = store.list.bind(store);
  let count = 0;
  store.list = (options) => (count++, list(options));
  await work();
  store.list = list;
  return count;
}

/** The number of rows that `work` reads by their keys, which includes records and the nodes of the order. */
async function readsOf(work: () => Promise<unknown>): Promise<number> {
  const get = Reflect.get(MapRows.prototype, "get");
  let count = 0;
  MapRows.prototype.get = function (key) {
    count++;
    return get.call(this, key);
  };
  await work().finally(() => (MapRows.prototype.get = get));
  assert.ok(count > 0, "the reads are counted");
  return count;
}

/** The number of rows that `work` reads by their keys or in scans. */
async function rowsOf(work: () => Promise<unknown>): Promise<number> {
  const scan = Reflect.get(MapRows.prototype, "scan");
  let count = 0;
  MapRows.prototype.scan = function* (...given) {
    for (const row of scan.apply(this, given)) {
      count++;
      yield row;
    }
  };
  return (await readsOf(work).finally(() => (MapRows.prototype.scan = scan))) + count;
}

testScene("each job wakes only the worker that has waited longest", async (scene) => {
  const woken = await idleWorkers(scene, 50, awaitDue(scene));
  for (const expected of [[0], [0, 1], [0, 1, 2]]) {
    const listings = await listingsOf(scene, async () => {
      await scene.add("q", "");
      await settle(scene);
      assert.ok(await scene.take("q"));
      await scene.run(2 * reservedMs);
    });
    assert.equal(woken, expected);
    assert.ok(listings <= 4, `${listings} listings`);
  }
});

testScene("many jobs wake as many workers at once", async (scene) => {
  const woken = await idleWorkers(scene, 50, awaitDue(scene));
  await addMany(scene, 30, (nth) => ({ priority: nth % 2 }));
  await settle(scene);
  assert.is(woken.length, 30);
});

testScene("workers that take nothing delay a job only once", async (scene) => {
  const woken = await idleWorkers(scene, 20, awaitDue(scene));
  await scene.add("q", "");
  await settle(scene);
  assert.is(woken.length, 1);
  assert.equal(await scene.ok("GET", "q/due"), { isDue: true });
  await scene.run(reservedMs);
  await settle(scene);
  assert.is(woken.length, 20);
});

testScene(
  "a worker follows the queue when the wait of the worker before it ends",
  async (scene) => {
    const first = scene.ok("GET", "q/due?wait=100ms");
    const woken = await idleWorkers(scene, 2, awaitDue(scene));
    const last = scene.ok("GET", "q/due?wait=50ms");
    await scene.add("q", "", { delay: "500ms" });
    await scene.run(500);
    await settle(scene);
    assert.equal([await first, await last, woken], [{ isDue: false }, { isDue: false }, [0]]);
  },
);

testScene("a free place of a limited queue wakes one worker", async (scene) => {
  await scene.ok("PUT", "q/concurrency", { max: 1 });
  const woken = await idleWorkers(scene, 10, awaitDue(scene));
  await addMany(scene, 5, () => ({}));
  for (const count of [1, 2, 3]) {
    await settle(scene);
    assert.is(woken.length, count);
    await scene.ok("DELETE", `q/${String((await scene.take("q"))?.["token"])}`);
  }
});

for (const [name, ask] of [
  ["take", (scene: JobScene) => scene.take("q", { wait: "1m" })],
  [
    "held claim",
    (scene: JobScene) => scene.ok("POST", "q/next", { take: 1 }, { "kv-wait": "250ms" }),
  ],
] as const) {
  testScene(`a delayed job costs one entry, and wakes one waiting ${name}`, async (scene) => {
    const woken = await idleWorkers(scene, 20, () => ask(scene));
    const { revision } = await scene.ok("POST", "q", { value: "", delay: "50ms" });
    await scene.run(50);
    await settle(scene);
    assert.equal(woken, [0]);
    assert.is((await scene.ok("POST", "other", { value: "" }))["revision"], Number(revision) + 2);
  });
}

test("counts, lists and settings read few rows beside many delayed jobs", async () => {
  const scene = new JobScene();
  await addMany(scene, 5_000, () => ({ delay: "1h" }));
  await addMany(scene, 2_000, () => ({ group: "g", groupMax: 1 }));
  await addMany(scene, 2, (priority) => ({ priority }));
  for (let nth = 0; nth < 3; nth++) assert.ok(await scene.take("q", { ttl: "2h" }));
  const requests: [string, string, object?][] = [
    ["GET", "q"],
    ["GET", "q/status"],
    ["GET", "q/due"],
    ["GET", "q/list?state=taken"],
    ["GET", "q/list?state=due&limit=5"],
    ["PUT", "q/concurrency", { max: 3 }],
  ];
  for (const [method, path, body] of requests) {
    const reads = await readsOf(() => scene.ok(method, path, body));
    assert.ok(reads < 200, `${path}: ${reads} reads`);
  }
  const { due, delayed, taken } = await scene.ok("GET", "q/status");
  assert.equal([due, delayed, taken], [1_999, 5_000, 3]);
  const holdsUp: number[] = [];
  for (let after = ""; holdsUp.length < 3;) {
    const { jobs, next } = await scene.ok("GET", `q/list?state=taken&limit=1${after}`);
    holdsUp.push((jobs as { holdsUp?: number }[])[0]?.holdsUp ?? 0);
    after = `&after=${String(next)}`;
  }
  assert.equal(
    holdsUp.toSorted((a, b) => a - b),
    [0, 0, 1_999],
  );
  await scene.add("q", "");
  assert.is(await scene.take("q"), null, "the taken jobs count for the limit");
});

test("a job of a limited group reads about as many rows beside twenty times such groups", async () => {
  const reads: number[] = [];
  for (const groups of [100, 2_000]) {
    const scene = new JobScene();
    await scene.ok("PUT", "q/limit?eachGroup=true", { max: 1, per: "1h" });
    await addMany(scene, 2 * groups, (nth) => ({ group: `g${nth % groups}` }));
    for (let taken = 0; taken < groups; taken += 100)
      await scene.ok("POST", "q/next", { take: 100 });
    await scene.add("q", "", { group: "new" });
    reads.push(await readsOf(async () => assert.is((await scene.take("q"))?.["group"], "new")));
  }
  const [few = 0, many = 0] = reads;
  assert.ok(many < 1.5 * few, reads.join());
});

test("a job of a group reads about as many rows beside twenty times the groups", async () => {
  const reads: number[] = [];
  for (const groups of [200, 4_000]) {
    const scene = new JobScene();
    await addMany(scene, 2 * groups, (nth) => ({ group: `g${nth % groups}` }));
    const work = async (): Promise<void> =>
      void (await scene.ok("DELETE", `q/${String((await scene.take("q"))?.["token"])}`));
    reads.push(await readsOf(work));
  }
  const [few = 0, many = 0] = reads;
  assert.ok(many < 1.5 * few, reads.join());
});

test("a job reads about as many rows beside ten times the records, also at their bound", async () => {
  const rows: number[][] = [];
  for (const count of [20, 200]) {
    const scene = new JobScene();
    const work = async (id: string): Promise<void> => {
      await scene.add("q", "", { id });
      await scene.ok("DELETE", `q/${String((await scene.take("q"))?.["token"])}`);
    };
    for (let nth = 0; nth < count; nth++) await work(`j${nth}`);
    const below = await rowsOf(() => work("below"));
    const { bytes } = (await scene.ok("GET", "q/status"))["records"] as { bytes: number };
    await scene.ok("PUT", "q/records", { bytes });
    rows.push([below, await rowsOf(() => work("at"))]);
  }
  const [few = [], many = []] = rows;
  assert.ok(
    many.every((count, at) => count < 1.5 * (few[at] ?? 0)),
    rows.join(" "),
  );
});

test.run();
