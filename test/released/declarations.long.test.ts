/** The exported types of today accept the programs that the types of each release accepted. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Release, releases, root } from "../e2e/executable.ts";
import { shared } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { Declarations } from "./declarations.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { intendedDifferences } from "./intended-differences.ts";

const reason = releases.map(whyNoHistory).find((each) => each !== null);

const differences = shared(async (scope) => {
  if (reason !== undefined) return () => [];
  const sources = new Map(releases.map((each) => [each, checkOutReleased(scope, each)] as const));
  const declarations = new Declarations(scope, [...sources.values(), root]);
  const sourceOf = (version: Release | "today") => sources.get(version as Release) ?? root;
  return (old: Release, now: Release | "today") =>
    declarations.differences([sourceOf(old), sourceOf(now)]);
});

for (const release of releases) {
  test(`the types of ${release} differ from those of today only as intended`, () => {
    if (reason !== undefined) return skipped(reason);
    const found = differences()(release, "today");
    // A difference from a later release is usually one from this release too.
    const intended = intendedDifferences.filter(
      (each) => each.kind === "type" && releases.indexOf(each.release) >= releases.indexOf(release),
    );
    const unintended = found.filter((text) => !intended.some((each) => each.text === text));
    const outdated = intended.filter(
      (each) => each.release === release && !found.includes(each.text),
    );
    assert.equal({ unintended, outdated }, { unintended: [], outdated: [] });
  });
}

test("the comparison finds the types with which 1cac0c90 broke programs of 2b670db5", () => {
  if (reason !== undefined) return skipped(reason);
  const found = differences()("2b670db5", "1cac0c90");
  const breaks = [
    "client TypedChange.revisions is new and required",
    "client Listing.revisions is new and required",
    "client Change.revisions is new and required",
    "client Change has private members",
    "client WatchSelection.since now includes readonly number[]",
    "service ChangesOptions.since now includes readonly number[]",
    "service serve(options).id is missing",
    'client KvErrorCode now includes "already_applied" | "cross_shard" | "no_keyspace"',
  ];
  assert.equal(
    breaks.filter((each) => !found.includes(each)),
    [],
  );
});

test.run();
