/** `/v1/series` without a node: the routes over rows in memory. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { asJson, client } from "../../asker.ts";

const path = "/v1/series";

function scene() {
  const { ask, store } = client();
  store.timeMs = Date.UTC(2026, 0, 1, 12);
  const add = (...values: object[]) => ask("POST", path, asJson({ values }));
  const lines = (body: string) =>
    ask("POST", path, { headers: { "content-type": "text/plain" }, body });
  const read = async (query: string) => (await ask("GET", `${path}?${query}`)).json;
  return { ask, store, add, lines, read, nowMs: store.timeMs };
}

const one = { count: 1, min: 2, max: 2, sum: 2, squares: 4 };

test("several series in one request, and null for one that does not exist", async () => {
  const { add, read, nowMs } = scene();
  const { status, json } = await add({ name: "a", value: 2 }, { name: "b", value: 3 });
  assert.equal([status, json["added"]], [200, 2]);
  const found = await read("name=a&name=none&from=-20m&points=10");
  assert.equal(found["step"], "2m");
  assert.equal(found["series"], { a: [{ time: nowMs, ...one }], none: null });
  assert.equal(Object.keys((await read("prefix="))["series"] as object), ["a", "b"]);
});

test("a time without values is left out, or zero for events", async () => {
  const { add, read, nowMs } = scene();
  await add({ name: "degrees", value: 2 }, { name: "visits", value: 2, count: true });
  const { series } = (await read("prefix=&from=-20s&points=2")) as {
    series: Record<string, { time: number; count: number }[]>;
  };
  const countsOf = (name: string) => series[name]?.map(({ time, count }) => [time - nowMs, count]);
  assert.equal(countsOf("degrees"), [[0, 1]]);
  assert.equal(countsOf("visits"), [
    [-20_000, 0],
    [-10_000, 0],
    [0, 1],
  ]);
});

test("late values count, and early ones are refused with a reason", async () => {
  const { add, read, store, nowMs } = scene();
  assert.is((await add({ name: "a", value: 2, time: nowMs - 86_400_000 * 700 })).status, 200);
  assert.is((await add({ name: "a", value: 2, time: nowMs + 59_000 })).status, 200);
  const early = await add({ name: "a", value: 1 }, { name: "a", value: 2, time: nowMs + 61_000 });
  assert.equal([early.status, early.json["field"]], [400, "values[1].time"]);
  assert.match(String(early.json["detail"]), "is 61 seconds ahead of this node's clock");
  const old = await add({ name: "a", value: 2, time: nowMs - 86_400_000 * 731 });
  assert.match(String(old.json["detail"]), "is older than 730 days");
  assert.is(store.writes, 2);
  const { series } = (await read("name=a&from=-729d&to=2027-01-01&points=1000")) as {
    series: { a: unknown[] };
  };
  assert.is(series.a.length, 2);
});

test("a time can be relative to the clock of the node, or a date", async () => {
  const { add, read, nowMs } = scene();
  const times = ["-5m", "now", "2026-01-01T11:50Z", nowMs - 60_000];
  const { status } = await add(...times.map((time) => ({ name: "a", value: 2, time })));
  assert.is(status, 200);
  const { series } = (await read("name=a&from=-20m&points=20")) as {
    series: { a: { time: number }[] };
  };
  const minutes = series.a.map(({ time }) => (time - nowMs) / 60_000);
  assert.equal(minutes, [-10, -5, -1, 0]);
  for (const time of [0, -5, "5m", "", "later"]) {
    const wrong = await add({ name: "a", value: 2, time });
    assert.equal([wrong.status, wrong.json["field"]], [400, "values[0].time"], String(time));
  }
});

test("lines as istatd takes them", async () => {
  const { lines, read, nowMs } = scene();
  const seconds = nowMs / 1_000;
  const body = `a 2\n*visits ${seconds} 2\n\nb ${seconds} 5 13 2 3 2\r\n`;
  assert.is((await lines(body)).json["added"], 3);
  const { series } = await read("prefix=&from=2026-01-01T12:00Z&points=1");
  const both = { count: 2, min: 2, max: 3, sum: 5, squares: 13 };
  assert.equal(series, {
    a: [{ time: nowMs, ...one }],
    b: [{ time: nowMs, ...both }],
    visits: [{ time: nowMs, ...one }],
  });
  for (const [wrong, detail] of [
    ["a", "line 1 has 0 numbers"],
    ["a 1\nb x", '`line 2` is "x"'],
    ["a 1 2 3", "line 1 has 3 numbers"],
    ["a 0 2", '`line 1` is "0"; use seconds since 1970'],
  ] as const) {
    const { status, json } = await lines(wrong);
    assert.is(status, 400, wrong);
    assert.match(String(json["detail"]), detail);
  }
});

test("a time in another unit or order is refused with the right one", async () => {
  const { ask, add, lines, nowMs } = scene();
  const seconds = nowMs / 1_000;
  const inMs = `use milliseconds since 1970, such as ${nowMs}`;
  const order = "NAME TIME VALUE: first the time, in seconds since 1970";
  for (const [asked, detail] of [
    [ask("GET", `${path}?name=a&from=${seconds}&to=${seconds + 60}`), inMs],
    [ask("GET", `${path}?name=a&from=${seconds}`), inMs],
    [ask("GET", `${path}?name=a&to=${seconds}`), inMs],
    [add({ name: "a", value: 2, time: seconds }), inMs],
    [lines(`a 42 ${seconds}`), order],
    [lines(`a 9000000000 ${seconds}`), order],
    [lines(`a ${nowMs} 42`), order],
    [lines(`a -1 ${seconds}`), "seconds since 1970 as the time, before the value"],
  ] as const) {
    assert.match(String((await asked).json["detail"]), detail);
  }
  const { json } = await lines(`a ${seconds} 5\na ${seconds - 9_000} ${seconds}`);
  assert.match(String(json["detail"]), `line 2 looks like a time; a line is ${order}`);
  assert.is((await lines(`a ${seconds} 5\na ${seconds} ${seconds - 9_000}`)).status, 200);
  assert.is((await ask("GET", `${path}?name=a&from=1`)).status, 200);
});

test("a year or a date in digits as the end is refused, and not read as a time in 1970", async () => {
  const { ask } = scene();
  for (const range of ["from=2025&to=2026", "from=20251101&to=20251201", "to=20251201"]) {
    const { json } = await ask("GET", `${path}?name=a&${range}`);
    assert.is(json["field"], "to", range);
    assert.match(String(json["detail"]), "milliseconds since 1970");
  }
  assert.is((await ask("GET", `${path}?name=a&from=1`)).status, 200);
});

test("a day that does not exist is refused, and one before 1970 is not a relative time", async () => {
  const { ask, add } = scene();
  for (const time of [
    "2025-02-29",
    "2025-04-31T10:00Z",
    "2025-02-30T00:00%2B01:00",
    "2025-13-01",
  ]) {
    assert.is((await ask("GET", `${path}?name=a&from=${time}`)).json["field"], "from", time);
  }
  for (const time of ["2024-02-29", "2025-03-01T00:30%2B01:00", "1970-01-01"]) {
    assert.is((await ask("GET", `${path}?name=a&from=${time}`)).status, 200, time);
  }
  const old = await add({ name: "a", value: 2, time: "1969-12-31T23:00Z" });
  assert.match(String(old.json["detail"]), "older than 730 days");
});

test("names in pages, and deletions by name and by prefix", async () => {
  const { ask, add, read } = scene();
  await add(...["cpu/1", "cpu/2", "cpu/3", "visits"].map((name) => ({ name, value: 1 })));
  const first = await read("names&prefix=cpu/&limit=2");
  assert.equal(first["names"], ["cpu/1", "cpu/2"]);
  assert.equal((await read(`names&prefix=cpu/&cursor=${String(first["cursor"])}`))["names"], [
    "cpu/3",
  ]);
  assert.is((await ask("DELETE", `${path}?name=cpu/1`)).json["deleted"], 1);
  assert.is((await ask("DELETE", `${path}?prefix=cpu/`)).json["deleted"], 2);
  assert.equal((await read("names"))["names"], ["visits"]);
});

test("levels are lengthened, and never shortened", async () => {
  const { ask, store } = scene();
  const levelsPath = `${path}/levels`;
  const lengthen = (levels: object) => ask("POST", levelsPath, asJson({ levels }));
  const atFirst = { "10s": "1d", "5m": "30d", "1h": "730d" };
  assert.equal((await ask("GET", levelsPath)).json, { levels: atFirst });
  assert.equal((await lengthen({ "10s": "7d", "1h": "1000d" })).json, { revision: 2 });
  const longer = { ...atFirst, "10s": "7d", "1h": "1000d" };
  assert.equal((await ask("GET", levelsPath)).json, { levels: longer });
  assert.is((await lengthen({ "10s": "7d" })).status, 200, "a repeated request changes nothing");
  const { writes } = store;
  for (const [levels, detail] of [
    [{ "10s": "6d" }, '`levels.10s` is "6d"; use a time from 7d, as it is now, to 14d'],
    [{ "5m": "731d" }, '`levels.5m` is "731d"; use a time from 30d, as it is now, to 730d'],
    [{ "10s": "8d", "1h": "1d" }, '`levels.1h` is "1d"; use a time from 1000d'],
    [{ "1m": "1d" }, "`levels.1m` is not a known field here; the fields are 10s, 5m, 1h"],
    [{ "10s": "long" }, '`levels.10s` is "long"; use a duration'],
    [{}, "no level is named; the levels are 10s, 5m, 1h"],
  ] as const) {
    const { status, json } = await lengthen(levels);
    assert.equal([status, json["outcome"]], [400, "not_applied"]);
    assert.match(String(json["detail"]), detail);
  }
  assert.equal((await ask("GET", levelsPath)).json, { levels: longer });
  assert.is(store.writes, writes);
});

test("wrong requests are refused, with the field that is wrong", async () => {
  const { ask, add, store } = scene();
  const refused = async (asked: ReturnType<typeof ask>, field: string) => {
    const { status, json } = await asked;
    assert.equal([status >= 400 && status < 500, json["field"]], [true, field]);
  };
  await refused(add(), "values");
  await refused(add({ name: "a b", value: 1 }), "values[0].name");
  await refused(add({ name: "x".repeat(201), value: 1 }), "values[0].name");
  await refused(add({ name: "a" }), "values[0].value");
  await refused(add({ name: "a", value: 1e101 }), "values[0]");
  await refused(add({ name: "a", bucket: { ...one, count: 0 } }), "values[0].count");
  await refused(add({ name: "a", value: 1, time: 1.5 }), "values[0].time");
  await refused(add(...Array.from({ length: 1_001 }, () => ({ name: "a", value: 1 }))), "values");
  // A text would be sent with a type.
  await refused(ask("POST", path, { body: new TextEncoder().encode("a 1") }), "content-type");
  for (const [query, field] of [
    ["", "name"],
    ["name=", "name"],
    ["name=a&prefix=b", "prefix"],
    ["name=a&from=yesterday", "from"],
    ["name=a&from=now&to=-1h", "from"],
    ["name=a&points=1001", "points"],
    ["name=a&limit=3", "names"],
    ["names&from=-1h", "from"],
  ] as const) {
    await refused(ask("GET", `${path}?${query}`), field);
  }
  await refused(ask("DELETE", path), "name");
  assert.is(store.writes, 0);
});

test.run();
