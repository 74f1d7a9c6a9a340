/** The reports of archivers, as a node reads them and as an archiver meets them in the log. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { isHousekeeping } from "../../../cmd/archive/read/housekeeping.ts";
import { archiveMetrics } from "../../../node/standby/standby-metrics.ts";
import { metricsText } from "../../../server/api/metrics/metrics.ts";
import { archiveLagsOf, lagOf } from "../../../server/domains/standby/archives.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { frameCommand } from "../../../server/state/commands/command-header.ts";
import {
  encodeIndexCommand,
  indexSlices,
  indexMachineNumber,
} from "../../../server/domains/indexes/state/field-index.ts";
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
        [false, 5_800, "the archive a is up to 6 s behind"],
        [true, 66_000, "the archive b is up to 2 min behind: the store is full"],
        [true, 100_800, "the archive c is up to 2 min behind: its archiver does not report"],
      ],
    );
  });
});

const report = { clusterId: "c", location: "a", logMs: 0, lagMs: 800, problem: null };

test("the age of a report adds to its lag, and never reduces it", () => {
  assert.equal(
    [-500, 0, 1, 24_000].map((ageMs) => lagOf(report, ageMs).lagMs),
    [800, 800, 801, 24_800],
  );
});

test("an empty archive is never current, and keeps its reason when the archiver has ended", () => {
  const empty = { ...report, isEmpty: true, problem: "AccessDenied" };
  for (const ageMs of [0, 30_000]) {
    const { isWarning, lagMs, text, lossText } = lagOf(empty, ageMs);
    assert.ok(isWarning && lagMs > 86_400_000);
    assert.match(text, /^the archive a has nothing to restore: .*AccessDenied/);
    assert.match(lossText, "lacks the keyspace");
  }
});

test("a problem becomes a warning when it has lasted", () => {
  const after = (problemMs: number) => lagOf({ ...report, problem: "no base", problemMs }, 0);
  assert.equal([after(14_999).isWarning, after(15_000).isWarning], [false, true]);
  assert.is(after(15_000).text, "the archive a is up to 1 s behind: no base");
});

test("health gives an open gap no end", () => {
  const gap = { keyspace: "shop", fromMs: 1_000, toMs: 9_000, isOpen: true };
  assert.match(lagOf({ ...report, gap }, 200).text, /keyspace shop has a gap since \S+01.000Z$/);
});

test("health and metrics name the last gap and the time of a problem", () => {
  const gap = { keyspace: "shop", fromMs: 1_000, toMs: 9_000 };
  const lag = lagOf({ ...report, gap, problem: "no base", problemMs: 3_000 }, 200);
  assert.match(lag.text, /gap is in keyspace shop, from 1970-\S+01.000Z to 1970-\S+09.000Z$/);
  assert.equal(metricsText(archiveMetrics([lag])).match(/^kv.*/gm), [
    'kv_archive_lag_seconds{archive="a"} 1',
    'kv_archive_problem_seconds{archive="a"} 3',
    'kv_archive_gap_end_time_seconds{archive="a"} 9',
  ]);
});

test("a restored cluster warns until it has an archive of its own", () => {
  withScene((scene) => {
    const lags = () =>
      archiveLagsOf({ machine: scene.store, logTime: { ms: 0, isRecent: true } }, "c");
    scene.do(reporting("old", { clusterId: "before" }));
    scene.do(reporting("invalid", { gap: { keyspace: "k", fromMs: 0, toMs: 9e15 } }));
    const [inherited] = lags();
    assert.ok(inherited?.isWarning && inherited.lagMs > 86_400_000);
    assert.match(inherited.text, /^this cluster has no archive: old .*kv archive forget LOCATION$/);
    scene.do(reporting("new", {}));
    assert.equal(
      lags().map(({ location, isWarning }) => [location, isWarning]),
      [["new", false]],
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

test("the expiry of many named keys is no reason for a segment, but the end of a hold is", () => {
  withScene((scene) => {
    const keys = Array.from({ length: 400 }, (_, at) => `session/${at}`.padEnd(50, "x"));
    const entries = [
      scene.commandEntry({ op: "expire", keys, wallMs: 2e12 }),
      scene.commandEntry({
        op: "transaction",
        conditions: [],
        then: [{ op: "resumeDates" }],
        otherwise: [],
      }),
    ];
    assert.equal(entries.map(isHousekeeping), [true, false]);
  });
});

test("the steps for an index are no reason for a segment, but its creation and its drop are", () => {
  withScene((scene) => {
    const header = { origin: nodeId(1), runId: 2, sequence: 3 };
    const entries = [...indexSlices, "create" as const, "drop" as const]
      .map((op) => encodeIndexCommand({ op, prefix: "", fields: ["a"], flat: false }))
      .map((bytes) => scene.entry("command", frameCommand(header, bytes, indexMachineNumber)));
    assert.equal(entries.map(isHousekeeping), [true, true, true, true, true, false, false]);
  });
});

test.run();
