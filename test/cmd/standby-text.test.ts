/** `kv standby` says how many entries of the source a standby lacks. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { followersText, standbyText } from "../../cmd/requests/standby.ts";
import { index } from "../../server/raft/entry.ts";
import type { StandbyInfo } from "../../server/store/standby.ts";

const standby: StandbyInfo = {
  ...{ state: "following", clusterId: "1", source: "http://10.0.0.1:8001", problem: null },
  ...{ sourceRevision: index(7), revision: index(7), lagEntries: 0, lagKnown: true, lagMs: 200 },
  ...{ receivedBytes: 0, copies: 0, rateBytes: null },
};

test("a standby says that it is up to date only if it has all data", () => {
  const nothing = { sourceRevision: index(0), revision: index(0), lagMs: null };
  assert.match(standbyText(standby), "0 entries behind, 0.2 s");
  for (const state of ["copying", "connecting", "suspended"] as const) {
    assert.match(standbyText({ ...standby, ...nothing, state }), "no complete copy yet");
  }
  assert.match(standbyText({ ...standby, state: "copying" }), "data 0.2 s old");
  const follower = { name: "standby-1", address: null, lagEntries: 0, lagMs: null };
  assert.match(followersText([{ ...follower, state: "copying" }]), "no complete copy yet");
  assert.match(followersText([{ ...follower, state: "following" }]), "0 entries behind");
});

test("a standby without a connection does not count the entries that it lacks", () => {
  assert.match(standbyText({ ...standby, lagKnown: false }), "lag unknown, data 0.2 s old");
});

test.run();
