/** Heads of requests: what is taken, and all that is refused. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Head, parseHead } from "../../../server/api/http/head.ts";
import { isFoundAfter } from "../../fuzz/repeated-heads.ts";

function headOf(text: string): Head {
  const parsed = parseHead(text);
  if (!parsed.ok) throw new Error(`${parsed.detail}: ${JSON.stringify(text)}`);
  return parsed.head;
}

const withFields = (...fields: readonly string[]): string =>
  ["PUT /v1/kv/k HTTP/1.1", "Host: localhost", ...fields].join("\r\n");

function assertRefused(text: string, detail: RegExp, status = 400): void {
  const parsed = parseHead(text);
  assert.is(parsed.ok, false, JSON.stringify(text));
  if (parsed.ok) return;
  assert.match(parsed.detail, detail, JSON.stringify(text));
  assert.is(parsed.status, status, JSON.stringify(text));
}

test("the first line is told as it came", () => {
  const { method, target } = headOf(withFields());
  assert.equal([method, target], ["PUT", "/v1/kv/k"]);
  for (const raw of ["/v1/kv/a/%2e%2e/b", "/a/../b//c", "*", "ftp://x/y", "/?a=%zz&b", "/\xe4"]) {
    assert.is(headOf(`GET ${raw} HTTP/1.1\r\nHost: x`).target, raw);
  }
});

test("a first line that is none is refused", () => {
  const lines = [
    "",
    "GET",
    "GET /",
    "GET / HTTP/2.0",
    "GET / HTTP/9.9",
    "GET / http/1.1",
    "GET / HTTP/1.1 ",
    " GET / HTTP/1.1",
    "GET  / HTTP/1.1",
    "GET /a b HTTP/1.1",
    "GET\t/ HTTP/1.1",
    "G(T / HTTP/1.1",
    "\x16\x03\x01\x02",
  ];
  for (const line of lines) assertRefused(`${line}\r\nHost: localhost`, /./);
});

test("header names have no case, and values no margins", () => {
  const { headers } = headOf(withFields("X-One:  a b \t", "x-TWO:", "X-Three: \xe4"));
  assert.is(headers.get("x-one"), "a b");
  assert.is(headers.get("X-Two"), "");
  assert.is(headers.get("x-three"), "\xe4");
  assert.is(headers.get("x-four"), null);
  assert.equal([headers.has("X-ONE"), headers.has("x-four")], [true, false]);
});

test("several headers of one name are joined", () => {
  const { headers } = headOf(withFields("If-None-Match: a", "X: y", "if-none-match: b"));
  assert.is(headers.get("if-none-match"), "a, b");
  assert.equal([...headers].length, 4);
});

test("headers that are none are refused", () => {
  const fields = [
    "no colon",
    ": no name",
    "Name : value",
    "Na me: value",
    " folded: value",
    "\tfolded",
    "N\xe4me: value",
    "X: a\0b",
    "X: a\x7fb",
    "X: a\x0bb",
    "X: a\rb",
    "X: a\nb",
  ];
  for (const field of fields) assertRefused(withFields(field), /./);
  assertRefused(withFields(...Array.from({ length: 100 }, (_, i) => `X-${i}: y`)), /more than 100/);
});

test("a later minor version is read as HTTP/1.1", () => {
  const { takesChunks, isKeepAlive } = headOf("GET / HTTP/1.2\r\nHost: x");
  assert.equal([takesChunks, isKeepAlive], [true, true]);
});

test("there is at most one Host, which only HTTP/1.0 may leave out", () => {
  assertRefused("GET / HTTP/1.1", /Host/);
  assertRefused(withFields("Host: localhost"), /Host/);
  assertRefused("GET / HTTP/1.0\r\nHost: x\r\nHost: x", /Host/);
  assert.is(headOf("GET / HTTP/1.0\r\nX: y").headers.get("host"), "");
  assert.is(headOf("GET / HTTP/1.0").headers.get("host"), "");
});

test("a Host is a name or an address, and perhaps a port", () => {
  const hosted = (host: string): string => `GET / HTTP/1.1\r\nHost: ${host}`;
  const valid = ["", "x", "node_1.example:80", "x:", "10.0.0.7:8001", "[::1]", "[fe80::1]:8001"];
  for (const host of valid) assert.is(headOf(hosted(host)).headers.get("host"), host);
  const invalid = [
    "localhost:8001@evil.example",
    "localhost@evil.example",
    "http://localhost",
    "localhost/",
    "localhost:80:80",
    "localhost:x",
    "a b",
    "::1",
    "[::1",
    "[::1]x",
    "[x]",
    "%zz",
  ];
  for (const host of invalid) assertRefused(hosted(host), /Host/);
});

test("a whole URL as the target names path and host", () => {
  const asked = (target: string): readonly (string | null)[] => {
    const head = headOf(`GET ${target} HTTP/1.1\r\nHost: other`);
    return [head.target, head.headers.get("host")];
  };
  assert.equal(asked("http://localhost:8001/v1/kv/a%2Fb?x=1"), [
    "/v1/kv/a%2Fb?x=1",
    "localhost:8001",
  ]);
  assert.equal(asked("https://x:8001/a?b"), ["/a?b", "x:8001"]);
  assert.equal(asked("HTTP://x"), ["/", "x"]);
  assert.equal(asked("http://x?a"), ["/?a", "x"]);
  assertRefused("GET http:///v1/kv/k HTTP/1.1\r\nHost: x", /target/);
  assertRefused("GET http://x@evil/ HTTP/1.1\r\nHost: x", /target/);
});

test("a length is decimal digits, once", () => {
  assert.is(headOf(withFields()).body, 0);
  assert.is(headOf(withFields("Content-Length: 0")).body, 0);
  assert.is(headOf(withFields("Content-Length: 0017")).body, 17);
  for (const text of ["-1", "+1", "1e3", "0x5", "1.0", "", "5, 5", "5 5", "18446744073709551621"]) {
    assertRefused(withFields(`Content-Length: ${text}`), /Content-Length/);
  }
  assertRefused(withFields("Content-Length: 5", "Content-Length: 5"), /Content-Length/);
});

test("the only transfer coding is chunked, without a length, in HTTP/1.1", () => {
  assert.is(headOf(withFields("Transfer-Encoding: chunked")).body, "chunked");
  assert.is(headOf(withFields("transfer-encoding: CHUNKED")).body, "chunked");
  for (const coding of ["xchunked", "chunked, identity", "identity", ""]) {
    assertRefused(withFields(`Transfer-Encoding: ${coding}`), /Transfer-Encoding/);
  }
  assertRefused(withFields("Transfer-Encoding: gzip, chunked"), /`gzip, chunked`/, 501);
  const twice = withFields("Transfer-Encoding: chunked", "Transfer-Encoding: chunked");
  assertRefused(twice, /Transfer-Encoding/);
  assertRefused(withFields("Transfer-Encoding: chunked", "Content-Length: 5"), /both/);
  assertRefused("PUT / HTTP/1.0\r\nHost: x\r\nTransfer-Encoding: chunked", /Transfer-Encoding/);
});

test("a connection is kept in HTTP/1.1 unless its client wants no more, and in HTTP/1.0 if it asks", () => {
  assert.is(headOf(withFields()).isKeepAlive, true);
  assert.is(headOf(withFields("Connection: keep-alive, Upgrade")).isKeepAlive, true);
  assert.is(headOf(withFields("Connection: Close")).isKeepAlive, false);
  assert.is(headOf(withFields("Connection: x,close")).isKeepAlive, false);
  assert.is(headOf("GET / HTTP/1.0").isKeepAlive, false);
  assert.is(headOf("GET / HTTP/1.0\r\nConnection: Keep-Alive").isKeepAlive, true);
});

test("100-continue is understood where a body follows, other expectations are not", () => {
  const expecting = (...fields: string[]): boolean =>
    headOf(withFields("Expect: 100-Continue", ...fields)).awaitsContinue;
  assert.is(expecting("Content-Length: 5"), true);
  assert.is(expecting("Transfer-Encoding: chunked"), true);
  assert.is(expecting(), false);
  assert.is(expecting("Expect: 100-continue", "Content-Length: 5"), true);
  assertRefused(withFields("Expect: miracles"), /`miracles`/, 417);
});

test("a connection parses each head as if it were its first, whichever head came before", () => {
  const lines = [
    ...["GET /a HTTP/1.1", "PUT /b?c HTTP/1.1", "GET /a HTTP/1.0", "OPTIONS * HTTP/1.1"],
    ...["GET http://other/a HTTP/1.1", "GET /\x01 HTTP/1.1", "GET /a HTTP/2.0", ""],
    "GET /a HTTP/1.1\r\nAuthorization: Bearer t",
  ];
  const fields = [
    ...["", "\r\nHost: x", "\r\nHost: y\r\nHost: x", "\r\nContent-Length: 5\r\nHost: x"],
    ...[
      "\r\nHost: x\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue",
      "\r\nConnection: keep-alive",
    ],
  ];
  const texts = lines.flatMap((line) => fields.map((rest) => line + rest));
  const found = texts.flatMap((before) =>
    texts.filter((text) => isFoundAfter(before, `${text}\r\n\r\n`)),
  );
  assert.ok(found.length > 0);
});

test("a head needs no second parse if only its target, its length and its token differ", () => {
  const before = withFields("Content-Length: 5", "Authorization: Bearer a");
  const text = withFields("Content-Length: 77", "Authorization: Bearer bc").replace("/k ", "/l ");
  assert.ok(isFoundAfter(before, `${text}\r\n\r\n`));
});

test.run();
