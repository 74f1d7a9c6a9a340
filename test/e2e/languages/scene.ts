/** What the tests of other languages share: the examples of their page, and the data of a generated client. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { codeBlocks } from "../../style/manual.ts";
import { Cluster, type ClusterNode } from "../cluster.ts";
import { root } from "../executable.ts";
import { aimed } from "../readme-programs.ts";
import type { Scope } from "../scope.ts";

const page = readFileSync(join(root, "docs/use/languages.md"), "utf8");

export const commandSucceeds = (program: string, ...args: string[]): boolean =>
  spawnSync(program, args).status === 0;

export async function startLoneNode(scope: Scope): Promise<ClusterNode> {
  return (await Cluster.start(scope, { size: 1 })).node(1);
}

/** The code block under a heading, as `aimedExample` returns it. */
export function languageExample(heading: string, language: string, node: ClusterNode) {
  const section = page.split("\n## ").find((text) => text.startsWith(`${heading}\n`)) ?? "";
  const [code] = codeBlocks(section, language);
  assert.ok(code, `"${heading}" has a block in ${language}`);
  return aimedExample(code, node);
}

/** The code with the address of `node`, and the output that its comments promise. */
export function aimedExample(code: string, node: ClusterNode) {
  const comments = code.matchAll(/(?:print|Println|console\.log)\(.* (?:#|\/\/) (.*)$/gm);
  const output = Array.from(comments, ([, line]) => `${line}\n`).join("");
  return { code: aimed(code, [node]), output };
}

/** The text is stored and read with its own quotes. The bytes are not UTF-8. */
const text = Buffer.from('say "grüß dich"\n');
const bytes = Buffer.from([0x00, 0xff, 0xfe, 0x80, 0x22]);

/** What another program has stored, by content type. The last type is that of `curl -d`. */
const foreignValues = {
  "text/plain": text,
  "application/json": Buffer.from('{ "a": 1.0 }'),
  "image/png": bytes,
  "application/x-www-form-urlencoded": Buffer.from("a=b c"),
};

/**
 * Checks a program that uses a generated client. Its arguments are the URL of a node, a text, and bytes in hex.
 * It prints one line of JSON for each of these steps:
 *
 *   1. It puts the text at `own/a text` and the bytes at `own/bytes`.
 *   2. It lists `own/` and `foreign/`, and gets each key.
 *   3. It gets a missing key, and adds 5 to `count`.
 *   4. It runs one transaction twice. The condition holds only the first time.
 */
export async function assertGeneratedClient(
  scope: Scope,
  run: (args: readonly string[]) => Promise<string>,
): Promise<void> {
  const node = await startLoneNode(scope);
  const foreign = Object.entries(foreignValues).toSorted(([a], [b]) => a.localeCompare(b));
  for (const [type, value] of foreign) {
    await node.put(`foreign/${type}`, value, { headers: { "Content-Type": type } });
  }
  await node.mustPut("old", "x");

  const url = `http://127.0.0.1:${node.httpPort}`;
  const output = await run([url, text.toString(), bytes.toString("hex")]);

  const lines = output.trimEnd().split("\n");
  const revision = Number((await node.get("order")).headers["x-kv-revision"]);
  const order = {
    key: "order",
    valueBase64: bytes.toString("base64"),
    revision,
    createRevision: revision,
  };
  assert.equal(
    lines.map((line) => JSON.parse(line)),
    [
      ["put", "own/a text"],
      ["put", "own/bytes"],
      ["get", "own/a text", text.toString("hex")],
      ["get", "own/bytes", bytes.toString("hex")],
      ...foreign.map(([type, value]) => ["get", `foreign/${type}`, value.toString("hex")]),
      ["missing", 404, "not_found"],
      ["incr", 5],
      ["transaction", true, [{ revision }, { value: 3 }, { deleted: 1 }, null]],
      ["transaction", false, [order]],
    ],
  );
  assert.equal((await node.get("own/a text")).body, text);
  assert.equal((await node.get("own/bytes")).body, bytes);
  assert.equal((await node.get("order")).body, bytes);
}
