/** The forms of `--at` and `--revision`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreTargetOf } from "../../../cmd/archive/restore/target.ts";

const ms = Date.parse("2026-12-26T09:30:00Z");

test("a time is read as people and `date` write it", () => {
  for (const at of [
    "2026-12-26T09:30Z",
    "2026-12-26 10:30:00+01:00",
    "2026-12-26T09:30:00,000999+00:00\r",
    "2026-12-26 10:30:00+0100",
    "2026-12-26 08:30:00 -0100",
    "20m ago",
    "-20m",
    `${ms}`,
  ])
    assert.equal(restoreTargetOf({ at }, ms + 1_200_000), { kind: "time", ms }, at);
});

test("a time that could mean several moments is rejected", () => {
  for (const at of ["", "2026-12-26T09:30:00", "20m", "20 ago", "2026-02-30", `${ms / 1_000}`])
    assert.throws(() => restoreTargetOf({ at }, ms), /is not a time/);
  assert.throws(() => restoreTargetOf({ at: "now", revision: "1" }, ms), /cannot be combined/);
});

test.run();
