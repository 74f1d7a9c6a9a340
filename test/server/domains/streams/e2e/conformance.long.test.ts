/** The conformance suite of the Durable Streams protocol, through a follower of a cluster without a history. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../../server/base/assert.ts";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { KvProcess } from "../../../../e2e/process.ts";
import { scopedTest } from "../../../../e2e/scope.ts";
import { missingPackage, packageOf, toolModules } from "./packages.ts";

/** The tests of the suite 0.3.6, without those of forks and subscriptions. */
const coreTestCount = 250;

interface SuiteReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly {
      readonly fullName: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

scopedTest("all tests of the core pass", async (scope) => {
  const missing = missingPackage("server-conformance-tests");
  if (missing !== null) return lacksProgram(missing);
  // One test sends a preflight request of this origin.
  const flags = ["--allowed-origins", "https://example.com", "--history", "off"];
  const cluster = await Cluster.start(scope, { flags });
  const { httpPort } = must((await cluster.followers())[0], "there is a follower");
  const directory = scope.temporaryDirectory();
  const [config, report] = [join(directory, "vitest.config.mjs"), join(directory, "report.json")];
  const settings = {
    root: packageOf("server-conformance-tests"),
    cacheDir: directory,
    test: {
      ...{ include: ["dist/test-runner.js"], exclude: [], testNamePattern: "^(?!Fork)" },
      // Some tests wait for the end of a long poll.
      ...{ testTimeout: 30_000, reporters: ["json"], outputFile: report },
    },
  };
  writeFileSync(config, `export default ${JSON.stringify(settings)};`);
  const suite = new KvProcess(scope, {
    name: "vitest",
    command: [process.execPath, join(toolModules, "vitest/vitest.mjs"), "run", "--config", config],
    input: "none",
    environment: { CONFORMANCE_TEST_URL: `http://127.0.0.1:${httpPort}` },
  });
  await suite.endsWithin(600_000);
  const { testResults } = JSON.parse(readFileSync(report, "utf8")) as SuiteReport;
  const results = testResults.flatMap((file) => file.assertionResults);
  const failures = results
    .filter(({ status }) => status === "failed")
    .map(({ fullName, failureMessages }) => `${fullName}: ${failureMessages[0]?.slice(0, 300)}`);
  assert.equal(failures, []);
  assert.is(results.filter(({ status }) => status === "passed").length, coreTestCount);
  await cluster.assertSameState();
});

test.run();
