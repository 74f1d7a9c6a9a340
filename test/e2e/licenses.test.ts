/** `kv licenses` prints the texts of all that a form of the program contains. */

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import manifest from "../../package.json" with { type: "json" };
import { bundledLicenses, sectionBreak } from "../../scripts/bundled.ts";
import { cleanEnvironment, commandLineOf, type ProgramForm, root } from "./executable.ts";

const textOf = (path: string): string => readFileSync(join(root, path), "utf8").trim();

function printedBy(form: ProgramForm): string {
  const [program, ...args] = commandLineOf(form);
  const options = { cwd: "/", encoding: "utf8", env: cleanEnvironment() } as const;
  return execFileSync(program, [...args, "licenses"], options);
}

test("the executable prints the texts of kv, of its packages and of Bun", () => {
  const printed = printedBy("executable");
  for (const path of ["LICENSE", "node_modules/hono/LICENSE", "scripts/licenses/bun.txt"]) {
    assert.ok(printed.includes(textOf(path)), path);
  }
  assert.not.ok(printed.includes("the Deno authors"));
});

test("a package without a license file has the notices of its source", () => {
  const notices = /^@bufbuild\/protobuf .*\n\nCopyright .* Buf [^]*?^Copyright 2008 Google/m;
  assert.ok(notices.test(printedBy("executable")));
});

test("every package in the executable is listed", () => {
  // The bundler writes the path of each module into a comment.
  const modules = readFileSync(commandLineOf("executable")[0], "latin1").matchAll(
    /\n\/\/ \S*node_modules\/((?:@[\w.-]+\/)?[\w.-]+)\//g,
  );
  const names = [...new Set(Array.from(modules, ([, name]) => name))];
  assert.ok(names.includes("hono"));
  const printed = printedBy("executable");
  assert.equal(
    names.filter((name) => !printed.includes(`\n${name} `)),
    [],
  );
});

test("the source prints the texts without a runtime", () => {
  const printed = printedBy("bun");
  assert.ok(printed.includes(textOf("node_modules/hono/LICENSE")));
  assert.not.ok(printed.includes("JavaScriptCore"));
});

test("the copied texts are for the installed runtimes", () => {
  const { bun, deno } = manifest.devDependencies;
  const advice = "copy the texts again, as docs/internals/releases.md says";
  assert.ok(textOf("scripts/licenses/bun.txt").startsWith(`Bun ${bun},`), advice);
  const ofDeno = textOf("scripts/licenses/deno.txt");
  assert.ok(ofDeno.startsWith(`Deno ${deno},`), advice);
  for (const name of ["deno", "better-sqlite3"]) {
    assert.ok(ofDeno.includes(textOf(`node_modules/${name}/LICENSE`)), `${name}: ${advice}`);
  }
});

/** Words that a license has, and that a mere reference to a license lacks. */
const terms =
  /permission (?:is|to)|redistribution and use|terms and conditions|hereby grants|disclaims copyright|statement of purpose|free to copy/i;

/** A section lists components, and then has their text. A component can be in several sections. */
function withoutText(sections: readonly string[], required: readonly string[] = []): string[] {
  const listed = sections.flatMap((section) => {
    const [list = "", ...text] = section.split("\n\n");
    const hasTerms = terms.test(text.join(" ").replaceAll(/\s+/g, " "));
    const lines = list.split("\n").filter((line) => !line.startsWith(" "));
    return lines.map((line) => ({ name: line.replace(/ \(.*/, ""), hasTerms }));
  });
  const covered = new Set(listed.filter(({ hasTerms }) => hasTerms).map(({ name }) => name));
  return [...required, ...listed.map(({ name }) => name)].filter((name) => !covered.has(name));
}

test("every bundled package has a text", () => {
  assert.equal(withoutText(bundledLicenses().split(sectionBreak)), []);
});

test("every component of Bun has a text, including all that the installed notice names", () => {
  const rows = textOf("node_modules/bun-types/docs/project/license.mdx").matchAll(
    /^\|[^[|\n]*\[`?([^\]`]+)/gm,
  );
  const named = Array.from(rows, ([, name = ""]) => name);
  assert.ok(named.includes("boringssl"));
  // The introduction and the notice come first.
  const sections = textOf("scripts/licenses/bun.txt").split(sectionBreak).slice(2);
  assert.equal(withoutText(sections, [...named, "Bun", "JavaScriptCore", "esbuild", "bstr"]), []);
});

test("every component of Deno has a text", () => {
  const sections = textOf("scripts/licenses/deno.txt").split(sectionBreak).slice(1);
  assert.equal(withoutText(sections, ["Deno", "V8", "deno_core", "tokio"]), []);
});

test.run();
