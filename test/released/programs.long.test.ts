/**
 * The programs of the manual of 2.0.0 run on nodes of this version: with the released client, as they
 * were installed, and with the client of this version, as after an update. That client also runs them on
 * nodes of 2.0.0, because programs may be updated before their cluster.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { lastRelease } from "../e2e/executable.ts";
import { assertPrograms, readmePrograms } from "../e2e/readme-programs.ts";
import { buildReleased, checkOutReleased } from "./history.ts";
import { manualTest } from "./manual.ts";

/** The programs that use a cluster. The others only simulate, so they show nothing about mixed versions. */
const programsWithNodes = (manual: string) =>
  readmePrograms("ts", manual).filter(
    ({ code }) => !code.includes('from "kv/testing"') || /\bconnect\(|localhost/.test(code),
  );

manualTest("the programs of 2.0.0 run with this version", async (scope, manual) => {
  const programs = readmePrograms("ts", manual);
  assert.ok(programs.length > 50);
  const { nodes } = await Cluster.start(scope);
  await assertPrograms(scope, programs, { runtime: "bun", nodes });
});

manualTest("the programs of 2.0.0 run with its client on nodes of this version", async (scope) => {
  const project = checkOutReleased(scope, lastRelease);
  const { nodes } = await Cluster.start(scope);
  await assertPrograms(scope, programsWithNodes(project), { runtime: "bun", nodes, project });
});

manualTest(
  "the programs of 2.0.0 run with this client on nodes of 2.0.0",
  async (scope, manual) => {
    buildReleased(scope, lastRelease);
    const { nodes } = await Cluster.start(scope, {
      forms: [lastRelease, lastRelease, lastRelease],
    });
    await assertPrograms(scope, programsWithNodes(manual), { runtime: "bun", nodes });
  },
);

test.run();
