/** Addresses of the console, and its requests, name every key, however odd it is. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { withQuery } from "../../console/api.ts";
import { folderParts } from "../../console/keys.ts";
import { parseQuery } from "../../server/api/query.ts";

const oddKeys = [
  "a//b",
  "/",
  "//",
  "100%",
  "a b",
  " a",
  "a+b",
  "..",
  "a/../b",
  "a/:",
  "a#b?c&d=e",
  "ä/\u{1f600}",
  "a\nb",
  "\u0001",
];

test("the server and the page read back each key from a query", () => {
  for (const key of oddKeys) {
    const query = withQuery("", { start: key, end: `${key}\u0001` }).slice(1);
    const parsed = parseQuery(query, ["start", "end"]);
    assert.ok(parsed.ok, key);
    assert.equal([...parsed.parameters.values()], [key, `${key}\u0001`]);
    assert.is(new URLSearchParams(query).get("start"), key);
    assert.is(new URL(`http://h/#key?${query}`).hash.split("?")[0], "#key");
  }
});

test("parameters without a value are left out, and slashes stay readable", () => {
  assert.is(withQuery("#keys", { in: undefined, find: "" }), "#keys");
  assert.is(
    withQuery("#keys", { in: "user/a:1/", level: "local" }),
    "#keys?in=user/a:1/&level=local",
  );
});

test("the folders of a key are its parts, and together they are the key", () => {
  assert.equal(folderParts("user/7"), ["user/", "7"]);
  assert.equal(folderParts("a//b/"), ["a/", "/", "b/"]);
  assert.equal(folderParts(""), []);
  for (const key of oddKeys) assert.is(folderParts(key).join(""), key);
});

test.run();
