/** What another member tells about itself: whatever it is, `/v1/nodes` shows it in the described form or not at all. */

import * as assert from "uvu/assert";
import {
  encodeReport,
  nodesAnswer,
  reportIn,
  type NodeReport,
} from "../../server/replica/members/node-report.ts";
import { index, nodeId } from "../../server/raft/entry.ts";
import type { Status } from "../../server/store/store.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const report: NodeReport = {
  ...{ role: "leader", version: "0.1.0", repairing: false, appliedIndex: index(70) },
  ...{ uptimeSeconds: 1.5, residentBytes: 1e8 },
  disk: { freeBytes: 1e11, state: "ok" },
  requests: { read: 10, write: 20, failed: 0 },
  latency: { le: [0.001, 0.01], counts: [3, 4, 0] },
};
const bytes = encodeReport(report);

const status = {
  nodeId: nodeId(1),
  leaderId: nodeId(2),
  commitIndex: index(100),
  members: [{ id: nodeId(2), role: "voter", raft: "a:1", http: "a:2", reachable: true }],
} as unknown as Status;

export function checkReport(tape: Tape): void {
  const found = reportIn(tape.once(8) ? tape.bytes(tape.below(200)) : mutate(bytes, tape, bytes));
  if (found === null) return;
  assert.equal(Object.keys(found).sort(), Object.keys(report).sort());
  const answer = nodesAnswer(
    status,
    new Map([[nodeId(2), { report: found, ageMs: 1, commitIndex: index(90) }]]),
  );
  const { nodes } = JSON.parse(JSON.stringify(answer)) as { nodes: { behind: number }[] };
  assert.ok((nodes[0]?.behind ?? -1) >= 0);
}
