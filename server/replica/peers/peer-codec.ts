/**
 * Encodes and decodes the messages between nodes. A message is a msgpack array `[type, field, …]`, with the fields in
 * the order of `layouts`. An entry is `[index, term, kind, timeMs, data]`. A configuration is encoded as in its
 * log entry.
 *
 * The decoder checks the type and the range of every field, and returns an error for an invalid message. Appends, their
 * acknowledgements and forwarded commands are part of every write, so they have a faster encoder and decoder (`append-msgpack.ts`).
 */

import { Decoder, Encoder } from "@msgpack/msgpack";
import { isError } from "../../../client/wire/realms.ts";
import {
  entryDataBytesMax,
  MessageFields,
  readInteger,
  readBytes,
  MalformedMessage,
  namesByNumber,
  indexMax,
  termMax,
} from "./message-fields.ts";
import { refuseUnsafe, type GuardLimits } from "./msgpack-guard.ts";
import { MsgpackReader, headBytesMax, MsgpackWriter, uintBytesMax } from "./append-msgpack.ts";
import { readRelayContent, relayTuple } from "./relay-codec.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import { assert } from "../../base/assert.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  type Configuration,
} from "../../raft/configuration.ts";
import {
  index,
  term,
  type LogEntry,
  type EntryKind,
  type Index,
  type Term,
} from "../../raft/entry.ts";
import type { Append, AppendAccepted } from "../../raft/message.ts";

/** Maximum entries, commands or sequence numbers in one message. */
export const listLengthMax = 1 << 17;
/** An entry has six values, so `listLengthMax` entries fit. The largest message takes some 30 MB while it is decoded. */
const guardLimits: GuardLimits = { depthMax: 8, valuesMax: 1 << 20 };

/** The numbers must never change, because nodes of different versions talk to each other. */
const typeNumbers = {
  preVote: 1,
  preVoteResponse: 2,
  vote: 3,
  voteResponse: 4,
  append: 5,
  appendAccepted: 6,
  appendRejected: 7,
  heartbeat: 8,
  heartbeatResponse: 9,
  snapshotOffer: 10,
  timeoutNow: 11,
  readIndex: 12,
  readIndexResponse: 13,
  forward: 14,
  forwardRefused: 15,
  snapshotChunk: 16,
  snapshotProgress: 17,
  diskReport: 18,
  recoveryPoint: 20,
  recoveryPointResponse: 21,
  ask: 22,
  answer: 23,
  askReport: 24,
  report: 25,
  leaseRequest: 26,
  leaseGrant: 27,
  relay: 28,
} as const satisfies Record<PeerMessage["type"], number>;

const typeNames = namesByNumber<PeerMessage["type"]>(typeNumbers);
const kindNumbers = { command: 1, noop: 2, configuration: 3 } as const;
const kinds = namesByNumber<keyof typeof kindNumbers>(kindNumbers);

// ------------------------------------------------------------------ fields

interface WireField<T> {
  /** `earlier` has the fields of the message that were read before this one. */
  read(fields: MessageFields, earlier: Readonly<Record<string, unknown>>): T;
  /** Returns the value for the msgpack encoder. Default: the value itself. */
  write?(value: T): unknown;
}

const aTerm: WireField<Term> = { read: (f) => f.term() };
const anIndex: WireField<Index> = { read: (f) => f.index() };
const anInteger: WireField<number> = { read: (f) => f.integer() };
const aBoolean: WireField<boolean> = { read: (f) => f.boolean() };
const someBytes: WireField<Uint8Array> = { read: (f) => f.bytes() };

const listOf = <T>(readItem: (value: unknown) => T): WireField<readonly T[]> => ({
  read: (f) => f.list(listLengthMax).map(readItem),
});

/** A name that is sent as its number. */
function oneOf<Name extends string>(numbers: Record<Name, number>): WireField<Name> {
  const names = namesByNumber(numbers);
  return { read: (f) => f.oneOf(names), write: (name) => numbers[name] };
}

type Tabled = Exclude<PeerMessage, Append>;
type Layout<M> = { readonly [Name in Exclude<keyof M, "type">]: WireField<M[Name]> };

/** The fields of every message except appends, in the order in which they are sent. The order must never change. */
const layouts: { readonly [M in Tabled as M["type"]]: Layout<M> } = {
  preVote: { term: aTerm, lastLogIndex: anIndex, lastLogTerm: aTerm },
  preVoteResponse: { term: aTerm, granted: aBoolean },
  vote: { term: aTerm, lastLogIndex: anIndex, lastLogTerm: aTerm, transfer: aBoolean },
  voteResponse: { term: aTerm, granted: aBoolean },
  appendAccepted: { term: aTerm, matchIndex: anIndex },
  appendRejected: { term: aTerm, previousIndex: anIndex, hintIndex: anIndex, hintTerm: aTerm },
  heartbeat: { term: aTerm, commitIndex: anIndex, readRound: anInteger },
  heartbeatResponse: { term: aTerm, readRound: anInteger },
  snapshotOffer: {
    term: aTerm,
    lastIndex: anIndex,
    lastTerm: { read: (f, offer) => snapshotTerm(f.term(), offer["term"] as Term) },
    configuration: { read: (f) => readConfiguration(f.bytes()), write: encodeConfiguration },
    id: anInteger,
    bytes: anInteger,
  },
  timeoutNow: { term: aTerm },
  readIndex: { term: aTerm, requestId: anInteger },
  readIndexResponse: { term: aTerm, requestId: anInteger, readIndex: anIndex },
  forward: { commands: listOf(readBytes) },
  forwardRefused: {
    reason: oneOf({ notLeader: 1, overloaded: 2, noSpace: 3, overQuota: 4 }),
    runId: anInteger,
    sequences: listOf(readInteger),
  },
  snapshotChunk: { id: anInteger, offset: anInteger, data: someBytes },
  snapshotProgress: {
    id: anInteger,
    offset: anInteger,
    phase: oneOf({
      receiving: 1,
      building: 2,
      installed: 3,
      refused: 4,
      damaged: 5,
      noRoom: 6,
      waiting: 7,
    }),
  },
  diskReport: { room: oneOf({ ok: 1, low: 2, full: 3 }) },
  recoveryPoint: { term: aTerm, requestId: anInteger, lastIndex: anIndex },
  recoveryPointResponse: { term: aTerm, requestId: anInteger, lastIndex: anIndex },
  ask: { requestId: anInteger, body: someBytes },
  answer: { requestId: anInteger, body: someBytes },
  askReport: {},
  report: { body: someBytes },
  leaseRequest: { term: aTerm, round: anInteger },
  leaseGrant: { term: aTerm, round: anInteger },
  relay: { content: { read: (f) => readRelayContent(f.tuple("relay")), write: relayTuple } },
};

/** The entries of each layout. They are listed once, and not for each message. */
const fieldLists = Object.fromEntries(
  Object.entries(layouts).map(([type, layout]) => [type, Object.entries(layout)]),
) as Record<Tabled["type"], [name: string, field: WireField<unknown>][]>;

// ------------------------------------------------------------------ encoding

/** The bytes of one message. Messages to other peers may share `tail`, so it must not be changed. */
export interface EncodedMessage {
  readonly head: Uint8Array;
  readonly tail: Uint8Array | null;
}

/**
 * Encodes the messages of one node. Appends to several peers usually have the same entries, so the encoded entries are
 * kept until `forgetEntries`, and used again.
 */
export class PeerEncoder {
  readonly #encoder = new Encoder();
  #known: EncodedEntries[] = [];
  /** Encoded lists of entries that are kept. If there are more, the oldest is dropped. */
  static readonly entryListsMax = 16;

  /** `group` is the Raft group whose log has the entries of `message`. */
  encode(message: PeerMessage, group = 0): EncodedMessage {
    if (message.type === "appendAccepted") return { head: encodeAccepted(message), tail: null };
    if (message.type !== "append")
      return { head: this.#encoder.encode(tuple(message)), tail: null };
    const head = encodeAppendHead(message);
    return message.entries.length === 0
      ? { head, tail: null }
      : { head, tail: this.#encodeEntries(message.entries, group) };
  }

  forgetEntries(): void {
    if (this.#known.length > 0) this.#known = [];
  }

  #encodeEntries(entries: readonly LogEntry[], group: number): Uint8Array {
    const first = entries[0];
    const last = entries[entries.length - 1];
    assert(first !== undefined && last !== undefined, "the list has entries");
    assert(entries.length <= listLengthMax, "an append holds no more entries than may be sent");
    for (const known of this.#known) {
      // In one group, (index, term) of the last entry determines all before it (log matching, Raft §5.3).
      const isSame = known.first === first.index && known.last === last.index;
      if (isSame && known.term === last.term && known.group === group) return known.bytes;
    }
    const bytes = encodeEntries(entries);
    if (this.#known.length >= PeerEncoder.entryListsMax) this.#known.shift();
    this.#known.push({ group, first: first.index, last: last.index, term: last.term, bytes });
    return bytes;
  }
}

/** The entries from `first` to `last`, encoded. `term` is the term of the last one. */
interface EncodedEntries {
  readonly group: number;
  readonly first: Index;
  readonly last: Index;
  readonly term: Term;
  readonly bytes: Uint8Array;
}

/** Encodes an append without its entries. They are the last field, so they can follow. An empty list is included. */
function encodeAppendHead(message: Append): Uint8Array {
  const writer = new MsgpackWriter(2 * headBytesMax + 5 * uintBytesMax);
  writer.list(6);
  writer.uint(typeNumbers.append);
  writer.uint(message.term);
  writer.uint(message.previousIndex);
  writer.uint(message.previousTerm);
  writer.uint(message.commitIndex);
  if (message.entries.length === 0) writer.list(0);
  return writer.done();
}

function encodeAccepted(message: AppendAccepted): Uint8Array {
  const writer = new MsgpackWriter(headBytesMax + 3 * uintBytesMax);
  writer.list(3);
  writer.uint(typeNumbers.appendAccepted);
  writer.uint(message.term);
  writer.uint(message.matchIndex);
  return writer.done();
}

const entryOverheadBytes = 2 * headBytesMax + 4 * uintBytesMax;

function encodeEntries(entries: readonly LogEntry[]): Uint8Array {
  let bytes = headBytesMax;
  for (const entry of entries) bytes += entryOverheadBytes + entry.data.byteLength;
  const writer = new MsgpackWriter(bytes);
  writer.list(entries.length);
  for (const entry of entries) {
    writer.list(5);
    writer.uint(entry.index);
    writer.uint(entry.term);
    assert(entry.kind !== "newer", "a node sends only entries of its own log");
    writer.uint(kindNumbers[entry.kind]);
    writer.uint(entry.timeMs);
    writer.bytes(entry.data);
  }
  return writer.done();
}

function tuple(message: Tabled): unknown[] {
  const values: unknown[] = [typeNumbers[message.type]];
  for (const [name, field] of fieldLists[message.type]) {
    const value: unknown = message[name as keyof Tabled];
    values.push(field.write ? field.write(value) : value);
  }
  return values;
}

// ------------------------------------------------------------------ decoding

export type Decoded =
  | { readonly ok: true; readonly message: PeerMessage }
  | { readonly ok: false; readonly detail: string };

const decoder = new Decoder();

/**
 * Decodes one message. The caller must not use `bytes` afterwards, because large entries and commands in the result are
 * views into them. Small ones are copied, so that they do not keep the whole message in memory.
 */
export function decodePeerMessage(bytes: Uint8Array): Decoded {
  const common = decodeCommands(bytes);
  if (common !== null) return { ok: true, message: common };
  const unsafe = refuseUnsafe(bytes, guardLimits);
  if (unsafe !== null) return { ok: false, detail: unsafe };
  try {
    const message = readMessage(new MessageFields(decoder.decode(bytes), "message"));
    return { ok: true, message };
  } catch (error) {
    // The error is a `MalformedMessage`, or one of the msgpack decoder. Both mean that the message is invalid.
    return { ok: false, detail: isError(error) ? error.message : String(error) };
  }
}

/**
 * Decodes appends, acknowledgements and forwarded commands fast. Returns null for any other message, and if anything is wrong. The general
 * decoder then finds out what.
 */
function decodeCommands(bytes: Uint8Array): PeerMessage | null {
  if (bytes[0] === 0x96 && bytes[1] === typeNumbers.append) return decodeAppend(bytes);
  if (bytes[0] === 0x93 && bytes[1] === typeNumbers.appendAccepted) return decodeAccepted(bytes);
  if (bytes[0] !== 0x92 || bytes[1] !== typeNumbers.forward) return null;
  const reader = new MsgpackReader(bytes);
  reader.list(2);
  reader.uint(typeNumbers.forward);
  const count = reader.list(listLengthMax);
  const commands: Uint8Array[] = [];
  while (commands.length < count && !reader.hasFailed)
    commands.push(reader.bytes(entryDataBytesMax));
  return reader.isAtEnd ? { type: "forward", commands } : null;
}

function decodeAccepted(bytes: Uint8Array): AppendAccepted | null {
  const reader = new MsgpackReader(bytes);
  reader.list(3);
  reader.uint(typeNumbers.appendAccepted);
  const ownTerm = term(reader.uint(termMax));
  const matchIndex = index(reader.uint(indexMax));
  return reader.isAtEnd ? { type: "appendAccepted", term: ownTerm, matchIndex } : null;
}

function decodeAppend(bytes: Uint8Array): Append | null {
  const reader = new MsgpackReader(bytes);
  reader.list(6);
  reader.uint(typeNumbers.append);
  const termOfLeader = term(reader.uint(termMax));
  const previousIndex = index(reader.uint(indexMax));
  const previousTerm = term(reader.uint(termMax));
  const commitIndex = index(reader.uint(indexMax));
  const count = reader.list(listLengthMax);
  const entries: LogEntry[] = [];
  let newestTerm = previousTerm;
  while (entries.length < count) {
    const entry = decodeEntry(reader);
    if (entry === null || entry.index !== previousIndex + 1 + entries.length) return null;
    if (entry.term < newestTerm) return null;
    newestTerm = entry.term;
    entries.push(entry);
  }
  if (!reader.isAtEnd || newestTerm > termOfLeader) return null;
  return { type: "append", term: termOfLeader, previousIndex, previousTerm, commitIndex, entries };
}

/** Returns null for a configuration too, because only the general decoder checks it. */
function decodeEntry(reader: MsgpackReader): LogEntry | null {
  if (reader.list(5) !== 5) return null;
  const at = index(reader.uint(indexMax));
  const entryTerm = term(reader.uint(termMax));
  const kind = kinds.get(reader.uint(kindNumbers.configuration));
  const timeMs = reader.uint(Number.MAX_SAFE_INTEGER);
  const data = reader.bytes(entryDataBytesMax);
  if (reader.hasFailed || kind === undefined || kind === "configuration") return null;
  return { index: at, term: entryTerm, kind, timeMs, data };
}

function readMessage(fields: MessageFields): PeerMessage {
  const type = fields.oneOf(typeNames);
  const message = type === "append" ? readAppend(fields) : readFields(type, fields);
  fields.end(type);
  return message;
}

function readFields(type: Tabled["type"], f: MessageFields): Tabled {
  const read: Record<string, unknown> = { type };
  for (const [name, field] of fieldLists[type]) read[name] = field.read(f, read);
  return read as unknown as Tabled;
}

/** Checks that the last entry of a snapshot is not newer than the leader's term. */
function snapshotTerm(lastTerm: Term, termOfLeader: Term): Term {
  if (lastTerm > termOfLeader)
    throw new MalformedMessage("a snapshot's term is newer than its leader's");
  return lastTerm;
}

/** Also checks that the entries are consecutive, and that no term is newer than the leader's. */
function readAppend(f: MessageFields): Append {
  const termOfLeader = f.term();
  const previousIndex = f.index();
  const previousTerm = f.term();
  const commitIndex = f.index();
  const list = f.list(listLengthMax);
  const entries: LogEntry[] = [];
  let newestTerm = previousTerm;
  for (let i = 0; i < list.length; i++) {
    const entry = readEntry(new MessageFields(list[i], "entry"));
    if (entry.index !== previousIndex + 1 + i)
      throw new MalformedMessage("the entries are not consecutive");
    if (entry.term < newestTerm)
      throw new MalformedMessage("an entry's term is older than the one before");
    newestTerm = entry.term;
    entries.push(entry);
  }
  if (newestTerm > termOfLeader)
    throw new MalformedMessage("an entry's term is newer than its leader's");
  return { type: "append", term: termOfLeader, previousIndex, previousTerm, commitIndex, entries };
}

function readEntry(f: MessageFields): LogEntry {
  const entry: LogEntry = {
    index: f.index(),
    term: f.term(),
    kind: readKind(f.integer()),
    timeMs: f.integer(),
    data: f.bytes(),
  };
  f.end("entry");
  if (entry.kind === "configuration") readConfiguration(entry.data);
  return entry;
}

/** A leader of a later version may send higher numbers. The node decides what to do with such an entry. */
function readKind(number: number): EntryKind {
  if (number > kindNumbers.configuration) return "newer";
  const kind = kinds.get(number);
  if (kind === undefined) throw new MalformedMessage(`an entry has the unknown kind ${number}`);
  return kind;
}

/** Checks the configuration here, because the Raft core does not check what is in its own log. */
function readConfiguration(data: Uint8Array): Configuration {
  try {
    return decodeConfiguration(data);
  } catch {
    throw new MalformedMessage("a configuration is invalid");
  }
}
