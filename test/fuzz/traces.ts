/** What another node says of an entry, damaged: it is refused, or it can be shown. */

import * as assert from "uvu/assert";
import { renderTrace } from "../../server/domains/cluster/trace-operations.ts";
import { index, nodeId, term } from "../../server/raft/entry.ts";
import { decodeEnclosed } from "../../server/replica/loop/enclosed-message.ts";
import { mergedTrace } from "../../server/replica/trace/merged-trace.ts";
import { encodeRecordAnswer, encodeRecordQuestion } from "../../server/replica/trace/tracer.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const [one, two] = [nodeId(1), nodeId(2)];
const record = {
  ...{ term: term(3), leader: one, times: { written: 5.25, synced: 6, answered: 7 } },
  peers: [
    { id: two, sent: 5, accepted: 6.5 },
    { id: nodeId(3), sent: 5 },
  ],
};
const answer = { record, arrivedMs: 8, sentMs: 9 };

function decodeRecordQuestion(body: Uint8Array) {
  const message = decodeEnclosed({ type: "ask", requestId: 1, body });
  return message?.type === "trace" ? message.content.at : null;
}

function decodeRecordAnswer(body: Uint8Array) {
  const message = decodeEnclosed({ type: "answer", requestId: 1, body });
  return message?.type === "traceRecord" ? message.content : null;
}

export function checkTraceRecord(tape: Tape): void {
  const question = encodeRecordQuestion(index(12));
  assert.is(decodeRecordQuestion(question), 12);
  const at = decodeRecordQuestion(mutate(question, tape));
  assert.ok(at === null || (Number.isSafeInteger(at) && at >= 1));
  assert.equal(decodeRecordAnswer(encodeRecordAnswer(answer)), answer);
  const found = decodeRecordAnswer(mutate(encodeRecordAnswer(answer), tape));
  if (found === null || found.record === null) return;
  const lead = { from: -found.arrivedMs, to: 10 - found.sentMs };
  const own = { id: one, record, lead: { from: 0, to: 0 } };
  const other = { id: two, record: found.record, lead };
  const merged = mergedTrace({ at: index(12), records: [own, other], voters: [one, two] });
  const trace = { ...merged, operation: null, keys: [], missing: [] };
  assert.match(renderTrace(trace), /^entry: revision 12, term \d+, leader \d+/);
}
