/** The dates of keys in the files of `kv export` and `kv import`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { lineOf } from "../../cmd/transfer/entry.ts";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { dateMsMax } from "../../server/state/commands/dates.ts";
import { importProblem, importWallMs, readImport } from "./import-reading.ts";

const [pastMs, futureMs] = [importWallMs - 1, importWallMs + 5_000];

const line = (key: string, expiresAtMs: number, ttlMs = 60_000): string =>
  lineOf({ key, value: Buffer.from("v"), contentType: null, ttlMs, expiresAtMs });

async function deadlinesIn(input: string, holdsDates = false, value?: string) {
  const { puts, notes } = await readImport(input, { holdsDates, ...(value && { value }) });
  return { keys: puts.map(({ key, ttlMs, expiresAtMs }) => [key, ttlMs, expiresAtMs]), notes };
}

test("a date replaces the time to live, and past dates are skipped and counted", async () => {
  assert.equal(await deadlinesIn(line("a", pastMs) + line("b", futureMs) + line("c", pastMs)), {
    keys: [["b", undefined, futureMs]],
    notes: ["2 keys are past their dates and were skipped; --hold-dates imports such keys"],
  });
});

test("--hold-dates uses the time to live, at most the longest one", async () => {
  const far = line("b", dateMsMax, dateMsMax - importWallMs);
  assert.equal(await deadlinesIn(line("a", pastMs) + far, true), {
    keys: [
      ["a", 60_000, undefined],
      ["b", ttlMsMax, undefined],
    ],
    notes: ["2 keys have a time to live in place of a date"],
  });
});

test("--hold-dates does not count a key without time left as imported", async () => {
  const { keys, notes } = await deadlinesIn(line("a", pastMs, 1), true);
  assert.equal(keys, []);
  assert.match(notes.join(), /^1 key had no time left .* remove its "ttlMs" and "kvExpiresAtMs"$/);
});

test("CSV and a listing keep a date too", async () => {
  const rows = [
    { key: "a", value: "v", ttlMs: 9, expiresAtMs: futureMs },
    { key: "b", value: "v", ttlMs: 9 },
  ];
  const csv = `key,value,ttlMs,KVEXPIRESATMS\na,v,9,${futureMs}\nb,v,9,\n`;
  for (const input of [csv, JSON.stringify({ rows, more: false, revision: 1 })])
    assert.equal((await deadlinesIn(input)).keys, [
      ["a", undefined, futureMs],
      ["b", 9, undefined],
    ]);
});

test("the columns expiresAt and expiresAtMs of an application delete nothing", async () => {
  const input = `key,value,expiresAt,expiresAtMs\na,v,${pastMs},${pastMs}\n`;
  assert.match(await importProblem(input), /^2 would lose expiresAt, expiresAtMs; rename/);
  assert.equal(await deadlinesIn(input, false, "value"), {
    keys: [["a", undefined, undefined]],
    notes: [
      "not imported, because there is a value: expiresAt, expiresAtMs",
      'the dates in expiresAt, expiresAtMs are lost; if keys must expire at such a date, rename its field to "kvExpiresAtMs"',
    ],
  });
});

test("a wrong date is an error, and does not count as past", async () => {
  const file = (date: unknown) => `key,value,kvExpiresAtMs\na,v,${String(date)}\n`;
  for (const date of [
    futureMs / 1_000,
    -1,
    0,
    dateMsMax + 1,
    "2030-01-01",
    "2030-01-31T12:00",
    "2030-02-30T12:00Z",
  ])
    assert.match(
      await importProblem(file(date)),
      /^2 is wrong: "kvExpiresAtMs" is \S+; use milliseconds/,
    );
  assert.match(
    await importProblem(file(futureMs), { holdsDates: true }),
    /^2 has a date, but no "ttlMs"/,
  );
});

const withDate = (date: string | number, column = "kvExpiresAtMs") =>
  deadlinesIn(`key,value,${column}\na,v,${date}\n`, false, "value");

test("a date may be ISO 8601, or a number with all its digits", async () => {
  for (const date of ["2030-01-31T12:00:00Z", "2030-01-31T13:00+01:00", "1.896091200000E+12"])
    assert.equal(await withDate(date), {
      keys: [["a", undefined, Date.UTC(2030, 0, 31, 12)]],
      notes: [],
    });
});

test("a rounded date and a date in another column get a note", async () => {
  assert.match((await withDate("1.89346E+12")).notes.join(), "1.89346E+12 may be rounded");
  assert.match((await withDate(futureMs, "expires_at")).notes.join(), /lost.*kvExpiresAtMs/);
});

test("--hold-dates is not advised for a file that it would reject", async () => {
  assert.match((await withDate(pastMs)).notes.join(), /skipped; to keep such a key, change/);
});

test("a date may have a space and a short offset, but needs a time zone", async () => {
  for (const time of [" 12:00:00+00", " 12:00:00.000000+00:00", "T13:00:00+0100", " 08:30 -0330"])
    assert.equal((await withDate(`2030-01-31${time}`)).keys, [
      ["a", undefined, Date.UTC(2030, 0, 31, 12)],
    ]);
  for (const time of [" 12:00:00", " 12:00+1", " 12:00+010", " 12:00+01:", " 12:00+25"])
    assert.match(
      await importProblem(`key,value,kvExpiresAtMs\na,v,2030-01-31${time}\n`),
      "is wrong",
    );
});

test("if a date or a time to live becomes a part of the value, a note says that the keys do not expire", async () => {
  for (const name of ["kvExpiresAtMs", "KVEXPIRESATMS", "ttlMs", "ttl"]) {
    const { keys, notes } = await deadlinesIn(`key,name,${name}\na,Ada,${futureMs}\n`);
    assert.equal(keys, [["a", undefined, undefined]]);
    assert.match(notes.join(), /the keys do not expire.*--value NAME/);
  }
  assert.is((await deadlinesIn("key,name,settled\na,Ada,1\n")).notes.length, 1);
});

test.run();
