/** The operation of transactions on streams, and the reasons for which it fails. */

import type { Rejections } from "../../replica/requests/rejection-text.ts";
import { writesKey, type LogOperations } from "../../state/keys/log-operation.ts";
import { keySize, rowOverheadBytes } from "../../state/keys/row-sizes.ts";
import { renderTime } from "../../store/format/time-text.ts";
import { runOnStream } from "./state/stream-operation.ts";
import {
  offsetText,
  streamOperationCodec,
  streamResultCodec,
  type StreamOperation,
} from "./state/stream.ts";
import { valueBytesMax } from "../../state/commands/row.ts";
import { headKey } from "./state/stream-rows.ts";
import { streamJson } from "./store/stream-json.ts";

export const streamOperations: LogOperations<StreamOperation> = {
  stream: {
    // The name of a stream counts as a key.
    ...writesKey,
    forms: [{ code: 39, ...streamOperationCodec }],
    result: { code: 23, ...streamResultCodec },
    run: (operation, { rows, revision, rules }) =>
      runOnStream(rows, rules.streamOperation(rows, operation), revision),
    // A reader renews the sliding time to live.
    rights: ({ key, action }) => ({ action: action === "renew" ? "read" : "write", key }),
    mostBytes: ({ key, value }) => rowOverheadBytes + keySize(key) + value.byteLength,
    needsFeature: ({ value }) =>
      value.length > valueBytesMax
        ? { feature: "release-3", subject: "an append above 1 MiB" }
        : null,
    fitsInBatch: true,
    failsEarly: true,
    names: ({ key }, names) => names.key(headKey(key), { valueBytes: 150 }),
    others: (_, list) => list.rehearse(3, true),
    json: streamJson,
  },
};

export const streamRejections: Rejections<"streams"> = {
  streamUnknown: {
    code: 21,
    failure: "not_found",
    field: "stream",
    text: (name) => `there is no stream ${name}`,
  },
  streamDiffers: {
    code: 22,
    field: "stream",
    text: (name) =>
      `the stream ${name} exists, and has another type, other settings or another state; use it without creating it, or use another name`,
  },
  streamType: {
    code: 23,
    field: "contentType",
    text: (name) =>
      `the stream ${name} has another content type; send the type that it was created with`,
  },
  streamOwned: {
    code: 24,
    field: "owner",
    text: (name) =>
      `another writer has appended to the stream ${name}, or has closed it; give each step its own stream`,
  },
  // It has the numbers of `streamMoved`.
  streamClosed: {
    code: 25,
    field: "close",
    text: (name) => `the stream ${name} is closed; append to a new stream`,
  },
  streamMoved: {
    code: 26,
    field: "after",
    text: (name, start, at) =>
      `the last offset of the stream ${name} is ${offsetText({ start: Number(start), at: Number(at) })}`,
  },
  streamSeq: {
    code: 27,
    field: "Stream-Seq",
    text: () => "`Stream-Seq` does not sort after the last one; send a later text",
  },
  producerFenced: {
    code: 28,
    field: "Producer-Epoch",
    text: (_, epoch) =>
      `the producer has the later epoch ${epoch}; stop this writer, or give it a higher epoch`,
  },
  producerGap: {
    code: 29,
    field: "Producer-Seq",
    text: (_, next) =>
      `the next append of the producer has the number ${next}; send that append first`,
  },
  // It has the number of `producerGap`.
  epochUnstarted: {
    code: 30,
    field: "Producer-Seq",
    text: () => "the epoch is new; begin it with the number 0",
  },
  streamOfStep: {
    code: 31,
    field: "value",
    text: (name) =>
      `the stream ${name} is the output of a step, whose next run would erase this message; write it through \`job.output\`, or append to another stream`,
  },
  streamKeep: {
    code: 32,
    field: "keep",
    text(name, keepMs) {
      const kept =
        Number(keepMs) === 0 ? "no `keep`" : `a \`keep\` of ${renderTime(Number(keepMs))}`;
      return `the stream ${name} has ${kept}, which cannot change after its first message; leave out \`keep\`, or use a new stream`;
    },
  },
};
