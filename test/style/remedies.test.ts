/** Each cause of a finding has a row in the table of remedies, and the scenes of `test/e2e/bad-*` follow every step of that row. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";
import { remedyRows } from "./remedy-table.ts";

const textOf = (path: string): string => readFileSync(join(root, path), "utf8");
const quotedIn = (text = ""): string[] => text.match(/(?<=")\w+(?=")/g) ?? [];

const rows = remedyRows();
const scenes = readdirSync(join(root, "test/e2e"))
  .filter((name) => name.startsWith("bad-"))
  .map((name) => textOf(`test/e2e/${name}`))
  .join("\n");

test("the table of remedies has one row for each cause", () => {
  const source = textOf("server/domains/keyspaces/health/findings.ts");
  const causes = quotedIn(/type FindingCause =([^;]+);/.exec(source)?.[1]);
  assert.ok(causes.length > 0);
  assert.equal(rows.map(({ cause }) => cause).sort(), causes.sort());
});

test("a scene follows each step of each remedy", () => {
  const calls = scenes.matchAll(/remedy\.(?:run|byHand)\(\s*(\[.*?\]|"\w+"),\s*"(.+?)"/g);
  const followed = Array.from(calls, ([, causes, part = ""]) => ({
    causes: quotedIn(causes),
    part,
  }));
  const lacking = rows.flatMap(({ cause, steps }) => {
    if (steps.length === 0) return `${cause} has no command and no step in bold type`;
    const own = followed.filter(({ causes }) => causes.includes(cause));
    const left = steps.filter((step) => !own.some(({ part }) => step.includes(part)));
    return left.map((step) => `${cause}: ${step}`);
  });
  assert.equal(lacking, []);
});

test("a scene sees each finding end", () => {
  const calls = scenes.matchAll(/remedy\.assertEnded\(([^)]*)\)/g);
  const ended = [...calls].flatMap(([, causes]) => quotedIn(causes));
  const lacking = rows.map(({ cause }) => cause).filter((cause) => !ended.includes(cause));
  assert.equal(lacking, []);
});

test.run();
