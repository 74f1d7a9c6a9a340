/** The suites that Better Auth has for its databases, unchanged, through a follower. */

import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { toolModules } from "../server/domains/streams/e2e/packages.ts";
import { Cluster } from "./cluster.ts";
import { root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scopedTest } from "./scope.ts";

/** Only two suites use transactions, so only these run with both settings. The suite of numeric ids does not apply. */
const suitesCode = `
import * as suites from "@better-auth/test-utils/adapter";
import { database } from ${JSON.stringify(join(root, "client/adapters/better-auth.ts"))};
import { connect } from ${JSON.stringify(join(root, "client/client.ts"))};

const kv = connect(process.env.KV_ENDPOINTS);
for (const [options, names] of [
  [{}, ["normal", "joins", "uuid", "caseInsensitive", "authFlow", "transactions"]],
  [{ prefix: "rows/", transaction: false }, ["authFlow", "transactions"]],
]) {
  const adapter = database(kv, options);
  const tests = names.map((name) => suites[name + "TestSuite"]());
  (await suites.testAdapter({ adapter: () => adapter, runMigrations() {}, tests })).execute();
}
`;

/** The tests of the version 1.7.27, with both settings. */
const testCount = 367;

interface SuiteReport {
  readonly testResults: readonly {
    readonly message: string;
    readonly assertionResults: readonly {
      readonly title: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

const versionIn = (modules: string): unknown =>
  (JSON.parse(readFileSync(join(modules, "better-auth/package.json"), "utf8")) as { version: 0 })
    .version;

scopedTest("all six suites pass", async (scope) => {
  if (!existsSync(join(toolModules, "@better-auth/test-utils")))
    return lacksProgram("@better-auth/test-utils (npm ci --prefix .ci/tools)");
  const advice = "give .ci/tools the version of better-auth that package.json has";
  assert.is(versionIn(toolModules), versionIn(join(root, "node_modules")), advice);
  const cluster = await Cluster.start(scope);
  const { httpPort } = must((await cluster.followers())[0], "there is a follower");
  const directory = scope.temporaryDirectory();
  const report = join(directory, "report.json");
  const settings = {
    cacheDir: join(directory, "cache"),
    test: {
      ...{ testTimeout: 60_000, hookTimeout: 60_000, silent: true },
      ...{ reporters: ["json"], outputFile: report },
      // Node.js runs the source of the client by itself.
      server: { deps: { external: [join(root, "client")] } },
    },
  };
  symlinkSync(toolModules, join(directory, "node_modules"));
  writeFileSync(join(directory, "suites.test.mjs"), suitesCode);
  const config = JSON.stringify(settings);
  writeFileSync(join(directory, "vitest.config.mjs"), `export default ${config};`);
  const suite = new KvProcess(scope, {
    name: "vitest",
    command: [process.execPath, join(toolModules, "vitest/vitest.mjs"), "run"],
    directory,
    input: "none",
    environment: { KV_ENDPOINTS: `127.0.0.1:${httpPort}` },
  });
  await suite.endsWithin(600_000);
  const { testResults } = JSON.parse(readFileSync(report, "utf8")) as SuiteReport;
  const { message, assertionResults: results } = must(testResults[0], "the suites have run");
  assert.is(message, "");
  const failures = results
    .filter(({ status }) => status === "failed")
    .map(({ title, failureMessages }) => `${title}: ${failureMessages[0]?.slice(0, 300)}`);
  assert.equal(failures, []);
  const skipped = results.filter(({ status }) => status !== "passed");
  // The test of a rollback skips itself with `transaction: false`.
  assert.equal([results.length, skipped.length], [testCount, 1]);
  await cluster.assertSameState();
});

test.run();
