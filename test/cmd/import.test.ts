/** What `kv import` understands of the files that people have. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { PendingCallWriter } from "../../cmd/transfer/pending-calls.ts";
import { UsageError } from "../../node/process/exit.ts";
import { BatchWriter, StoreRefused } from "../../cmd/transfer/batches.ts";
import { lineOf, type Put } from "../../cmd/transfer/entry.ts";
import { runImport } from "../../cmd/transfer/import.ts";
import { lineLengthMax } from "../../cmd/transfer/json-records.ts";
import { startBytes } from "../../cmd/transfer/text-source.ts";
import { badRequest } from "../../server/store/failure.ts";
import { Random } from "../raft/random.ts";
import { importedPairs, importProblem, readImport } from "./import-reading.ts";

test("CSV is understood with every separator, line end, mark and title", async () => {
  const expected = "a=Müller, J. b=007";
  for (const text of [
    'key,value\na,"Müller, J."\nb,007\n',
    "key;value\r\na;Müller, J.\r\n\r\nb;007",
    "\ufeffkey\tvalue\ra\tMüller, J.\rb\t007\r",
    'Key , VALUE\na, "Müller, J."\nb, 007\n',
    "sep=;\r\nkey;value\r\na;Müller, J.\r\n;;\r\nb;007;\r\n",
    'All "users"\n\nkey,value,\na,"Müller, J.",\nb,007,\n',
    'value,key\n"Müller, J.",a\nvalue,key\n007,b',
  ]) {
    assert.is(await importedPairs(text), expected, text);
  }
  assert.is(await importedPairs('a;"1\r\n2"\nb;3', { columns: ["key", "value"] }), "a=1\r\n2 b=3");
});

test("a byte order mark is recognized, and other encodings are named and not guessed", async () => {
  const text = "key;value\na;Müller €\n";
  assert.is(await importedPairs(Buffer.from(`\ufeff${text}`, "utf16le")), "a=Müller €");
  assert.is(await importedPairs(Buffer.from(`\ufeff${text}`, "utf16le").swap16()), "a=Müller €");
  const unmarked = Buffer.from(text, "utf16le");
  assert.is(await importedPairs(unmarked, { encoding: "utf-16le" }), "a=Müller €");
  assert.match(await importProblem(unmarked), /no byte order mark.*--encoding utf-16le/);
  assert.match(await importProblem(unmarked.swap16()), /no byte order mark.*--encoding utf-16be/);
  assert.is(await importedPairs("a,\0\ufffd\n", { columns: ["key", "value"] }), "a=\0\ufffd");
  const windows = Buffer.from("key;value\na;1\nb;M\xfcller\n", "latin1");
  assert.match(await importProblem(windows), /^3 is not UTF-8;.*--encoding windows-1252/);
  assert.is(await importedPairs(windows, { encoding: "windows-1252" }), "a=1 b=Müller");
});

test("a byte order mark outranks the flag, and UTF-32 is named", async () => {
  const text = "\ufeffkey,value\nb,Müller\n";
  assert.is(await importedPairs(Buffer.from(text), { encoding: "latin1" }), "b=Müller");
  const bigEndian = Buffer.from(text, "utf16le").swap16();
  assert.is(await importedPairs(bigEndian, { encoding: "utf-16" }), "b=Müller");
  assert.match(await importProblem(Buffer.from("fffe00006b000000", "hex")), "is UTF-32");
});

test("of a line that is not UTF-8, no part is imported, and an earlier mistake comes first", async () => {
  const long = `z,${"x".repeat(startBytes)}`;
  for (const [rows, expected] of [
    ["a,12\xff", /^3 is not UTF-8/],
    ['a,"1\n2\xff"', /^3 is not UTF-8/],
    ["a,1\rb,\xff", /^4 is not UTF-8/],
    ["a,1,2\nb,\xff", /^3 has 3 cells/],
  ] as const) {
    const bytes = Buffer.from(`key,value\n${long}\n${rows}\n`, "latin1");
    for (const chunkBytes of [1, 4, 1_000]) {
      assert.match(await importProblem(bytes, {}, chunkBytes), expected);
    }
  }
});

test("the wrong line is named in every encoding, however the file is cut", async () => {
  const start = `\ufeffkey,value\r\nz,${"ä".repeat(startBytes)}\r\na,😀\r\nb,`;
  for (const [bytes, expected] of [
    [
      Buffer.from(`${start}\ud800x\r\nc,1\r\n`, "utf16le"),
      /^4 is not UTF-16LE; the input is damaged/,
    ],
    [Buffer.from(`${start}12`, "utf16le").subarray(0, -1), /^4 is not UTF-16LE/],
    [Buffer.concat([Buffer.from(start), Buffer.from("\xf0\n\nc,1", "latin1")]), /^4 is not UTF-8/],
    [Buffer.from(`${start}😀`).subarray(0, -1), /^4 is not UTF-8/],
  ] as const) {
    for (const chunkBytes of [3, 1_000_000])
      assert.match(await importProblem(bytes, {}, chunkBytes), expected);
  }
});

test("JSON is understood as lines, as a list, as an object, and as a listing of kv", async () => {
  const expected = 'a=1 b={"n":12345678901234567890}';
  const b = '{"n":12345678901234567890}';
  for (const text of [
    `{"key":"a","value":"1"}\n\n{"key":"b","value":${b}}\n`,
    `{"key":"a","value":"1"}\r{"key":"b","value":${b}}`,
    `[\n{"key":"a","value":1},\n{"key":"b","value":${b}}\n]`,
    `[{"key":"a","value":1},{"key":"b","value":${b}}]`,
    `{"a":1,"b":${b}}`,
    `{\n  "a": 1,\n  "b": ${b}\n}\n`,
    `{"rows":[{"key":"a","value":"1"},{"key":"b","value":${b}}],"more":false,"revision":7}\n`,
  ]) {
    assert.is(await importedPairs(text), expected, text);
  }
});

test("null in an object of keys and values is stored as JSON", async () => {
  const { puts } = await readImport('{"name":"shop","license":null}');
  assert.equal(
    puts.map(({ key, value, contentType }) => [key, Buffer.from(value).toString(), contentType]),
    [
      ["name", "shop", "text/plain; charset=utf-8"],
      ["license", "null", "application/json"],
    ],
  );
});

test("a lone object with a member `key` and without a value is refused, unless it is clear", async () => {
  const settings = { name: "shop", key: "abc123", port: 80 };
  for (const input of [JSON.stringify(settings), JSON.stringify(settings, null, 2)]) {
    assert.match(await importProblem(input), /^ may be one record or 3 keys.*--key key.*jq/);
    assert.is(await importedPairs(input, { key: "key" }), 'abc123={"name":"shop","port":80}');
    assert.is(await importedPairs(input, { value: "port" }), "abc123=80");
  }
  const clear: [input: string, pairs: string][] = [
    ['{"key":"a","value":"1"}', "a=1"],
    ['{"key":"a","valueBase64":"MQ=="}', "a=1"],
    ['[{"key":"a","n":1}]', 'a={"n":1}'],
    ['{"key":"a","n":1}\n{"key":"b","n":2}', 'a={"n":1} b={"n":2}'],
    ['{"key":"YQ==","create_revision":1,"mod_revision":1,"version":1}', "a="],
    ['{"key":{"path":"a"},"port":80}', 'key={"path":"a"} port=80'],
  ];
  for (const [input, pairs] of clear) assert.is(await importedPairs(input), pairs);
});

test("the mistake in a JSON document is named with its line", async () => {
  const wrong: [input: string, says: string][] = [
    ['{\n  "a": 1,\n\n  "b": 2,\n}\n', "line 4 has a comma before }"],
    ['\r\n[\r\n{"key":"a","value":"],"},\r\n]', "line 3 has a comma before ]"],
    ['{\n"a": [1, {}, []]\n"b": 2\n}', 'line 3 cannot continue with "b": 2;'],
    ["{\n// note\n}", "line 2 cannot continue with // note;"],
    ['{\n"a": "x\\qy"}', 'line 2 cannot continue with "x\\qy"};'],
    ['{\n"a": 1\n]', "line 3 cannot continue with ];"],
    ["{\n}\n{\n}", "line 3 cannot continue with {;"],
    ['{\n"a": [-1.5e3, true,\nnull', "it ends early, in line 3"],
  ];
  for (const [input, says] of wrong)
    assert.match(await importProblem(input), ` is not valid JSON: ${says}`);
});

test("a table without a column for the value gives objects", async () => {
  const { puts, notes } = await readImport("id,name,city\n7,Ada,London\n", { key: "id" });
  assert.is(Buffer.from(puts[0]?.value ?? []).toString(), '{"name":"Ada","city":"London"}');
  assert.is(puts[0]?.contentType, "application/json");
  assert.equal(notes, ["each value is a JSON object of: name, city"]);
  assert.is(
    await importedPairs("id,name,city\n7,Ada,London", { key: "id", value: "name" }),
    "7=Ada",
  );
});

test("leases and columns that the flags leave out are reported", async () => {
  const { puts, notes } = await readImport(
    '{"key":"a","value":"1","lease":7,"revision":9,"colour":"red"}',
    { value: "value", leased: "keep" },
  );
  assert.equal(notes, [
    "not imported, because there is a value: revision, colour",
    "1 key had a lease and has no time to live now",
  ]);
  assert.equal([puts[0]?.lease, puts[0]?.ttlMs], [undefined, undefined]);
});

test("keys that are repeated are counted, because only their last value remains", async () => {
  const { notes } = await readImport("name,id\nAda,1\nBob,2\nAda,3\nAda,4\n", { key: "name" });
  assert.match(notes.join(), /2 values were replaced, because keys are repeated, such as "?Ada/);
  assert.match(
    (await readImport('{"a":"\\":","b":{"a":1},"a":2}')).notes.join(),
    /^1 value was replaced/,
  );
  assert.equal((await readImport("key,value\na,1\nb,1\n")).notes, []);
});

test("a misspelled field for the key is refused, even if there is one record only", async () => {
  const record = '{"email":"ada@example.org","name":"Ada"}';
  for (const input of [record, `${record}\n${record}`, `[${record}]`]) {
    assert.match(await importProblem(input, { key: "mail" }), /has no field "mail"/);
  }
  assert.is(await importedPairs('{"a":"1","b":"2"}'), "a=1 b=2");
});

test("a misspelled field for the value is refused", async () => {
  for (const input of [
    "key,name\na,Ada",
    '{"key":"a","name":"Ada"}',
    '{"key":"a","valueBase64":"AA=="}',
  ]) {
    assert.match(
      await importProblem(input, { value: "nmae" }),
      /has no field "nmae".*there are key, /,
    );
  }
});

test("keys that will expire are reported, and an empty key gets no prefix", async () => {
  const { notes } = await readImport("name,ttl,value\nwww,1,x\nmail,,y", {
    key: "name",
    ttlColumn: "ttl",
  });
  assert.equal(notes, ['1 key will expire, because "ttl" is read as the time to live']);
  for (const input of ["key,value\n,x", '{"":"x"}']) {
    assert.match(await importProblem(input, { prefix: "p/" }), /`key` is empty/);
  }
});

test("the time to live in a line of an export needs no remark", async () => {
  const line = '{"key":"a","value":"x","contentType":null,"ttlMs":5000}';
  assert.equal((await readImport(line, {})).notes, []);
});

test("the index keys of pending calls are stored last, and not after wrong input", async () => {
  const due = "show///due.call.00000000000001{show/a}/alarm/x";
  const others = ["show///{show/a}/alarm/x", "show/a"];
  const stored: string[] = [];
  const writer = new PendingCallWriter({
    ...{ count: 0, line: 3 },
    add: async ({ key }) => void stored.push(key),
    flush: async () => void stored.push("flush"),
  });
  for (const [at, key] of [due, ...others].entries()) {
    await writer.add({ key, value: new Uint8Array(), contentType: null }, at + 1);
  }
  await writer.flush();
  assert.equal([stored, writer.line, writer.firstLineFor(4)], [[...others, "flush"], 1, 1]);
  assert.not(writer.hasOnlyCallsLeft);
  await writer.finish();
  assert.equal([stored.slice(3), writer.hasOnlyCallsLeft], [["flush", due, "flush"], true]);
});

test("the time until a job is due is reported as left out if the key is no job", async () => {
  const { puts, notes } = await readImport("key,value,dueInMs\na,x,5\nb,y,soon");
  assert.equal(notes, ["not imported, because there is a value: dueInMs"]);
  assert.not.ok(puts.some((put) => "dueInMs" in put));
  const job = await readImport('{"key":"q/due/00000000000001-a","value":"{}","dueInMs":5}');
  assert.equal([job.puts[0]?.dueInMs, job.notes], [5, []]);
});

test("a field or a flag that loses against another one is reported", async () => {
  const both = '{"key":"a","value":"1","valueBase64":"Mg==","ttl":5,"ttlMs":9}';
  assert.match(
    (await readImport(both, { value: "value" })).notes.join(),
    /not imported.*: value, ttl,/,
  );
  assert.match(
    (await readImport("[]", { separator: ";" })).notes.join(),
    /--separator has no effect/,
  );
  assert.match((await readImport("key, value\na, 1")).notes.join(), /spaces around the cells/);
});

test("a column without a name is skipped, and a name may have a line break", async () => {
  const { notes } = await readImport(",key,value\n0,a,x\n");
  assert.equal(notes, ["skipped column 1, because it has no name"]);
  assert.is(await importedPairs('"","key","value"\n"1","a","x"\n'), "a=x");
  assert.is(await importedPairs('key,"net\nprice"\na,1'), 'a={"net\\nprice":"1"}');
  assert.is(
    await importedPairs('Title\n"net\r\nprice";key;value\r\n1;a;x', { value: "value" }),
    "a=x",
  );
  assert.match(await importProblem('key,"net\nprice"\na,1,2'), /^3 has 3 cells/);
});

test("a quote inside a cell is text, unless the cell may have swallowed others", async () => {
  assert.is(
    await importedPairs('key\tvalue\na\t{"x":1}\nb\t"Hi" I said\nc\t"1\t2"'),
    'a={"x":1} b="Hi" I said c=1\t2',
  );
  assert.is(await importedPairs('key,value\na,5" pipe\nb,"""q"""'), 'a=5" pipe b="q"');
  for (const input of [
    'key,value\na,"1\nb,"2"',
    'key\tvalue\na\t"1\nb\t"2"',
    'key,value\na, "1"',
  ]) {
    assert.match(await importProblem(input), /^2 has a quote inside a cell/);
  }
});

test("a CRLF inside a cell counts as one line", async () => {
  const text = 'key,value\r\na,"1\r\n2"\r\nb,3';
  assert.match(await importProblem(`${text},4\r\n`), /^4 has 3 cells/);
  assert.is(await importedPairs(text, { fromLine: 4 }), "b=3");
});

test("times may be written as a floating-point number", async () => {
  for (const ttlMs of ["60000.0", "6e4", '"6.0E+4"', "59999.5"]) {
    const { puts } = await readImport(`{"key":"a","value":"1","ttlMs":${ttlMs}}`);
    assert.is(puts[0]?.ttlMs, 60_000);
  }
  const { puts, notes } = await readImport("key;value;ttl\na;1;6.0E+01\nb;1;3.600", {
    ttlColumn: "ttl",
  });
  assert.equal(
    puts.map(({ ttlMs }) => ttlMs),
    [60_000, 3_600],
  );
  assert.match(notes.join(), "3.600 is read as a decimal point");
});

test("a blank line before a long first line hides no key", async () => {
  const { puts } = await readImport(`\n{"key":"a","value":"${"x".repeat(2 * startBytes)}"}`);
  assert.is(puts.length, 1);
});

test("wrong input is refused with its line", async () => {
  const wrong: [input: string | Buffer, says: RegExp][] = [
    ['{"key":"a","value":"1"}\n{"key":"b"', /^2 is not valid JSON: \{"key":"b"/],
    ['{"key":"a","value":"1"}\n\n{"key":"","value":"1"}', /^3 is wrong: `key` is empty/],
    ['{"key":"a","value":"1"}\n{"key":"b","value":null}', /^2 has no value in "value"/],
    [
      '{"key":"a","value":"1"}\n{"key":"b","value":"1","ttl":"soon"}',
      /^2 is wrong: `ttl` is "soon"/,
    ],
    ['{"id":"a"}\n{"id":"b"}', /^1 has no field "key".*--key NAME \(there are id\)/],
    ['[{"key":"a"', /^ is not valid JSON/],
    [
      '[{"key":"a","value":1},{"key":"b"}]',
      /^ has no value in "value".*; see record 2: \{"key":"b"\}$/,
    ],
    ["id,name\n1,Ada", /^ has no column "key".*--key NAME.*id,name/],
    ["key,value\na,1\nb,2,3", /^3 has 3 cells for 2 columns/],
    ["key,value,note\na,1", /^2 has 2 cells for 3 columns; add the others/],
    ["key,value,ttlMs\na,1,soon", /^2 is wrong: "ttlMs" is soon; use milliseconds/],
    ['key,value\na,"1\n2"\nb,"2', /^4 opens a quote that is never closed/],
    ['key,value\na,"5" pipe', /^2 has a quote inside a cell/],
    ["key,value,value\na,1,2", /^1 has two columns "value"/],
    ["key\na", /^2 has a key and no value/],
    [Buffer.from("504b030414000600", "hex"), /^ is a workbook/],
    [`{"key":"a","value":"1"}\n${" ".repeat(lineLengthMax)}{}`, /^2 has more than \d+ characters/],
  ];
  for (const [input, says] of wrong) assert.match(await importProblem(input), says);
});

test("an import continues at a line, and with the whole record that ends there", async () => {
  const lines = '{"key":"a","value":"1"}\nwrong\n{"key":"c","value":"3"}';
  assert.is(await importedPairs(lines, { fromLine: 3 }), "c=3");
  const csv = 'key,value\na,1\nb,"2\n3"\nc,4';
  for (const fromLine of [3, 4]) assert.is(await importedPairs(csv, { fromLine }), "b=2\n3 c=4");
  assert.match(await importProblem("[]", { fromLine: 2 }), /omit --from-line/);
});

test("what is exported is imported as it was, however the file is cut", async () => {
  const random = new Random(20_261_224);
  const characters = [
    "a",
    "ü",
    "😀",
    '"',
    "\\",
    "\n",
    "\r",
    "\u2028",
    "\ufeff",
    "\ufffd",
    ",",
    " ",
  ];
  const types = [null, "text/plain", "image/png"];
  for (let run = 0; run < 60; run++) {
    const rows = Array.from({ length: 1 + random.below(5) }, (_, at): Put => {
      const text = Array.from({ length: random.below(9) }, () => characters[random.below(12)]);
      const bytes = Buffer.from([random.below(256), random.below(256)]);
      const put = {
        ...({ op: "put", key: `${at}${text.join("")}` } as const),
        value: Uint8Array.from(random.below(3) === 0 ? bytes : Buffer.from(text.join(""))),
        contentType: types[random.below(3)] ?? null,
      };
      return random.below(2) === 0 ? put : { ...put, ttlMs: 1 + random.below(1e9) };
    });
    const long = Buffer.from("x".repeat(startBytes));
    rows.unshift({ op: "put", key: "long", value: Uint8Array.from(long), contentType: null });
    const { puts } = await readImport(
      rows.map((row) => lineOf(row)).join(""),
      {},
      1 + random.below(40),
    );
    assert.equal(
      puts.map((put) => ({ ...put, value: Uint8Array.from(put.value) })),
      rows,
    );
  }
});

const notRead = () => Promise.reject(new Error("an import with --replace reads no key"));

test("with --replace, each batch is one transaction, and a refused one counts none of its keys", async () => {
  const stored: string[] = [];
  const writer = new BatchWriter(
    {
      get: notRead,
      send: async ({ body }) => {
        const { then } = JSON.parse(String(body)) as { then: { key: string }[] };
        if (stored.length > 0) return badRequest("no", "then");
        stored.push(...then.map(({ key }) => key));
        const bytes = Buffer.from(JSON.stringify({ succeeded: true, results: [], revision: 1 }));
        return { ok: true, status: 200, headers: new Headers(), bytes };
      },
    },
    null,
    { existing: "replace" },
  );
  const { puts } = await readImport(
    Array.from({ length: 300 }, (_, at) => `{"key":"${at}","value":1}\n`).join(""),
  );
  let line = 0;
  const all = async (): Promise<void> => {
    for (const put of puts) await writer.add(put, ++line);
  };
  const refused = await all().catch((error: unknown) => error);
  assert.instance(refused, StoreRefused);
  assert.equal(
    stored,
    puts.slice(0, 128).map(({ key }) => key),
  );
  assert.equal([writer.count, writer.line], [128, 129]);
});

test("plain values are sent as bytes, unless a key repeats", async () => {
  const pathsFor = async (batches: string[]) => {
    const paths: string[] = [];
    const writer = new BatchWriter(
      {
        get: notRead,
        send: async ({ path }) => {
          paths.push(path);
          const bytes = Buffer.from(JSON.stringify({ succeeded: true, results: [], revision: 1 }));
          return { ok: true, status: 200, headers: new Headers(), bytes };
        },
      },
      null,
      { existing: "replace" },
    );
    for (const keys of batches) {
      for (const key of keys)
        await writer.add({ key, value: Uint8Array.of(1), contentType: null }, null);
      await writer.flush();
    }
    assert.is(writer.count, batches.join("").length);
    return paths;
  };
  assert.equal(await pathsFor(["ab", "cc", "d"]), ["/v1/batch", "/v1/txn", "/v1/batch"]);
});

test("a text file is not imported into the ordinary keys if a database is named", async () => {
  const error: unknown = await runImport(
    "package.json",
    { database: "shop" },
    { endpoints: [], keyspace: "default" },
  ).catch((reason: unknown) => reason);
  assert.instance(error, UsageError);
  assert.match((error as Error).message, "--database is for files of Deno KV, and package.json is");
});

test("a wrong record is named by its number, and its field as the input names it", async () => {
  const page =
    '{"rows":[{"key":"a","value":"1"},{"key":"","value":"1"}],"more":false,"revision":1}';
  const cases = [
    [
      '[{"t":"a","n":1},{"t":null,"n":2}]',
      { key: "t" },
      /^ is wrong: `t` is null.*; see record 2: /,
    ],
    ['{"t":"a","n":1}\n{"t":[],"n":2}', { key: "t" }, /^2 is wrong: `t` is \[\]/],
    ["t;n\na;1\n;2", { key: "t" }, /^3 is wrong: `t` is empty/],
    ['[{"key":"a","n":"\\ud800"}]', { value: "n" }, /^ is wrong: `n` .*; see record 1: /],
    ['[{"key":"a","value":"","ttlMs":-1}]', {}, /^ is wrong: `ttlMs` .*; see record 1: /],
    ['[{"key":"a","value":""},7]', {}, /no object: 7 \(record 2\)$/],
    [`${page}\n${page}`, {}, /^1 is wrong: `key` is empty.*; see record 2: /],
  ] as const;
  for (const [input, names, expected] of cases) {
    assert.match(await importProblem(input, names), expected);
  }
});

test("values keep their names and digits, and so do messages", async () => {
  const values = [String.raw`{"a":1,"\\":7}`, String.raw`{"a":1,"\n":3}`, "[9007199254740993,1.0]"];
  const input = values.map((value, at) => `{"key":"k${at}","value":${value}}\n`).join("");
  assert.is(await importedPairs(input), values.map((value, at) => `k${at}=${value}`).join(" "));
  assert.match(await importProblem('{"key":"a","value":"b","contentType":1.0}'), / is 1\.0[;,]/);
});

test.run();
