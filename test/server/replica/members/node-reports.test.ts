/** What members tell each other about themselves: only to clients that ask, and only if all of them know the messages. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  encodeReport,
  nodesAnswer,
  reportIn,
  type NodeReport,
} from "../../../../server/replica/members/node-report.ts";
import { NodeReports, reportBytesMax } from "../../../../server/replica/members/node-reports.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import type { Network } from "../../../../server/ports.ts";
import { index, nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import type { Raft } from "../../../../server/raft/raft.ts";
import type { Status } from "../../../../server/store/store.ts";
import { TestTime } from "../../../test-time.ts";

const ids = [nodeId(1), nodeId(2), nodeId(3)];
const body = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Node 1 of three. Node 3 is not connected. */
function scene() {
  const time = new TestTime();
  const sent: string[] = [];
  const members = ids.map((id) => ({ id }));
  const configuration = { members };
  const log = { commitIndex: index(100) };
  const raft = { configuration, configurations: { newest: { committed: configuration } }, log };
  const network: Pick<Network, "send" | "flush"> = {
    send(to: NodeId, message: PeerMessage) {
      if (to === 3) return false;
      sent.push(`${message.type} to ${to}`);
      return true;
    },
    flush() {},
  };
  const reports = new NodeReports({
    self: nodeId(1),
    clock: time.clock(),
    network: network as Network,
    raft: raft as unknown as Raft,
    report: async () => body("own"),
  });
  const collected = async () => {
    const found = await reports.collect();
    return [...found].map(([id, report]) => [
      id,
      new TextDecoder().decode(report.body),
      report.ageMs,
    ]);
  };
  return { time, sent, reports, collected, log };
}

test("a question goes to every connected member, and its answers to all who ask meanwhile", async () => {
  const { time, sent, reports, collected } = scene();
  const first = collected();
  const second = collected();
  assert.equal(sent, ["askReport to 2"]);
  reports.receive(nodeId(2), { type: "report", body: body("b") });
  assert.equal([await first, await second], [[[2, "b", 0]], [[2, "b", 0]]]);
  time.run(500);
  assert.equal(await collected(), [[2, "b", 500]]);
  assert.is(sent.length, 1);
  time.run(500);
  const third = collected();
  assert.is(sent.length, 2);
  reports.receive(nodeId(2), { type: "report", body: body("c") });
  assert.equal(await third, [[2, "c", 0]]);
});

test("a caller that waits is not answered with old reports when the next question is sent", async () => {
  const { time, reports, collected } = scene();
  const first = collected();
  reports.receive(nodeId(2), { type: "report", body: body("old") });
  await first;
  time.run(2_000);
  const anew = reports.collectNew();
  const waiting = collected();
  await new Promise(setImmediate);
  time.run(100);
  await new Promise(setImmediate);
  reports.receive(nodeId(2), { type: "report", body: body("new") });
  assert.equal(await waiting, [[2, "new", 0]]);
  await anew;
});

test("a member is not behind because the cluster has gone on since its report", async () => {
  const { time, reports, log } = scene();
  const asked = reports.collect();
  reports.receive(nodeId(2), { type: "report", body: body("b") });
  log.commitIndex = index(400);
  time.run(300);
  assert.is((await asked).get(nodeId(2))?.commitIndex, 100);
  const status = { nodeId: 1, leaderId: 2, commitIndex: 400, members: [{ id: 2 }] };
  const report = { appliedIndex: 97 } as NodeReport;
  const known = new Map([[nodeId(2), { report, ageMs: 300, commitIndex: index(100) }]]);
  const { nodes } = nodesAnswer(status as unknown as Status, known) as { nodes: object[] };
  assert.is((nodes[0] as { behind: number }).behind, 3);
});

test("the last report of a former leader does not make a second leader", () => {
  const status = { nodeId: 1, leaderId: 1, commitIndex: 9, members: [{ id: 1 }, { id: 2 }] };
  const report = { role: "leader" } as NodeReport;
  const known = new Map([[nodeId(2), { report, ageMs: 7_000, commitIndex: index(9) }]]);
  const { nodes } = nodesAnswer(status as unknown as Status, known) as { nodes: NodeReport[] };
  assert.equal(
    nodes.map(({ role }) => role),
    ["leader", "follower"],
  );
});

test("a member that does not answer delays the client for a moment only", async () => {
  const { time, collected } = scene();
  const asked = collected();
  time.run(500);
  assert.equal(await asked, []);
});

test("a member that is asked tells about itself, and too long a report is dropped", async () => {
  const { time, sent, reports, collected } = scene();
  reports.receive(nodeId(2), { type: "askReport" });
  await Promise.resolve();
  assert.equal(sent, ["report to 2"]);
  reports.receive(nodeId(2), { type: "report", body: new Uint8Array(reportBytesMax + 1) });
  const asked = collected();
  time.run(500);
  assert.equal(await asked, []);
});

const report: NodeReport = {
  ...{ role: "follower", version: "1.0.0", repairing: false, appliedIndex: index(7) },
  ...{ uptimeSeconds: 9, residentBytes: 10 },
  disk: { freeBytes: 11, state: "ok" },
  requests: { read: 1, write: 2, failed: 0 },
  latency: { le: [0.001], counts: [3, 0] },
};

test("a report is read back, without fields of a later version", () => {
  const later = { ...report, more: 1 };
  assert.equal(reportIn(encodeReport(report)), report);
  assert.equal(reportIn(encodeReport(later)), report);
  assert.ok(encodeReport(report).byteLength < reportBytesMax);
});

test("a report with a wrong field is none", () => {
  for (const wrong of [
    { role: "king" },
    { version: 1 },
    { appliedIndex: "7" },
    { residentBytes: -1 },
    { disk: { freeBytes: 1, state: "gone" } },
    { requests: { read: 1 } },
    { latency: { le: [0.1], counts: ["a"] } },
    { latency: null },
  ]) {
    const bytes = body(JSON.stringify({ ...report, ...wrong }));
    assert.is(reportIn(bytes), null, JSON.stringify(wrong));
  }
  assert.is(reportIn(body("{")), null);
});

test("a member that has not responded to a new leader is not behind by the whole log", () => {
  const members = [0, 590].map((match, at) => ({ id: at + 2, match }));
  const status = { nodeId: 1, leaderId: 1, commitIndex: 598, members } as unknown as Status;
  const sick = new Map([[nodeId(2), "disk_slow"]] as const);
  const { nodes } = nodesAnswer(status, new Map(), sick) as { nodes: Record<string, unknown>[] };
  assert.equal(
    nodes.map(({ behind, sickness }) => [behind, sickness]),
    [
      [undefined, "disk_slow"],
      [8, undefined],
    ],
  );
});

test.run();
