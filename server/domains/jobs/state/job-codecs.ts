/** The parts of the operations on jobs that are encoded by hand. */

import { waitNamesMax } from "../../../../client/wire/step-records.ts";
import * as codec from "../../../state/commands/codecs.ts";
import { ttlMsMax } from "../../../state/commands/command.ts";
import {
  bytesPerUnit,
  fieldBytes,
  isKey,
  type Reader,
  type Writer,
} from "../../../state/commands/msgpack.ts";
import type { Form } from "../../../state/commands/operation-codec.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "../../../state/commands/row.ts";
import {
  moveKinds,
  type FinishJobOperation,
  type JobMove,
  type PutJobOperation,
} from "./job-operations.ts";
import { isJobToken, neverMs } from "./job-rows.ts";

/** Maximum bytes of an operation or a move besides its texts and values. */
const overheadBytes = 64;

export const tokenCodec: codec.Codec<string> = codec.checked(codec.text(keyBytesMax), isJobToken);

/** The result of a job. */
export const contentCodec: codec.Codec<FinishJobOperation["result"]> = {
  bytes: (result) =>
    overheadBytes +
    (result?.value.byteLength ?? 0) +
    (result?.contentType?.length ?? 0) * bytesPerUnit,
  write(writer, result) {
    writer.boolean(result !== null);
    if (result !== null) writer.bytes(result.value).textOrNil(result.contentType);
  },
  read: (reader) =>
    reader.boolean()
      ? { value: codec.value.read(reader), contentType: codec.contentType.read(reader) }
      : null,
};

/** The kind of a move, and then all fields in a fixed order. */
export const moveCodec: codec.Codec<JobMove> = {
  bytes: ({ error = "", errorDetail = "", waitsFor = [] }) =>
    [error, errorDetail, ...waitsFor].reduce(
      (bytes, text) => bytes + fieldBytes(text.length * bytesPerUnit),
      overheadBytes,
    ),
  write(writer, move) {
    const { kind, ms = null, isSuspect = false, wakeAt = null, waitsFor = [] } = move;
    writer.byte(moveKinds.indexOf(kind)).countOrNil(ms).boolean(isSuspect);
    writer.textOrNil(move.error ?? null).textOrNil(move.errorDetail ?? null);
    writer.countOrNil(wakeAt).array(waitsFor.length);
    for (const name of waitsFor) writer.text(name);
  },
  read: (reader) => ({
    // At an unknown kind, the reader has failed.
    kind: reader.oneOf(moveKinds) ?? "renew",
    ms: reader.countOrNil(neverMs) ?? undefined,
    isSuspect: reader.boolean(),
    error: reader.textOrNil(keyBytesMax) ?? undefined,
    errorDetail: reader.textOrNil(keyBytesMax) ?? undefined,
    wakeAt: reader.countOrNil() ?? undefined,
    waitsFor: reader.list(waitNamesMax, () => reader.text(keyBytesMax)),
  }),
};

// ------------------------------------------------------------------ new jobs

const ofPutJob = {
  bytes: ({ queue, token, state, value, contentType }: PutJobOperation): number =>
    overheadBytes +
    (queue.length + token.length + (contentType?.length ?? 0)) * bytesPerUnit +
    state.byteLength +
    value.byteLength,
  write(writer: Writer, { queue, token, state, value, contentType, placing }: PutJobOperation) {
    writer.text(queue).text(token).bytes(state).bytes(value).textOrNil(contentType);
    if (placing !== undefined) writer.count(placing.delayMs).boolean(placing.hasNewId);
  },
};

export const putJobForms: readonly Form<PutJobOperation>[] = [
  {
    ...ofPutJob,
    code: 33,
    when: ({ placing }) => placing !== undefined,
    read(reader) {
      const { op, queue, token, state, value, contentType } = readPutJob(reader);
      const placing = { delayMs: reader.count(ttlMsMax), hasNewId: reader.boolean() };
      return { op, queue, token, state, value, contentType, placing };
    },
  },
  { ...ofPutJob, code: 24, read: readPutJob },
];

function readPutJob(reader: Reader): PutJobOperation {
  return {
    op: "putJob",
    queue: readQueue(reader),
    token: tokenCodec.read(reader),
    state: readJobState(reader),
    value: reader.bytes(valueBytesMax),
    contentType: readJobType(reader),
  };
}

/** Most new jobs have equal states. */
let lastJobState: Uint8Array = new Uint8Array();
const sharedStateBytesMax = 256;

function readJobState(reader: Reader): Uint8Array {
  const state = reader.repeatedBytes(valueBytesMax, lastJobState);
  if (state.byteLength <= sharedStateBytesMax) lastJobState = state;
  return state;
}

/** Most new jobs have one queue and one content type too. */
let [lastQueue, lastJobType] = ["q", ""];

function readQueue(reader: Reader): string {
  const queue = reader.repeatedText(keyBytesMax, lastQueue);
  if (queue === lastQueue || isKey(queue)) return (lastQueue = queue);
  reader.fail();
  return "";
}

const readJobType = (reader: Reader): string | null =>
  reader.skipNil()
    ? null
    : (lastJobType = reader.repeatedText(contentTypeBytesMax, lastJobType) ?? "");
