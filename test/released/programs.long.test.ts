/**
 * The programs of the manual of 1.4.0 run on nodes of this version: with the released client, as they
 * were installed, and with the client of this version, as after an update. That client also runs them on
 * nodes of 1.4.0, because programs may be updated before their cluster.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { type ProgramForm, lastRelease as release, root } from "../e2e/executable.ts";
import { assertPrograms, readmePrograms } from "../e2e/readme-programs.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, checkOutReleased, whyNoHistory } from "./history.ts";

/** Such a program uses no cluster, so its run with the new client on new nodes shows all that it can. */
const onlySimulates = (code: string): boolean =>
  code.includes('from "kv/testing"') && !/\bconnect\(|localhost/.test(code);

const pairs: [client: ProgramForm, nodes: ProgramForm][] = [
  [release, "executable"],
  ["executable", "executable"],
  ["executable", release],
];

for (const [client, form] of pairs) {
  const [ofClient, ofNodes] = [client, form].map((each) => (each === release ? "its" : "new"));
  const name = `the programs of ${release} run with ${ofClient} client on ${ofNodes} nodes`;
  scenario(name, async (scope) => {
    const reason = whyNoHistory(release);
    if (reason !== null) return skipped(reason);
    const source = checkOutReleased(scope, release);
    if (form === release) buildReleased(scope, release);
    const programs = readmePrograms("ts", source).filter(
      ({ code }) => client === form || !onlySimulates(code),
    );
    assert.ok(programs.length >= 4);
    const { nodes } = await Cluster.start(scope, { forms: [form, form, form] });
    const project = client === release ? source : root;
    await assertPrograms(scope, programs, { runtime: "bun", nodes, project });
  });
}

test.run();
