/** What lines mean at the prompt, and what is said about those that mean nothing. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseLine } from "../../repl/parse/parser.ts";
import type { Problem } from "../../repl/parse/words.ts";
import { lineBytesMax } from "../../repl/parse/words.ts";
import { parseToCall } from "./store-call.ts";

const text = (value: string): Uint8Array => new TextEncoder().encode(value);

function commandOf(line: string): unknown {
  const parsed = parseToCall(line);
  assert.ok(parsed.ok, `${line}: ${parsed.ok ? "" : parsed.detail}`);
  return parsed.ok ? parsed.command : null;
}

function problemOf(line: string): Problem {
  const parsed = parseLine(line);
  if (parsed.ok) throw new Error(`this line is no error: ${line}`);
  return parsed;
}

const puts: [line: string, key: string, value: string][] = [
  ["put k v", "k", "v"],
  ["  put\tk   v  ", "k", "v"],
  ['put k ""', "k", ""],
  ["put k ''", "k", ""],
  ['put k "a b"', "k", "a b"],
  ["put k 'a \"b\" \\n'", "k", 'a "b" \\n'],
  ["put k it\\'s", "k", "it's"],
  ["put k a\\ b", "k", "a b"],
  ["put k \\😀", "k", "😀"],
  ['put k "\\n\\t\\r\\\\\\"\\x41\\u{1f600}"', "k", '\n\t\r\\"A😀'],
  ['put k "\\$\\\'"', "k", "$'"],
  ["put -k '--value'", "-k", "--value"],
  ["put k #v", "k", "#v"],
  ["put k {}", "k", "{}"],
  ["put __proto__ constructor", "__proto__", "constructor"],
  ["put k \ufeffv", "k", "\ufeffv"],
];

for (const [line, key, value] of puts) {
  test(`${JSON.stringify(line)} is a put`, () => {
    const options = { contentType: "text/plain; charset=utf-8" };
    assert.equal(commandOf(line), { name: "put", key, value: text(value), options });
  });
}

test("\\xHH writes bytes that are no text", () => {
  const value = Uint8Array.from([0xff, 0x00, 0x61]);
  const put = { name: "put", key: "k", value, options: { contentType: null } };
  assert.equal(commandOf('put k "\\xff\\x00a"'), put);
});

test("a content type that is given counts", () => {
  const { options } = commandOf("put k v --content-type text/css") as { options: unknown };
  assert.equal(options, { contentType: "text/css" });
});

const others: [line: string, command: unknown][] = [
  ["", null],
  [" \t ", null],
  ["get k", { name: "get", key: "k", options: {} }],
  ['del "a b"', { name: "del", key: "a b", options: {} }],
  [
    "list",
    { name: "list", options: { prefix: "", instantOfEachShard: true, hidesPastDates: true } },
  ],
  [
    "list user/",
    { name: "list", options: { prefix: "user/", instantOfEachShard: true, hidesPastDates: true } },
  ],
  [
    "list '--x'",
    { name: "list", options: { prefix: "--x", instantOfEachShard: true, hidesPastDates: true } },
  ],
  [
    "get k --max-stale 2s",
    { name: "get", key: "k", options: { level: "local", maxStaleMs: 2_000 } },
  ],
  ["get k --level=lease", { name: "get", key: "k", options: { level: "lease" } }],
  ["watch --key k --prev", { name: "watch", options: { key: "k", before: true } }],
  ["watch --since 7 a", { name: "watch", options: { prefix: "a", since: 7 } }],
  ["help", { name: "help", command: null }],
  ["help put", { name: "help", command: "put" }],
  ["exit", { name: "exit" }],
  ["quit", { name: "exit" }],
  [".quit", { name: "exit" }],
  [".help", { name: "help", command: null }],
];

for (const [line, command] of others) {
  test(`${JSON.stringify(line)} is understood`, () => {
    assert.equal(commandOf(line), command);
  });
}

test('"status" is understood', () => {
  const parsed = parseLine("status");
  assert.ok(parsed.ok && parsed.command?.name === "declared");
  assert.equal([parsed.command.command.name, parsed.command.values], ["status", {}]);
});

const wrongs: [line: string, column: number, says: RegExp][] = [
  ["put", 4, /needs a key and a value/],
  ["put k", 6, /needs a value/],
  ["put k a b", 9, /nothing was stored.*quotes/s],
  ["put k a b c d 'e", 15, /quote/],
  ["put k v --if-match 1 --if-match 2", 22, /twice/],
  ["get k --level", 7, /needs a value.*--level LEVEL/],
  ["list --reverse=1", 6, /takes no value/],
  ["list a --limit 10001", 8, /not a valid --limit.*10000/],
  ["get k --limit 1", 7, /no flag --limit.*--level/],
  ["watch a --key b", 7, /cannot be combined with --key/],
  ['put "" v', 5, /cannot be empty/],
  ['put k "v', 7, /double quote is not closed/],
  ['put k "v\\"', 7, /double quote is not closed/],
  ['put k "v\\', 7, /double quote is not closed/],
  ["put k 'v", 7, /single quote is not closed/],
  ["put k v\\", 8, /ends with a backslash/],
  ['put k "\\q"', 8, /unknown escape/],
  ['put k "\\x4"', 8, /two hexadecimal digits/],
  ['put k "\\u{110000}"', 8, /code point/],
  ['put k "\\u{d800}"', 8, /code point/],
  ['put k "\\u0041"', 8, /code point/],
  ['get "\\xff"', 5, /not valid UTF-8/],
  ['get "a\\x00"', 5, /NUL/],
  [`get ${"k".repeat(2049)}`, 5, /2049 bytes.*2048/],
  ["get", 4, /needs a key/],
  ["get a b", 7, /takes one argument/],
  ["status now", 8, /takes no arguments/],
  ["help me", 6, /no such command/],
  ["pt k v", 1, /did you mean put/],
  ["PUT k v", 1, /did you mean put/],
  ["delete k", 1, /did you mean del/],
  ["backup f", 1, /in a shell: kv backup --help/],
  ["liat", 1, /did you mean list/],
  ["frobnicate", 1, /help lists the commands/],
  ["😀 k", 1, /no command/],
  ['put 😀 "v', 7, /not closed/],
];

for (const [line, column, says] of wrongs) {
  test(`${JSON.stringify(line.slice(0, 30))} is an error at column ${column}`, () => {
    const problem = problemOf(line);
    assert.is(problem.column, column);
    assert.match(`${problem.detail} ${problem.advice}`, says);
  });
}

test("a key of exactly 2048 bytes is taken", () => {
  const key = "é".repeat(1024);
  assert.equal(commandOf(`get ${key}`), { name: "get", key, options: {} });
});

test("a value of exactly the greatest size is taken, with every byte escaped", () => {
  const parsed = parseToCall(`put k "${"\\x00".repeat(1_048_576)}"`);
  assert.ok(parsed.ok && parsed.command?.name === "put");
  assert.is(parsed.ok && parsed.command?.name === "put" && parsed.command.value.length, 1_048_576);
});

test("a value of one byte more is refused with its size", () => {
  assert.match(problemOf(`put k ${"v".repeat(1_048_577)}`).detail, /1048577 bytes.*1048576/);
});

test("a megabyte of garbage is one short error", () => {
  for (const garbage of ["x", "x ", '"', "\\", "'a' ", "😀"]) {
    const problem = problemOf(garbage.repeat(1_000_000 / garbage.length));
    assert.ok(problem.detail.length + problem.advice.length < 200, problem.detail);
  }
});

test("a line over the maximum is refused as a whole", () => {
  assert.is(problemOf(`put k ${"v".repeat(lineBytesMax)}`).column, null);
});

test("a write has one spelling in its request, because a node binds an idempotency key to it", () => {
  const requestOf = (line: string) =>
    (commandOf(line) as { request: Record<string, unknown> }).request;
  assert.is(requestOf("incr n")["path"], "/v1/kv/n?op=incr&by=1");
  assert.is(requestOf("incr n --max 9 --min 0")["path"], "/v1/kv/n?op=incr&by=1&min=0&max=9");
  for (const put of ['"op": "put", "key": "k", "value": "v"', '"value":"v","key":"k","op":"put"']) {
    assert.is(
      String(requestOf(`txn {"then": [{${put}}, {"op": "incr", "key": "n"}]}`)["body"]),
      '{"if":[],"then":[{"op":"put","key":"k","valueBase64":"dg==","contentType":"text/plain; charset=utf-8"},' +
        '{"op":"incr","key":"n","by":"1"}],"else":[]}',
    );
  }
});

test("a word that would lose the quotes of JSON or the backslashes of a path is refused", () => {
  for (const word of [
    '{"a":"b"}',
    '["1"]',
    String.raw`C:\temp\new`,
    String.raw`^\d+$`,
    ".\\Übung",
  ]) {
    for (const line of [`put k ${word}`, `job add q ${word}`, `get ${word}`]) {
      assert.match(problemOf(line).advice, `single quotes around it: '${word}'`);
    }
    assert.equal(commandOf(`append k '${word}'`), {
      name: "send",
      request: { method: "POST", path: "/v1/kv/k?op=append", also: [404], body: text(word) },
    });
  }
  assert.match(problemOf('put k {"a": "b"}').advice, "single quotes");
});

test("a word that is only partly in quotes is rejected", () => {
  for (const word of ['a="b"', 'a" b "c'])
    assert.match(problemOf(`put k ${word}`).advice, `single quotes around it: '${word}'`);
});

test("an argument that looks like a flag is rejected, unless it is in quotes", () => {
  for (const line of ["list --revrese", "put k --ttl=30s", "put --ttl 30s", "delrange --al"])
    assert.match(problemOf(line).detail, "looks like a flag");
  for (const line of [
    "list '--revrese'",
    'put k "--ttl=30s"',
    "put k --",
    "put k ---",
    "incr k -5",
  ])
    assert.ok(parseLine(line).ok, line);
});

test("a word that a shell would read in the same way gets a warning if it may be a mistake", () => {
  const warningOf = (line: string): string | undefined => {
    const parsed = parseLine(line);
    return parsed.ok ? parsed.warning : parsed.detail;
  };
  assert.match(warningOf(String.raw`put k a\.b`) ?? "", "is read as a.b");
  assert.match(warningOf(String.raw`put k "C:\temp"`) ?? "", "keep its backslash");
  for (const word of [
    String.raw`'it'\''s'`,
    String.raw`a\ b\\`,
    String.raw`{\"a\":1}`,
    "'--ttl'",
    'v --ttl="5s"',
  ]) {
    assert.is(warningOf(`put k ${word}`), undefined, word);
  }
});

test("the warning about a path in double quotes says what becomes of its backslashes", () => {
  for (const path of [String.raw`"C:\temp\new"`, String.raw`"c:\new"`]) {
    const parsed = parseLine(`put k ${path}`);
    assert.match((parsed.ok && parsed.warning) || "", "is read with a tab or a line break", path);
  }
});

test("a negative wait is refused, because other programs wait for ever then", () => {
  for (const line of ["lock acquire a", "election campaign a v", "job take q"]) {
    assert.match(problemOf(`${line} --wait -1`).detail, "-1 is not a valid --wait");
    assert.equal(commandOf(`${line} --wait 0s`), commandOf(`${line} --wait 0`));
  }
});

test("no word at the end of a long line is ignored", () => {
  const rights = (count: number): string => `token create t${" --read p".repeat(count)} --admin`;
  assert.match(JSON.stringify(commandOf(rights(20))), '"admin":true');
  assert.match(problemOf(rights(200)).detail, "more than 256 words");
});

test.run();
