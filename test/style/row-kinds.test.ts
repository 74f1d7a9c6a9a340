/** Every hidden prefix in the source has one declaration, and an export reads the declarations. */

import { rejects } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { leftOut } from "../../cmd/transfer/left-out.ts";
import "../../server/app/domains.ts";
import { kindOfRow, ownerOfRow, ownersOfPrefix } from "../../server/state/rows/row-kinds.ts";
import { rowKinds, type ExportedRange, type RowKind } from "../../server/store/row-transfer.ts";
import { codeFiles } from "./source.ts";

/** The beginning of each hidden key that the text spells. */
function prefixesIn(text: string): string[] {
  const found = (form: RegExp): string[] =>
    Array.from(text.matchAll(form), ([, name = ""]) => name);
  const queues = [
    ...found(/(?:: Queue =>?\s+|queuePrefix\(|placeKey\()["`]([\w-]+)\//g),
    ...found(/type QueueKind =([^;]+);/g).flatMap((union) => union.match(/[\w-]+/g) ?? []),
  ];
  // `request` is only a name in the estimate of a write's size.
  const others = found(/["`]\\(?:0|x00|u0000)((?:queue\/|dates\/)?[a-z][\w-]*\/?)/g).filter(
    (name) => name !== "queue/" && name !== "request/",
  );
  return [...others, ...queues.map((kind) => `queue/${kind}/`)].map((name) => `\0${name}`);
}

const undeclaredIn = (text: string): string[] =>
  prefixesIn(text).filter((prefix) => kindOfRow(prefix) === null);

test("every hidden prefix in the source is declared", () => {
  const files = codeFiles().filter(({ path }) => /^(?:server|storage|node)\//.test(path));
  // An essay may have an example.
  const code = files.map(({ text }) => text.replaceAll(/^ \* .*/gm, "")).join("\n");
  assert.equal(undeclaredIn(code), []);
  const planted = String.raw`"\0later/"; "\0series-more"; queuePrefix("semaphore/a"); "\0job/"`;
  assert.equal(undeclaredIn(planted), ["\0later/", "\0series-more", "\0queue/semaphore/"]);
});

test("no row has two kinds, and a kind with an owner has names", () => {
  for (const kind of rowKinds()) {
    const { prefix, owner, cache } = kind;
    assert.match(prefix.slice(1), /^[a-z][a-z/-]*$/);
    const covering = rowKinds().filter((other) =>
      other.prefix.endsWith("/") ? prefix.startsWith(other.prefix) : prefix === other.prefix,
    );
    assert.ok(covering.length === 1 && kindOfRow(prefix) === kind, prefix);
    assert.not(prefix.endsWith("/") ? cache?.isPinned : owner, prefix);
  }
});

test("a prefix that ends inside a name has all owners that begin so", () => {
  assert.equal(["\0stream/a\0head", "\0job/a\0b", "a"].map(ownerOfRow), ["a", null, null]);
  assert.equal(["\0stream/a\0", "\0stream/a", "\0stream", "\0"].map(ownersOfPrefix), [
    { key: "a" },
    { prefix: "a" },
    null,
    null,
  ]);
});

const source: ExportedRange = {
  store: { send: () => Promise.resolve({ ok: false, code: "not_found", detail: "" }) },
  prefix: "a/",
  hasShards: false,
};

const leftOutWith = (how: RowKind["export"], isGiven = false): Promise<string[]> =>
  leftOut(
    [...rowKinds(), { prefix: "\0note/", owner: "name", export: how }],
    source,
    () => isGiven,
  );

test("an export names a new kind that it lacks, or needs its flag", async () => {
  assert.equal(await leftOutWith("derived"), []);
  assert.equal(await leftOutWith({ name: "any notes" }), ["any notes"]);
  const guarded = { name: "notes", flag: { name: "skip-notes", help: "", data: "notes" } };
  await rejects(leftOutWith(guarded), /would lack notes; use kv backup, or add --skip-notes/);
  assert.equal(await leftOutWith(guarded, true), ["notes"]);
});

test("an export fails for a kind whose lines it does not print", async () => {
  await rejects(leftOutWith({ lines: "notes" }), /prints the lines of notes/);
});

test.run();
