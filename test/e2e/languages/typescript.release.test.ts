/** Programs with the types of `openapi-typescript` pass the type checker without a cast, and use a node. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { mustRun } from "../package.ts";
import { scenario, shared } from "../scope.ts";
import { assertGeneratedClient, languageExample, startLoneNode } from "./scene.ts";

const heading = "Generated types for TypeScript";

/** `assertGeneratedClient` lists its steps. */
const program = `
import createClient from "openapi-fetch";
import type { components, paths } from "./kv.js";

declare const process: { argv: string[] };
const [baseUrl, text, hex] = process.argv.slice(2);
const bytes = Uint8Array.from(hex.match(/../g) ?? [], (pair) => parseInt(pair, 16));
const hexOf = (data = new ArrayBuffer(0)) =>
  Array.from(new Uint8Array(data), (byte) => byte.toString(16).padStart(2, "0")).join("");
const report = (...fields: unknown[]) => console.log(JSON.stringify(fields));
const kv = createClient<paths>({ baseUrl });

for (const [key, value] of Object.entries({ "own/a text": text, "own/bytes": bytes })) {
  const { data } = await kv.PUT("/v1/kv/{key}", {
    params: { path: { key } },
    headers: { "Content-Type": "application/octet-stream" },
    body: "",
    bodySerializer: () => value,
  });
  report("put", data?.key);
}

const get = (key: string) => kv.GET("/v1/kv/{key}", { params: { path: { key } }, parseAs: "arrayBuffer" });
for (const prefix of ["own/", "foreign/"]) {
  const { data } = await kv.GET("/v1/kv", { params: { query: { prefix } } });
  if (data === undefined || !("rows" in data)) throw new Error("the answer is no listing");
  for (const { key } of data.rows) report("get", key, hexOf((await get(key)).data));
}

const { error } = await get("missing");
report("missing", error?.status, error?.code);
const counted = await kv.POST("/v1/kv/{key}", { params: { path: { key: "count" }, query: { op: "incr", by: 5 } } });
report("incr", typeof counted.data === "object" && counted.data.value);

const body: components["schemas"]["Transaction"] = {
  if: [{ key: "order", exists: false }],
  then: [
    { op: "put", key: "order", valueBase64: btoa(String.fromCharCode(...bytes)) },
    { op: "incr", key: "count", by: -2, min: 0 },
    { op: "delete", key: "old" },
    { op: "get", key: "old" },
  ],
  else: [{ op: "get", key: "order" }],
};
for (let cycle = 0; cycle < 2; cycle++) {
  const { data } = await kv.POST("/v1/txn", { body });
  report("transaction", data?.succeeded, data?.results);
}

// A result has fields, although the document does not name them.
const results: components["schemas"]["TransactionResult"]["results"] = [{ value: 3 }];
// @ts-expect-error A get has no such field.
body.then = [{ op: "get", key: "count", by: 1 }];
`;

const scene = shared(async (scope) => {
  const node = await startLoneNode(scope);
  const directory = scope.temporaryDirectory();
  const example = languageExample(heading, "typescript", node);
  const files = {
    "package.json": '{ "type": "module" }',
    ".npmrc": "audit=false\nfund=false\nprefer-offline=true\n",
    "example.ts": example.code,
    "program.ts": program,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  await mustRun(scope, directory, ["sh", "-ec", languageExample(heading, "sh", node).code]);
  return { directory, output: example.output };
});

scenario("the generated types and the programs pass the type checker", async (scope) => {
  const options = ["--noEmit", "--strict", "--module", "nodenext", "--skipDefaultLibCheck"];
  const command = ["node_modules/.bin/tsc", ...options, "example.ts", "program.ts"];
  await mustRun(scope, scene().directory, command);
});

scenario("the typed client stores text and bytes, and runs a transaction", async (scope) => {
  await assertGeneratedClient(scope, (args) =>
    mustRun(scope, scene().directory, ["node", "program.ts", ...args]),
  );
});

scenario("the manual's program prints what it says", async (scope) => {
  assert.is(await mustRun(scope, scene().directory, ["node", "example.ts"]), scene().output);
});

test.run();
