/** The manual knows everything that a user can name: commands, flags, routes, codes, limits, metrics. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as client from "../../client/client.ts";
import { commands } from "../../cmd/commands.ts";
import { commandHelp } from "../../cmd/help.ts";
import { flagUsage } from "../../node/config/flag.ts";
import { exitCodes } from "../../node/process/exit.ts";
import { commandNames } from "../../repl/parse/usage.ts";
import { lineBytesMax } from "../../repl/parse/words.ts";
import { admissionLimits } from "../../server/api/http/admission-limit.ts";
import { http1Limits, shownHttp1Limits } from "../../server/api/http/http-limits.ts";
import { failureCodes } from "../../server/store/failure.ts";
import { defaultLimits } from "../../server/limits.ts";
import { documentOf } from "../server/api/access/described-operations.ts";
import { describeOperations } from "../../server/api/operations/description.ts";
import { declared } from "../../server/app/operations.ts";
import { codeBlocks, manualPages, manualText } from "../style/manual.ts";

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

test("the manual knows every flag of a node, and every command", () => {
  const help = commandHelp("", commands);
  const flags = [...help.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm)].map(([, flag = ""]) => flag);
  const [, listed = ""] = /^Keys:\n(.*)^Flags of a node:/ms.exec(help) ?? [];
  const words = [...listed.matchAll(/^ {2}([a-z]+)/gm)].map(([, word = ""]) => word);
  assert.ok(
    flags.length > 15 && words.length > 20,
    `${flags.length} flags, ${words.length} commands`,
  );
  assert.equal(unknownIn(text, [...flags, ...words]), []);
  assert.equal(unknownIn(pageOf("reference/command-line"), commandNames), []);
});

test("the flags of the manual's commands exist", () => {
  const shell = manualPages().flatMap((page) =>
    ["sh", "console"].flatMap((language) => codeBlocks(page.text, language)),
  );
  const lines = shell.flatMap((block) => block.replaceAll("\\\n", "").split("\n"));
  const used = lines.flatMap((line) => {
    const [, name = "", rest = ""] =
      /^(?:\$ )?(?:\.\/)?kv(?!:)(?: ([a-z]+)\b)?(.*)$/.exec(line) ?? [];
    const [own = ""] = rest.split(/ (?:--|\|) /);
    return Array.from(own.matchAll(/ (--[a-z-]+)/g), ([, flag = ""]) => ({ name, flag, line }));
  });
  assert.ok(used.length > 30, `${used.length} flags`);
  const wrong = used.filter(({ name, flag }) => {
    const known = Object.entries(commands.get(name)?.flags ?? {});
    return !known.some((each) =>
      flagUsage(...each)
        .split(/[ ,]+/)
        .includes(flag),
    );
  });
  assert.equal(wrong, []);
});

test("the manual knows every route and parameter of the HTTP API", () => {
  const shown = operations
    .map(({ template }) => template)
    .map((path) => path.replaceAll(/\/?\{.*$/g, ""));
  assert.equal(
    shown.filter((path) => !text.includes(path)),
    [],
  );
  const parameters = operations
    .flatMap(({ parameters: each = [] }) => each)
    .filter(({ in: place }) => place !== "path");
  const names = parameters.map(({ name }) => name);
  assert.ok(names.length > 30);
  assert.equal(unknownIn(text, [...new Set(names)]), []);
});

test("the manual knows every error code, and every exit code", () => {
  // Commands tell it of endpoints; no node answers with it.
  const answered = failureCodes.filter((code) => code !== "unreachable");
  assert.equal(unknownIn(pageOf("reference/http"), answered), []);
  const codes = pageOf("reference/configuration") + pageOf("reference/command-line");
  for (const code of Object.values(exitCodes))
    assert.match(codes, new RegExp(`^\\| +${code} \\|`, "m"));
});

test("the manual knows every function of the client library", () => {
  const methods = Object.getOwnPropertyNames(client.connect("localhost:1").constructor.prototype);
  const names = [...Object.keys(client), ...methods.filter((name) => name !== "constructor")];
  assert.ok(names.length > 20, `${names.length} names`);
  assert.equal(unknownIn(pageOf("use/client"), names), []);
});

test("the manual knows every field of the status", () => {
  const { properties } = describeOperations(declared.operations).schemas["Status"] as {
    properties: object;
  };
  assert.equal(unknownIn(pageOf("operate/monitoring"), Object.keys(properties)), []);
});

test("the manual has every limit with its value", () => {
  const limits = {
    ...defaultLimits,
    ...shownHttp1Limits(http1Limits),
    ...admissionLimits,
    promptLineBytesMax: lineBytesMax,
  };
  const rows = pageOf("reference/limits")
    .split("\n")
    .filter((line) => line.startsWith("|"));
  const wrong = Object.entries(limits).filter(([name, value]) => {
    const row = rows.find((line) => line.includes(`\`${name}\``)) ?? "";
    return !valuesIn(row).has(value);
  });
  assert.equal(wrong, []);
});

const units: Readonly<Record<string, number>> = {
  KiB: 1 << 10,
  MiB: 1 << 20,
  ms: 1,
  s: 1_000,
  min: 60_000,
  day: 86_400_000,
  days: 86_400_000,
};

/** The numbers in a line, as they are and with the unit behind them. */
function valuesIn(line: string): Set<number> {
  const numbers = line.matchAll(/(\d[\d,]*(?:\.\d+)?)(?: (KiB|MiB|ms|s|min|days?)\b)?/g);
  return new Set(
    Array.from(numbers, ([, digits = "", unit = "ms"]) => {
      return Number(digits.replaceAll(",", "")) * (units[unit] ?? 1);
    }),
  );
}

test.run();
