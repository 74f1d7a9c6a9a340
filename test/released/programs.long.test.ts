/**
 * The programs of each released manual run on nodes of this version: with the released client, as they
 * were installed, and with the client of this version, as after an update. That client also runs them on
 * nodes of each release from 2b670db5 on, because programs may be updated before their cluster.
 * A program that several manuals have runs only once with each pair of client and nodes.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { type ProgramForm, type Release, releases, root } from "../e2e/executable.ts";
import { assertPrograms, readmePrograms } from "../e2e/readme-programs.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, checkOutReleased, whyNoHistory } from "./history.ts";

/** Such a program uses no cluster, so its run with the new client on new nodes shows all that it can. */
const onlySimulates = (code: string): boolean =>
  code.includes('from "kv/testing"') && !/\bconnect\(|localhost/.test(code);

/** The code of the programs in the manuals of all later releases. */
function codeAfter(scope: Scope, release: Release): string[] {
  return releases
    .slice(releases.indexOf(release) + 1)
    .flatMap((later) => readmePrograms("ts", checkOutReleased(scope, later)))
    .map(({ code }) => code);
}

for (const release of releases) {
  const pairs: [client: ProgramForm, nodes: ProgramForm][] = [
    [release, "executable"],
    ["executable", "executable"],
  ];
  if (release !== "5eab9d2") pairs.push(["executable", release]);

  for (const [client, form] of pairs) {
    const [ofClient, ofNodes] = [client, form].map((each) => (each === release ? "its" : "new"));
    const name = `the programs of ${release} run with ${ofClient} client on ${ofNodes} nodes`;
    scenario(name, async (scope) => {
      const reason = whyNoHistory(release);
      if (reason !== null) return skipped(reason);
      const source = checkOutReleased(scope, release);
      if (form === release) buildReleased(scope, release);
      const offered = readmePrograms("ts", source).filter(
        ({ code }) => client === form || !onlySimulates(code),
      );
      assert.ok(offered.length >= 4);
      // The new client on new nodes is the only pair that the releases have in common.
      const covered = client === form ? codeAfter(scope, release) : [];
      const programs = offered.filter(({ code }) => !covered.includes(code));
      if (programs.length === 0) return;
      const { nodes } = await Cluster.start(scope, { forms: [form, form, form] });
      const project = client === release ? source : root;
      await assertPrograms(scope, programs, { runtime: "bun", nodes, project });
    });
  }
}

test.run();
