/** The page at `/`: what its headers allow, and how a browser keeps it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { client } from "../asker.ts";
import { testPage } from "../raw-http.ts";

test("the page comes with its policy, and is not kept without asking", async () => {
  const { status, headers, text } = await client().ask("GET", "/");
  assert.is(status, 200);
  assert.is(text, "<!doctype html><title>console</title>");
  assert.is(headers.get("content-type"), "text/html; charset=utf-8");
  assert.is(headers.get("content-security-policy"), testPage.policy);
  assert.is(headers.get("x-content-type-options"), "nosniff");
  assert.is(headers.get("referrer-policy"), "no-referrer");
  assert.is(headers.get("cross-origin-opener-policy"), "same-origin");
  assert.is(headers.get("cache-control"), "no-cache");
});

test("a browser that has the page gets 304", async () => {
  const ask = async (tag: string): Promise<number> =>
    (await client().ask("GET", "/", { headers: { "if-none-match": tag } })).status;
  assert.is(await ask(`"${testPage.tag}"`), 304);
  assert.is(await ask(`W/"${testPage.tag}"`), 304);
  assert.is(await ask("*"), 304);
  assert.is(await ask('"another"'), 200);
  assert.is(await ask("malformed"), 200);
});

test("the page takes no other method", async () => {
  const { status, headers } = await client().ask("PUT", "/");
  assert.equal([status, headers.get("allow")], [405, "GET, HEAD, POST"]);
});

test.run();
