/** The notice of a blocked node: whatever it says, it confines nothing for more than ten minutes. */

import * as assert from "uvu/assert";
import { BlockedNodes } from "../../node/watchdog/blocked-nodes.ts";
import { decodeJson } from "../../server/base/json.ts";
import { readBlockNotice } from "../../server/protocol/block-notice.ts";
import { encodeJson } from "../../server/protocol/peer-json.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const bytes = encodeJson({
  ...{ from: 2, clusterId: "c", blockedMs: 590_000, labels: ["a"], cause: "known" },
  ended: { method: "a.b", label: "a", call: null, timeoutMs: 5_000 },
});

export function checkNotice(tape: Tape): void {
  const notice = readBlockNotice(decodeJson(mutate(bytes, tape, bytes)));
  if (notice === null) return;
  let nowMs = 0;
  const blocked = new BlockedNodes({ monotonicMs: () => nowMs }, () => {});
  blocked.receive(notice);
  assert.equal(blocked.notices, notice.labels.length > 0 ? [notice] : []);
  nowMs += 600_000;
  assert.equal([blocked.notices, blocked.warnings], [[], []]);
}
