/** The reports of archivers, as a node reads them and as an archiver meets them in the log. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { isHousekeeping } from "../../../cmd/archive/record/lag-report.ts";
import { archiveLagsOf } from "../../../server/features/standby/archives.ts";
import { transactionOf } from "../../../server/state/commands/transaction.ts";
import { utf8Bytes, withScene } from "../../storage/store-scene.ts";

function reporting(name: string, fields: object) {
  const value = utf8Bytes(
    JSON.stringify({
      clusterId: "c",
      location: name,
      logMs: 0,
      lagMs: 800,
      problem: null,
      ...fields,
    }),
  );
  return transactionOf([], {
    op: "join",
    key: `election/kv-archive/${name}`,
    value,
    lease: null,
    ttlMs: 1e9,
    waits: false,
  });
}

test("a large lag and a silent archiver are warnings, and foreign reports are left out", () => {
  withScene((scene) => {
    scene.do(reporting("a", { logMs: 95_000 }));
    scene.do(reporting("b", { logMs: 95_000, lagMs: 61_000, problem: "the store is full" }));
    scene.do(reporting("c", {}));
    scene.do(reporting("d", { clusterId: "restored" }));
    scene.do(reporting("e", { lagMs: "x" }));
    const lags = archiveLagsOf(
      { machine: scene.store, logTime: { ms: 100_000, isRecent: true } },
      "c",
    );
    assert.equal(
      lags.map(({ isWarning, lagMs, text }) => [isWarning, lagMs, text.split(";")[0]]),
      [
        [false, 800, "the archive a is 0.8 s behind"],
        [true, 61_000, "the archive b is 1 min 1 s behind: the store is full"],
        [true, 100_800, "the archive c is up to 2 min behind: its archiver does not report"],
      ],
    );
  });
});

test("reports and time stamps are no reason for a segment", () => {
  withScene((scene) => {
    const entries = [
      scene.commandEntry(reporting("a", {})),
      scene.commandEntry({ op: "expire" }),
      scene.putEntry("election/kv-archive/a", ""),
    ];
    assert.equal(entries.map(isHousekeeping), [true, true, false]);
  });
});

test.run();
