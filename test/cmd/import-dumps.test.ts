/** `kv import` reads the dumps of other stores. The samples are from Consul 1.7, etcd 3.4 and Wrangler 4.86. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { heldLengthMax } from "../../cmd/transfer/dump-detection.ts";
import { importWallMs, importedPairs, importProblem, readImport } from "./import-reading.ts";

/** Each key with its bytes and its deadline, and all notes. */
async function imported(text: string, format?: string, leased: "keep" | "skip" = "keep") {
  const { puts, notes } = await readImport(text, { format, leased });
  const keys = puts.map(({ key, value, ttlMs, expiresAtMs }) => {
    const deadline = ttlMs ?? (expiresAtMs && `date+${expiresAtMs - importWallMs}`) ?? [];
    return [key, Buffer.from(value).toString("latin1"), deadline].flat().join("=");
  });
  return { keys, notes: notes.join("\n") };
}

const lines = (records: readonly object[]): string =>
  records.map((record) => `${JSON.stringify(record)}\n`).join("");

const expected = ["app/=", "app/bin=\0\xff\x01", "app/port=8080"];

test("an export of Consul is decoded, as a list and as lines", async () => {
  const records = [
    { key: "app/", flags: 0, value: "" },
    { key: "app/bin", flags: 0, value: "AP8B" },
    { key: "app/port", flags: 0, value: "ODA4MA==" },
  ];
  for (const text of [JSON.stringify(records, null, "\t"), lines(records)]) {
    const { keys, notes } = await imported(text);
    assert.equal(keys, expected);
    assert.match(notes, /^read as a dump of Consul; --format plain-json[^\n]*$/);
  }
  assert.match(
    (await imported(lines([{ ...records[1], flags: 42 }]))).notes,
    /not imported.*flags/,
  );
});

test("an answer of Consul's HTTP API is decoded, and its sessions are reported", async () => {
  const indexes = { LockIndex: 0, Flags: 0, CreateIndex: 15, ModifyIndex: 15 };
  const text = JSON.stringify([
    { ...indexes, Key: "app/", Value: null },
    { ...indexes, Key: "app/bin", Value: "AP8B", Session: "59094de3-8cdb-58eb-f314-e9a3f3de0a1c" },
    { ...indexes, Key: "app/port", Value: "ODA4MA==" },
  ]);
  const { keys, notes } = await imported(text);
  assert.equal(keys, expected);
  assert.match(notes, /1 key had a lease/);
  assert.match(await importProblem(text), /--keep-leased.*--skip-leased/);
  assert.match(
    await importedPairs(text, { key: "Key", value: "Value", prefix: "c/", leased: "keep" }),
    / c\/app\/port=8080$/,
  );
});

const header = '"header":{"cluster_id":14841639068965178418,"revision":5,"raft_term":2}';
const kvs = [
  '{"key":"YXBwLw==","create_revision":3,"mod_revision":3,"version":1}',
  '{"key":"YXBwL2Jpbg==","create_revision":4,"mod_revision":4,"version":1,"value":"AP8B","lease":7587899817347376906}',
  '{"key":"YXBwL3BvcnQ=","create_revision":2,"mod_revision":2,"version":1,"value":"ODA4MA=="}',
];
const page = (records: readonly string[], count = records.length): string =>
  `{${header},"kvs":[${records.join()}],"count":${count}}\n`;

test("a dump of etcd is decoded: from etcdctl, from the gateway, in pages and as lines", async () => {
  const gateway = page(kvs).replaceAll(/:(\d+)/g, ':"$1"');
  const pages = page(kvs.slice(0, 2)) + page(kvs.slice(2));
  for (const text of [page(kvs), gateway, pages, kvs.join("\n")]) {
    const { keys, notes } = await imported(text);
    assert.equal(keys, expected);
    assert.match(
      notes,
      /^read as a dump of etcd.*\n1 key had a lease and has no time to live now$/,
    );
  }
  assert.is(
    await importedPairs('{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"count":1}', {
      format: "dump",
    }),
    "a=1",
  );
});

test("a leased key of etcd is not made permanent without a flag", async () => {
  assert.match(await importProblem(page(kvs)), /--keep-leased.*--skip-leased/);
  assert.equal((await imported(page(kvs), undefined, "skip")).keys, ["app/=", "app/port=8080"]);
});

test("a dump of etcd that is empty, cut off or without values says so", async () => {
  assert.equal(await imported(`{${header}}`), { keys: [], notes: "" });
  assert.match((await imported(page(kvs.slice(1), 9))).notes, /has only 2 of 9 keys/);
  assert.match((await imported(page(kvs.slice(0, 1)))).notes, /--keys-only/);
  assert.match(
    await importProblem(page([kvs[0]?.replace("YXBwLw==", "/w==") ?? ""])),
    /key that is not UTF-8/,
  );
  const snapshot = Buffer.from("00000000000000000400000000000000edda0ced02000000", "hex");
  assert.match(await importProblem(snapshot), /is a snapshot of etcd/);
});

test("a file for wrangler kv bulk put keeps its bytes and its times", async () => {
  const now = importWallMs / 1_000;
  const { keys, notes } = await imported(
    JSON.stringify([
      { key: "a", value: "AP8B" },
      { key: "b", value: "AP8B", base64: true, metadata: { x: 1 } },
      { key: "c", value: "1", base64: false, expiration_ttl: 60 },
      { key: "d", value: "1", expiration: now + 90 },
      { key: "e", value: "1", expiration: now + 90, expiration_ttl: 60 },
      { key: "f", value: "1", expiration: now - 1 },
    ]),
  );
  assert.equal(keys, ["a=AP8B", "b=\0\xff\x01", "c=1=60000", "d=1=date+90000", "e=1=60000"]);
  assert.match(notes, /Wrangler.*\n.*metadata\n2 keys will expire\n1 key has expired/);
  const inMilliseconds = lines([{ key: "a", value: "1", expiration: importWallMs }]);
  assert.match(
    await importProblem(inMilliseconds, { format: "dump" }),
    /^1 .*Wrangler, but "expiration" is not a time in seconds/,
  );
});

test("the output of wrangler kv bulk get gives the values of the keys that exist", async () => {
  const local = { a: { value: "1" }, key: { value: "2" }, none: { value: null } };
  const remote = { a: "1", key: "2", none: null };
  const printed = (values: object): string => `${JSON.stringify(values, null, 2)}\n\nSuccess!\n`;
  for (const text of [printed(local), printed(remote), JSON.stringify(local, null, 2)]) {
    const { keys, notes } = await imported(text, text.includes("Success") ? undefined : "dump");
    assert.equal(keys, ["a=1", "key=2"]);
    assert.match(notes, /wrangler kv bulk get.*\nskipped 1 of 3 keys/);
  }
});

test("JSON that only resembles a dump is stored as 2b670db5 stored it, with a remark", async () => {
  const past = importWallMs / 1_000 - 60;
  const cases: readonly (readonly [json: unknown, keys: readonly string[]])[] = [
    [{ title: "Shop", menu: [{ key: "home" }] }, ["title=Shop", 'menu=[{"key":"home"}]']],
    [{ menu: [{ key: "home", label: "Home" }] }, ['menu=[{"key":"home","label":"Home"}]']],
    [{ a: [{ key: "x" }], b: [{ key: "y" }] }, ['a=[{"key":"x"}]', 'b=[{"key":"y"}]']],
    [{ dark: { value: "on" } }, ['dark={"value":"on"}']],
    [{ header: { revision: 3 }, count: 1 }, ['header={"revision":3}', "count=1"]],
    [[{ key: "mode", value: "test", flags: 0 }], ["mode=test"]],
    [[{ key: "mode", flags: "0", value: "test" }], ["mode=test"]],
    [[{ key: "name", value: "test", mod_revision: 3 }], ["name=test"]],
    [[{ key: "c", value: "10%", expiration: 20270101 }], ["c=10%"]],
    [[{ key: "c", value: "10%", expiration: past }], ["c=10%"]],
    [[{ key: "c", value: "10%", expiration: importWallMs }], ["c=10%"]],
    [[{ key: "c", value: "10%", expiration_ttl: 5 }], ["c=10%"]],
    [[{ key: "c", value: "10%", base64: true }], ["c=10%"]],
    [[{ key: "c", value: "test", base64: true, owner: "Ada" }], ["c=test"]],
  ];
  for (const [json, expectedKeys] of cases) {
    const { keys, notes } = await imported(JSON.stringify(json));
    assert.equal(keys, expectedKeys);
    assert.match(notes, "--format dump", JSON.stringify(json));
  }
});

test("one record of another form makes the whole file plain, wherever it stands", async () => {
  const fitting = { key: "a", flags: 0, value: "test" };
  for (const other of [
    { key: "b", flags: 0, value: "on" },
    { key: "b", value: "on" },
  ]) {
    for (const records of [
      [fitting, other],
      [other, fitting],
    ]) {
      for (const text of [JSON.stringify(records), lines(records)])
        assert.equal((await imported(text)).keys.sort(), ["a=test", "b=on"], text);
    }
  }
});

test("the first part of a long file decides, and a later line of another form is an error", async () => {
  const record = { key: "a", flags: 0, value: "test".repeat(1 << 17) };
  const start = Array.from({ length: heldLengthMax / record.value.length }, () => record);
  assert.match(
    await importProblem(lines([...start, { key: "b", value: "on" }])),
    new RegExp(`^${start.length + 1} does not have the form of a dump of Consul`),
  );
});

test("--format json never decodes, and --format dump decodes each record that resembles one", async () => {
  const exact = '[{"key":"a","flags":0,"value":"MQ=="}]';
  for (const format of ["json", "plain-json"]) {
    assert.is(await importedPairs(exact, { format }), "a=MQ==");
    assert.match(await importedPairs(page(kvs), { format }), /^header=.* kvs=.* count=3$/);
    assert.match(await importedPairs('{"items":[{"key":"a","value":"1"}]}', { format }), /^items=/);
  }
  assert.is(await importedPairs(exact, { formatOfName: "json" }), "a=1");
  const sorted = '[{"flags":0,"key":"a","value":"MQ=="},{"key":"b","value":"2"}]';
  assert.is(await importedPairs(sorted, { format: "dump" }), "a=1 b=2");
});

test("--format json warns about a possible dump, and plain-json does not", async () => {
  const dumps = [
    '[{"key":"a","flags":0,"value":"MQ=="}]',
    '[{"flags":0,"key":"a","value":"MQ=="}]',
    page(kvs),
    kvs.slice(1).join("\n"),
    lines([
      { key: "a", value: "1", expiration_ttl: 60 },
      { key: "b", value: "2" },
    ]),
    '{"a":"1"}\nSuccess!',
    '{"items":[{"key":"a","value":"1"}]}',
  ];
  for (const text of dumps) {
    const [warned, quiet] = [await imported(text, "json"), await imported(text, "plain-json")];
    assert.equal(warned.keys, quiet.keys);
    assert.match(warned.notes, /^warning: .*--format dump/, text);
    assert.not.match(quiet.notes, "--format", text);
  }
  const others = [
    "[]",
    '[{"key":"a","value":"MQ=="}]',
    '[{"key":"a","flags":0,"value":"MQ=="},{"key":"b","flags":0,"value":"on"}]',
    '{"header":{},"count":1}',
    '{"a":{"value":"1"}}',
    '{"items":[{"key":"a","value":"1"}],"total":1}',
    '{"items":[{"id":1}]}',
  ];
  for (const text of others) assert.not.match((await imported(text, "json")).notes, "--", text);
});

test("an edited dump of Consul is decoded only if it cannot be stored as it is written", async () => {
  const short = [
    { Key: "a", Flags: 0, Value: "MQ==" },
    { Key: "b", Flags: 0, Value: "" },
  ];
  const withNull = [
    { key: "a", flags: 0, value: "MQ==" },
    { flags: 0, key: "b", value: null },
  ];
  for (const records of [short, withNull]) {
    for (const text of [JSON.stringify(records), lines(records)])
      assert.is(await importedPairs(text), "a=1 b=", text);
  }
  assert.is(await importedPairs(lines(short), { key: "Key", value: "Value" }), "a=MQ== b=");
  assert.match(await importedPairs(lines(short), { key: "Key" }), 'a={"Flags":0,"Value":"MQ=="}');
  assert.match(
    await importProblem(lines([...withNull, { key: "c", flags: 0, value: "on" }])),
    "has no value",
  );
});

test("JSON that is no dump is refused by name with --format dump, and read without it", async () => {
  const text = '[{"key":"a","flags":0,"value":"hello!"}]';
  assert.match(
    await importProblem(text, { format: "dump" }),
    /dump of Consul, but a value is not base64.*--format plain-json/,
  );
  assert.is(await importedPairs(text), "a=hello!");
  assert.is(
    await importedPairs('{"a":{"value":"1"}}', { format: "plain-json" }),
    'a={"value":"1"}',
  );
  assert.is(
    await importedPairs('{"header":{"title":"x"},"count":1}'),
    'header={"title":"x"} count=1',
  );
  assert.is(
    await importedPairs("key,value,mod_revision,expiration\nYQ==,1,2,3", { value: "value" }),
    "YQ===1",
  );
});

test("a list of records inside an object is found, and the rest is reported", async () => {
  const items = [{ key: "a", value: "1" }];
  assert.is(await importedPairs(JSON.stringify({ items })), "a=1");
  const { keys, notes } = await imported(
    JSON.stringify({ ok: true, data: { items, next: 2 } }),
    "dump",
  );
  assert.equal(keys, ["a=1"]);
  assert.match(notes, /read the list "?data.items"?, and skipped ok, data.next/);
  assert.match(
    await importProblem(JSON.stringify({ items, old: items }), { format: "dump" }),
    /several lists.*items, old/,
  );
  const users = '{"items":[{"id":7,"name":"Ada"}]}';
  assert.is(await importedPairs(users, { key: "id", value: "name" }), "7=Ada");
  assert.match((await imported(users)).notes, /not split into keys without --key NAME: items/);
});

test("a listing of kv that is not complete says so", async () => {
  const listing = (row: object, more: boolean) =>
    JSON.stringify({ rows: [row], more, revision: 2 });
  assert.match((await imported(listing({ key: "a", value: "1" }, true))).notes, /only a part/);
  assert.match(
    await importProblem(listing({ key: "a", revision: 2 }, false)),
    /without --keys-only/,
  );
});

test.run();
