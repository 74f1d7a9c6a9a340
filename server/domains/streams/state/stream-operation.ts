/** Executes the operation `stream`. It fails only before its first change. Producers follow the Durable Streams protocol. */

import { revisionsOfShard } from "../../../../client/wire/shard-key.ts";
import { decodeJson } from "../../../base/json.ts";
import type { Index } from "../../../raft/entry.ts";
import { dateOf, storedDate } from "../../../state/commands/dates.ts";
import { rejected, type Failed } from "../../../state/commands/failed.ts";
import { valueBytesMax, type Row } from "../../../state/commands/row.ts";
import {
  chosenOffsetMax,
  hexOf,
  type Offset,
  type StreamOperation,
  type StreamResult,
} from "./stream.ts";
import type { Rows, RowReader } from "../../../state/rows/rows.ts";
import { partsOf } from "./append-parts.ts";
import {
  defaultStreamType,
  headKey,
  headOf,
  idOfRow,
  mediaTypeOf,
  messageBound,
  producerKey,
  rowsBefore,
  type StreamHead,
} from "./stream-rows.ts";
import { isOwnerOfStep, mayRestart } from "./stream-owner.ts";
import { sweepLater } from "./stream-sweep.ts";
import type { Rules } from "../../../state/keys/newest-rules.ts";

/** A stream that trims its messages remembers an idle producer for at least this time. */
const producerKeptMs = 7 * 86_400_000;

const encoder = new TextEncoder();
const jsonBytes = (json: unknown): Uint8Array => encoder.encode(JSON.stringify(json));

export const resultOf = (head: StreamHead | null, more?: Partial<StreamResult>): StreamResult => ({
  op: "stream",
  tail: head?.tail ?? null,
  isCreated: false,
  isClosed: head?.isClosed === true,
  repeatedThrough: null,
  ...more,
});

export function runOnStream(
  rows: Rows,
  operation: StreamOperation,
  revision: Index,
): StreamResult | Failed {
  const { key: name, action, after } = operation;
  const row = rows.get(headKey(name));
  const known = headOf(row);
  if (row === null || known === null) {
    if (action === "delete") return resultOf(null);
    if (action === "append" || action === "renew" || after !== null)
      return rejected("streamUnknown", name);
    return append(rows, operation, { head: newHead(rows, operation, revision), row, revision });
  }
  switch (action) {
    case "delete":
      rows.remove(row.key);
      sweepLater(rows, name, revision);
      return resultOf(known);
    case "renew":
      if (known.idleMs !== undefined) rows.touch(row.key, idleDeadline(rows, known.idleMs));
      return resultOf(known);
    case "create":
      return isEqual(known, row, operation) ? resultOf(known) : rejected("streamDiffers", name);
    case "restart":
      return restart(rows, operation, { head: known, row, revision });
    default:
      return append(rows, operation, { head: known, row, revision });
  }
}

interface Target {
  readonly head: StreamHead;
  /** Null for a new stream. */
  readonly row: Row | null;
  readonly revision: Index;
}

function newHead(rows: Rows, operation: StreamOperation, revision: Index): StreamHead {
  const { key: name, contentType, idleMs, keepMs, offset, value, owner } = operation;
  let id: number = revision;
  // The entry may have deleted a stream that it has created.
  for (const { key } of rows.scan(rowsBefore(name), { reverse: true, keysOnly: true })) {
    id = Math.max(id, idOfRow(name, key) + 1);
    break;
  }
  const tail = { start: offset?.start ?? revision, at: value.length > 0 ? 0 : (offset?.at ?? 0) };
  const settings = { idleMs: idleMs ?? undefined, keepMs: keepMs ?? undefined };
  return {
    id,
    type: contentType ?? defaultStreamType,
    tail,
    owner: owner ?? undefined,
    ...settings,
  };
}

const hasType = ({ type }: StreamHead, { contentType }: StreamOperation): boolean =>
  mediaTypeOf(type) === mediaTypeOf(contentType ?? defaultStreamType);

const isEqual = (head: StreamHead, row: Row, asked: StreamOperation): boolean =>
  hasType(head, asked) &&
  (head.isClosed === true) === asked.closes &&
  (head.idleMs ?? null) === asked.idleMs &&
  (head.keepMs ?? null) === asked.keepMs &&
  (dateOf(row.expiresMs) ?? null) === asked.dateMs;

/** The stream keeps the settings that the operation does not name. An empty stream keeps its offset too, so its readers have nothing to discard. */
function restart(rows: Rows, operation: StreamOperation, target: Target): StreamResult | Failed {
  const { key: name } = operation;
  const { head, revision } = target;
  const owner = operation.owner ?? undefined;
  if (!hasType(head, operation)) return rejected("streamType", name);
  if (head.tail.at === 0 && head.isClosed !== true)
    return append(rows, operation, { ...target, head: { ...head, owner } });
  if (owner === undefined || !mayRestart(owner, head.owner)) return rejected("streamOwned", name);
  const { type, idleMs, keepMs } = head;
  const tail = { start: Math.max(head.tail.start + 1, revision), at: 0 };
  const again = { id: Math.max(head.id + 1, revision), type, tail, owner, idleMs, keepMs };
  const result = append(rows, operation, { ...target, head: again });
  if (result.op === "stream") sweepLater(rows, name, revision);
  return result;
}

function append(rows: Rows, operation: StreamOperation, target: Target): StreamResult | Failed {
  const { key: name, value, closes, producer, seq, offset } = operation;
  const { row, revision } = target;
  const obstacle = obstacleOf(rows, operation, target.head);
  if (obstacle?.op === "failed") return obstacle;
  const head = withSettings(target.head, operation);
  // The stored messages have their deadlines. Later messages that expire before them would leave a gap.
  if (head.keepMs !== target.head.keepMs && head.tail.at > 0)
    return rejected("streamKeep", name, target.head.keepMs ?? 0);
  const putHead = (next: StreamHead): void => {
    const expiresMs = deadlineOf(rows, operation, { head, row, revision });
    rows.put(
      { key: headKey(name), value: jsonBytes(next), contentType: null, expiresMs },
      revision,
    );
  };
  if (obstacle !== null) {
    // The close of a closed stream changes only its settings.
    if (head !== target.head) putHead(head);
    return obstacle;
  }
  const parts = partsOf(head.type, value);
  if (parts === null) return rejected("valueTooLong", name, value.length, valueBytesMax);
  const putPart = (key: string, bytes: Uint8Array, keptMsMin: number): void => {
    const keptMs = head.keepMs === undefined ? undefined : Math.max(head.keepMs, keptMsMin);
    const expiresMs = keptMs === undefined ? undefined : rows.timeMs + keptMs;
    rows.put({ key, value: bytes, contentType: null, expiresMs }, revision);
  };
  let { tail } = head;
  for (const part of parts) {
    const at = offset?.at ?? nextPosition(tail, head.lead, revision);
    putPart(messageBound(name, head.id, tail.at) + hexOf(at), part, 0);
    tail = { start: tail.start, at };
  }
  if (producer !== null) {
    const state = jsonBytes([producer.epoch, producer.seq]);
    putPart(producerKey(name, head.id, producer.id), state, producerKeptMs);
  }
  // An owner names the offset at which it closes. It may not restart a stream that another writer has closed.
  const owner = operation.after === null && offset === null ? undefined : head.owner;
  const closing = closes && { isClosed: true as const, closer: producer?.id, owner };
  const lead =
    offset !== null && tail.at > revision ? tail.at - (revision % revisionsOfShard) : head.lead;
  const next = { ...head, tail, lead, seq: seq ?? head.seq, ...closing };
  putHead(next);
  return resultOf(next, { isCreated: row === null });
}

/** Returns `head` itself if the operation names no date and no other setting. A date replaces a time to live. */
function withSettings(head: StreamHead, asked: StreamOperation): StreamHead {
  const idleMs = asked.dateMs === null ? (asked.idleMs ?? head.idleMs) : undefined;
  const keepMs = asked.keepMs ?? head.keepMs;
  const isSame = idleMs === head.idleMs && keepMs === head.keepMs && asked.dateMs === null;
  return isSame ? head : { ...head, idleMs, keepMs };
}

/** A split changes the shard in the revision, and must not move a position beyond the safe integers. */
function nextPosition(tail: Offset, lead: number | undefined, revision: Index): number {
  const led = Math.min(chosenOffsetMax, (lead ?? 0) + (revision % revisionsOfShard));
  return Math.max(tail.at + 1, revision, led);
}

/** A stream lives a tenth longer than it must, so that few reads have to renew it. */
const idleDeadline = (rows: Rows, idleMs: number): number =>
  rows.timeMs + idleMs + Math.ceil(idleMs / 10);

function deadlineOf(rows: Rows, { dateMs }: StreamOperation, { head, row }: Target) {
  if (head.idleMs !== undefined) return idleDeadline(rows, head.idleMs);
  return dateMs === null ? row?.expiresMs : storedDate(dateMs);
}

const isAt = (a: Offset, b: Offset): boolean => a.start === b.start && a.at === b.at;

/** The result of an append that changes nothing. Null if it has to be stored. */
function obstacleOf(
  rows: Rows,
  operation: StreamOperation,
  head: StreamHead,
): StreamResult | Failed | null {
  const { key: name, value, producer, seq, after, offset } = operation;
  const { tail } = head;
  const stored = producer && rows.get(producerKey(name, head.id, producer.id));
  const [epoch = -1, last = -1] = stored ? (decodeJson(stored.value) as number[]) : [];
  if (producer !== null && producer.epoch < epoch) return rejected("producerFenced", name, epoch);
  if (after !== null && !isAt(after, tail))
    return rejected("streamMoved", name, tail.start, tail.at);
  const isRepeated = producer?.epoch === epoch && producer.seq <= last;
  if (head.isClosed === true) {
    const hasClosed = isRepeated && producer.id === head.closer && producer.seq === last;
    if (hasClosed) return resultOf(head, { repeatedThrough: last });
    const isPlainClose = value.length === 0 && producer === null && operation.closes;
    return isPlainClose ? resultOf(head) : rejected("streamClosed", name, tail.start, tail.at);
  }
  if (value.length > 0 && !hasType(head, operation)) return rejected("streamType", name);
  // The next run of the step would erase the message. The step itself names the last offset.
  if (value.length > 0 && (after ?? offset) === null && isOwnerOfStep(head.owner))
    return rejected("streamOfStep", name);
  if (isRepeated) return resultOf(head, { repeatedThrough: last });
  const expected = producer?.epoch === epoch ? last + 1 : 0;
  if (producer !== null && producer.seq > expected) {
    const isNewEpoch = stored !== null && producer.epoch > epoch;
    return rejected(isNewEpoch ? "epochUnstarted" : "producerGap", name, expected);
  }
  if (seq !== null && head.seq !== undefined && seq <= head.seq) return rejected("streamSeq", name);
  const fits =
    offset === null ||
    (value.length > 0 ? offset.start === tail.start && offset.at > tail.at : isAt(offset, tail));
  return fits ? null : rejected("streamMoved", name, tail.start, tail.at);
}

declare module "../../../state/keys/newest-rules.ts" {
  interface Rules {
    /** The operation on a stream as it is executed. */
    readonly streamOperation: (rows: RowReader, operation: StreamOperation) => StreamOperation;
  }
}

export const streamRules: Pick<Rules, "streamOperation"> = {
  streamOperation: (_, operation) => operation,
};
