/** Schedules, over HTTP. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

function sceneAt(date: string): JobScene {
  const scene = new JobScene();
  scene.setWall(date);
  return scene;
}

const minuteOf = (ms: unknown): string => new Date(Number(ms)).toISOString().slice(0, 16);
const declare = async (scene: JobScene, body: object) =>
  minuteOf((await scene.ok("PUT", "q/schedule?name=n", { value: "v", ...body }))["nextAtMs"]);
const occurrences = async (scene: JobScene) =>
  (await scene.drain("q")).map((job) => minuteOf((job["schedule"] as JobJson)["atMs"]));

/** The occurrences in UTC that a worker gets if it asks every quarter of an hour. */
async function during(hours: number, from: string, timing: object): Promise<string[]> {
  const scene = sceneAt(from);
  await declare(scene, timing);
  const all: string[] = [];
  for (let quarter = 0; quarter < 4 * hours; quarter++) {
    scene.store.wallAheadMs += 900_000;
    all.push(...(await occurrences(scene)));
  }
  return all;
}

test("an occurrence is one job, however many declare it and ask for it", async () => {
  const scene = sceneAt("2027-01-01T00:00:10Z");
  const timing = { cron: "30 2 * * *", priority: 4, retry: [] };
  const nexts = await Promise.all([1, 2, 3].map(() => declare(scene, timing)));
  assert.equal(new Set(nexts), new Set(["2027-01-01T02:30"]));
  assert.equal([await scene.take("q"), await scene.count("q")], [null, [0, 0]]);
  scene.setWall("2027-01-01T02:31Z");
  assert.is(await declare(scene, { ...timing, value: "new" }), "2027-01-01T02:30");
  assert.is((await scene.ok("GET", "q/status"))["oldestDueMs"], 60_000);
  const asking = [1, 2, 3].map(() => scene.ok("POST", "q/next", { take: 5 }));
  await Promise.all(asking);
  const [job, ...others] = await scene.drain("q");
  assert.equal(
    [job?.["id"], job?.["value"], job?.["attemptsLeft"], others],
    ["n@2027-01-01T02:30:00.000Z", "new", 0, []],
  );
  assert.equal((await scene.ok("GET", "q/schedules"))["schedules"], [
    {
      name: "n",
      cron: "30 2 * * *",
      timeZone: "UTC",
      catchUp: false,
      nextAtMs: Date.parse("2027-01-02T02:30Z"),
      priority: 4,
      value: "new",
    },
  ]);
  assert.is((await scene.ok("DELETE", "q/schedule?name=n"))["deleted"], true);
  assert.equal(
    [(await scene.ok("DELETE", "q/schedule?name=n"))["deleted"], scene.liveKeys.length],
    [false, 0],
  );
});

test("missed occurrences become one job, or one each with catchUp", async () => {
  for (const [catchUp, hours] of [
    [false, ["01"]],
    [true, ["01", "02", "03"]],
  ] as const) {
    const scene = sceneAt("2027-01-01T00:20Z");
    await declare(scene, { every: "1h", catchUp });
    scene.setWall("2027-01-01T03:20Z");
    assert.equal(
      await occurrences(scene),
      hours.map((hour) => `2027-01-01T${hour}:00`),
    );
    scene.setWall("2027-01-01T04:00Z");
    assert.equal(await occurrences(scene), ["2027-01-01T04:00"]);
  }
});

test("a fixed time runs once on the days on which summer time begins and ends", async () => {
  const timing = { cron: "30 2 * * *", timeZone: "Europe/Berlin" };
  const spring = ["2027-03-27T01:30", "2027-03-28T01:00", "2027-03-29T00:30"];
  assert.equal(await during(72, "2027-03-26T12:00Z", timing), spring);
  const autumn = ["2027-10-30T00:30", "2027-10-31T00:30", "2027-11-01T01:30"];
  assert.equal(await during(72, "2027-10-29T12:00Z", timing), autumn);
});

test("a fixed time runs at midnight if the clocks skip from before it to midnight", async () => {
  const inNuuk = (cron: string) =>
    during(72, "2027-03-26T12:00Z", { cron, timeZone: "America/Nuuk" });
  const [friday, midnight, sunday] = ["2027-03-27T01:30", "2027-03-28T01:00", "2027-03-29T00:30"];
  assert.equal(await inNuuk("30 23 * * *"), [friday, midnight, sunday]);
  assert.equal(await inNuuk("0,30 23 * * 6"), [midnight]);
  assert.equal(await inNuuk("30 22 * * 6"), ["2027-03-28T00:30"]);
  assert.equal(await inNuuk("*/30 23 * * 6"), []);
});

test("an hourly pattern runs in each hour that passes when summer time begins and ends", async () => {
  for (const day of ["2027-03-27", "2027-10-30"]) {
    const all = await during(6, `${day}T22:00Z`, { cron: "30 * * * *", timeZone: "Europe/Berlin" });
    assert.equal(
      all.map((each) => each.slice(11, 13)),
      ["22", "23", "00", "01", "02", "03"],
    );
  }
});

test("a backlog does not hold up a schedule, and a waiting taker gets its job in time", async () => {
  const scene = sceneAt("2027-01-01T00:00Z");
  await declare(scene, { every: "1s", priority: 1 });
  const waiting = scene.take("q", { wait: "1m" });
  await scene.run(1_000);
  assert.is((await waiting)?.["value"], "v");
  for (let at = 0; at < 100; at++) await scene.add("q", "backlog");
  scene.store.timeMs += 1_000;
  const two = [await scene.take("q"), await scene.take("q")];
  assert.ok(two.some((job) => job?.["value"] === "v"));
});

test("other times replace the next occurrence", async () => {
  const scene = sceneAt("2027-01-01T00:00:10Z");
  await declare(scene, { cron: "0 1 * * *" });
  assert.is(await declare(scene, { cron: "0 5 * * *" }), "2027-01-01T05:00");
  scene.setWall("2027-01-01T06:00Z");
  assert.equal(await occurrences(scene), ["2027-01-01T05:00"]);
});

test("a declaration by a clock that is behind repeats no occurrence", async () => {
  const scene = sceneAt("2027-01-01T00:00:10Z");
  await declare(scene, { every: "1d" });
  scene.setWall("2027-01-02T00:00Z");
  await occurrences(scene);
  scene.setWall("2027-01-01T12:00Z");
  assert.is(await declare(scene, { every: "1d" }), "2027-01-03T00:00");
});

test("a schedule whose rows a program has overwritten holds up no job", async () => {
  const scene = sceneAt("2027-01-01T00:00:10Z");
  await declare(scene, { every: "1m" });
  const key = [...scene.keys.keys()].find((each) => each.startsWith("q/due/")) ?? "";
  await scene.store.put(key, new TextEncoder().encode("nonsense"));
  scene.setWall("2027-01-01T00:05Z");
  await scene.add("q", "plain");
  assert.equal(
    (await scene.drain("q")).map((job) => job["value"]),
    ["plain"],
  );
});

test("a step may follow a single number", async () => {
  const nexts = {
    "0/5 * * * *": "01-01T00:05",
    "0 0/15 * * * *": "01-01T00:15",
    "0 0 1/1 * *": "01-02T00:00",
    "50,7/20 * * * *": "01-01T00:07",
    "0 0 1 FEB/3 *": "02-01T00:00",
    "0 0 * * 1/2": "01-03T00:00",
    "10-20/5 * * * *": "01-01T00:10",
  };
  for (const [cron, next] of Object.entries(nexts))
    assert.is(await declare(sceneAt("2027-01-01T00:01Z"), { cron }), `2027-${next}`, cron);
});

const warningOf = async (scene: JobScene, body: object) =>
  (await scene.ok("PUT", "q/schedule?name=n", { value: "v", ...body }))["warning"];

test("a schedule that wrong clocks have moved ahead gets a warning, whose advice works", async () => {
  for (const timing of [{ every: "1s" }, { cron: "0 0 * * *" }]) {
    const scene = sceneAt("2027-01-01T12:00Z");
    await declare(scene, timing);
    scene.setWall("2028-01-01T00:00Z");
    await occurrences(scene);
    scene.setWall("2027-12-31T23:59:30Z");
    assert.is(await warningOf(scene, timing), undefined);
    scene.setWall("2027-01-05T12:00Z");
    assert.match(String(await warningOf(scene, timing)), /before 2028-01-0.* unschedule/);
    await scene.ok("DELETE", "q/schedule?name=n");
    assert.is(await warningOf(scene, timing), undefined);
    scene.setWall("2027-01-06T00:00Z");
    assert.is((await occurrences(scene)).length, 1);
  }
});

test("a question mark is only accepted as a day", async () => {
  const scene = sceneAt("2027-01-01T00:00Z");
  for (const cron of ["0 12 * * ? *", "0 12 ? * 2 *", "0 12 * ? *"]) {
    const { status, json } = await scene.ask("PUT", "q/schedule?name=n", { value: "v", cron });
    assert.equal([status, json["field"], scene.store.rows.size], [400, "cron", 0], cron);
  }
  for (const cron of ["0 12 * * ?", "0 12 ? * *", "0 0 12 ? * *", "0 0 12 * * ?"])
    assert.is(await declare(scene, { cron }), "2027-01-01T12:00");
});

test("new times keep the missed occurrences of a schedule with catchUp", async () => {
  const cron = "0 * * * *";
  const missed = ["01", "02", "03"].map((hour) => `2027-01-01T${hour}:00`);
  for (const [timing, next] of [
    [{ cron, timeZone: "Etc/UTC" }, "01:00"],
    [{ every: "1h" }, "01:00"],
    [{ every: "1m" }, "03:21"],
  ] as const) {
    const scene = sceneAt("2027-01-01T00:20Z");
    await declare(scene, { cron, catchUp: true });
    scene.setWall("2027-01-01T03:20Z");
    assert.is(await declare(scene, { ...timing, catchUp: true }), `2027-01-01T${next}`);
    assert.equal((await occurrences(scene)).sort(), missed);
  }
});

test("new times are rejected while missed occurrences cannot become jobs at once", async () => {
  for (const [stored, count] of [
    [{ every: "1m" }, 180],
    [{ every: "1h", overlap: false }, 3],
  ] as const) {
    const scene = sceneAt("2027-01-01T00:20Z");
    await declare(scene, { ...stored, catchUp: true });
    scene.setWall("2027-01-01T03:20Z");
    const before = [...scene.store.rows.values()];
    const wanted = { value: "v", every: "1d", catchUp: true };
    const { status, json } = await scene.ask("PUT", "q/schedule?name=n", wanted);
    assert.equal([status, json["code"], json["outcome"]], [409, "conflict", "not_applied"]);
    assert.equal([...scene.store.rows.values()], before);
    assert.is((await occurrences(scene)).length, count);
    assert.is(await declare(scene, wanted), "2027-01-02T00:00");
  }
});

test("new times without catchUp drop the missed occurrences", async () => {
  const scene = sceneAt("2027-01-01T00:20Z");
  await declare(scene, { every: "1m", catchUp: true });
  scene.setWall("2027-01-01T03:20Z");
  assert.is(await declare(scene, { every: "1d" }), "2027-01-02T00:00");
  assert.equal(await occurrences(scene), []);
});

test("wrong times are rejected by name", async () => {
  const scene = sceneAt("2027-01-01T00:00Z");
  const cron = "0 0 * * *";
  const wrong = [
    ...[
      "",
      "daily",
      "61 * * * *",
      "61/5 * * * *",
      "0/0 * * * *",
      "/5 * * * *",
      "* * * *",
      "0 0 30 2 *",
      "2027-06-01T00:00:00",
      "* * * * * * 2027",
      5,
    ].map((text) => ["cron", { cron: text }] as const),
    ["cron", {}],
    ["cron", { cron, every: "1h" }],
    ["timeZone", { cron, timeZone: "Europe/Nowhere" }],
    ["timeZone", { cron, timeZone: "" }],
    ["timeZone", { every: "1h", timeZone: "UTC" }],
    ["every", { every: "1ms" }],
    ["id", { cron, id: "a" }],
  ] as const;
  for (const [field, body] of wrong) {
    const { status, json } = await scene.ask("PUT", "q/schedule?name=n", { value: "v", ...body });
    assert.equal([body, status, json["field"]], [body, 400, field]);
  }
  assert.is(scene.store.writes, 0);
});

testScene(
  "a schedule can be declared again after a program has deleted its state",
  async (scene) => {
    const put = () => scene.ok("PUT", "q/schedule?name=s", { every: "1s", value: "v" });
    await put();
    const key = [...scene.keys.keys()].find((each) => each.startsWith("q/due/"));
    await scene.ok("POST", "/v1/txn", { then: [{ op: "delete", key }] });
    await put();
    scene.store.timeMs += 1_000;
    assert.is((await scene.drain("q")).length, 1);
  },
);

test.run();
