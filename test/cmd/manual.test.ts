/** The manual knows everything that a user can name: commands, flags, routes, codes, limits, metrics. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as client from "../../client/client.ts";
import { exitCodes } from "../../node/process/exit.ts";
import { commandNames } from "../../repl/parse/usage.ts";
import { declaredRows } from "../../scripts/reference/declared-rows.ts";
import { markedTables, withCurrentTables } from "../../scripts/reference/tables.ts";
import { documentOf } from "../server/api/access/described-operations.ts";
import { describeOperations } from "../../server/api/operations/description.ts";
import { declared } from "../../server/app/operations.ts";
import { manualPages, manualText } from "../style/manual.ts";
import { unknownFlagsIn } from "./manual-flags.ts";

const text = manualText();

function pageOf(name: string): string {
  const page = manualPages().find(({ path }) => path === `docs/${name}.md`);
  if (page === undefined) throw new Error(`there is no page docs/${name}.md`);
  return page.text;
}

const isWordIn = (word: string, where: string): boolean =>
  new RegExp(`(?<![\\w-])${RegExp.escape(word)}(?![\\w-])`).test(where);

const unknownIn = (where: string, words: readonly string[]): string[] =>
  words.filter((word) => !isWordIn(word, where));

const { operations } = await documentOf();

test("the generated tables are current, and each source has one page", () => {
  const sources = manualPages().flatMap((page) => {
    const isCurrent = withCurrentTables(page.text, declaredRows) === page.text;
    assert.ok(isCurrent, `${page.path} is stale; run \`npm run reference\``);
    return [...new Set(markedTables(page.text).map(({ source }) => source))];
  });
  assert.equal(sources.sort(), Object.keys(declaredRows).sort());
});

test("a generated table follows its source, and keeps its notes and the places of its rows", () => {
  const top = "<!-- npm run reference: sizes -->\n\n| Name | Value | Notes |\n| - | - | - |\n";
  const sizes = () => ["a", "b", "new"].map((name) => ({ Name: name, Value: "1|2" }));
  const current = `${top}| a    | 1\\|2 | |\n`;
  assert.is(
    withCurrentTables(`${top}| gone | 0 | |\n| b | 0 | kept |\n\n${current}`, { sizes }),
    `${top}| b | 1\\|2 | kept |\n| new | 1\\|2 |  |\n\n${current}`,
  );
  assert.throws(() => withCurrentTables(current, { other: sizes }), /use one of other/);
});

test("the manual knows every command of the prompt", () => {
  assert.equal(unknownIn(pageOf("reference/command-line"), commandNames), []);
});

test("the flags of the manual's commands exist", () => {
  assert.equal(unknownFlagsIn(manualPages()), []);
});

test("the manual knows every parameter of the HTTP API", () => {
  const parameters = operations
    .flatMap(({ parameters: each = [] }) => each)
    .filter(({ in: place }) => place !== "path");
  const names = parameters.map(({ name }) => name);
  assert.ok(names.length > 30);
  assert.equal(unknownIn(text, [...new Set(names)]), []);
});

test("the manual knows every exit code", () => {
  const codes = pageOf("reference/configuration") + pageOf("reference/command-line");
  for (const code of Object.values(exitCodes))
    assert.match(codes, new RegExp(`^\\| +${code} \\|`, "m"));
});

test("the manual knows every function of the client library", () => {
  const methods = Object.getOwnPropertyNames(client.connect("localhost:1").constructor.prototype);
  const names = [...Object.keys(client), ...methods.filter((name) => name !== "constructor")];
  assert.ok(names.length > 20, `${names.length} names`);
  assert.equal(unknownIn(pageOf("use/client") + pageOf("reference/client-api"), names), []);
});

test("the manual knows every field of the status", () => {
  const { properties } = describeOperations(declared.operations).schemas["Status"] as {
    properties: object;
  };
  assert.equal(unknownIn(pageOf("reference/metrics"), Object.keys(properties)), []);
});

test.run();
