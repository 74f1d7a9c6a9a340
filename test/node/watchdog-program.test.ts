/** The program of the watchdog thread matches its source, and needs no file at run time. */

import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { Station } from "../server/station.ts";

const tool = (name: string): string => join(root, "node_modules/.bin", name);
const secret = "s".repeat(32);

function minified(scope: Scope, name: string, flag: string): string {
  const cwd = scope.temporaryDirectory();
  const source = join(root, "test/node/blocked-program.ts");
  execFileSync(tool("bun"), ["build", source, "--minify", flag, "--outfile", name], { cwd });
  return join(cwd, name);
}

async function assertTells(scope: Scope, command: string, ...words: string[]): Promise<void> {
  const station = new Station(2, { secrets: () => [new TextEncoder().encode(secret)] });
  scope.onEnd(() => station.transport.close());
  await station.transport.listen();
  const child = spawn(command, [...words, String(station.transport.port), secret], {
    cwd: scope.temporaryDirectory(),
    stdio: ["ignore", "ignore", "inherit"],
  });
  try {
    const { labels, run } = await until(`a notice of ${command}`, 30_000, () => station.notices[0]);
    assert.equal([labels, run], [["a.b of c"], { method: "a.b", isPending: false }]);
  } finally {
    child.kill("SIGKILL");
  }
}

test("the program in git is not stale", () => {
  execFileSync(tool("bun"), ["scripts/watchdog.ts", "--check"], { cwd: root });
});

scenario("a minified bundle reports its block on each runtime", async (scope) => {
  const bundle = minified(scope, "blocked.mjs", "--target=node");
  await assertTells(scope, tool("node"), bundle);
  await assertTells(scope, tool("bun"), bundle);
  await assertTells(scope, tool("deno"), "run", "-A", bundle);
});

scenario("an executable reports its block", (scope) =>
  assertTells(scope, minified(scope, "blocked", "--compile")),
);

test.run();
