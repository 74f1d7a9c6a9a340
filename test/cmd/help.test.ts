/** What `kv --help` says of single commands, where the words alone would mislead. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { commands } from "../../cmd/commands.ts";
import { commandHelp } from "../../cmd/help.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { settingNamed, versionIn } from "../e2e/settings/table.ts";

test("touch says that its time is needed, in either place", () => {
  assert.match(commandHelp("touch", commands), /needs \[time\] or --ttl/);
});

test("a read that waits, and a transaction to be done once, have their flags", () => {
  assert.match(commandHelp("get", commands), /--wait <TIME>.*\n.*--after <REVISION>/);
  assert.match(commandHelp("txn", commands), /--idempotency-key <KEY>/);
});

test("the help lists each command once under a heading, with put and get first", () => {
  const groups =
    commandHelp("", commands).split("Flags of a node:")[0]?.trim().split("\n\n").slice(2) ?? [];
  const listed = groups.map((group) => group.match(/(?<=^ {2})[a-z]+/gm) ?? []);
  for (const group of groups) assert.match(group, /^[A-Z].*:\n {2}[a-z]/);
  assert.ok(groups.length > 1);
  assert.equal(listed[0]?.slice(0, 2), ["put", "get"]);
  assert.equal(["", ...listed.flat()].sort(), [...commands.keys()].sort());
});

test("a runtime that is too old for a node says which one is not", () => {
  assert.throws(
    () => requireRuntime({ node: "26.0.0" }),
    /^Node\.js 26\.0\.0 is too old .* Node\.js 26\.1\.0 or newer/,
  );
  requireRuntime({ node: "26.1.0" });
  requireRuntime({ node: "24.3.0", bun: "1.4.0" });
  requireRuntime();
});

test("a Bun or a Deno before the version of the manual runs no node", () => {
  for (const runtime of ["Bun", "Deno"]) {
    const { name } = settingNamed(runtime);
    const start = (found?: string) =>
      requireRuntime({ node: "26.1.0", [runtime.toLowerCase()]: found });
    assert.throws(() => start("1.3.14"), new RegExp(`is too old .* use ${name} or newer`));
    for (const found of [versionIn(name), "2.10.0+canary", undefined]) start(found);
  }
});

test.run();
