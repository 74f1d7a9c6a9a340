/**
 * Compares the MessagePack codecs that are written by hand with `@msgpack/msgpack`, on the messages and
 * commands that every write passes through. For commands and results the library does no checks, so it is
 * favored. Both sides take turns in one process, and the fastest round counts, so other programs disturb
 * the comparison little.
 */

import { Decoder, Encoder } from "@msgpack/msgpack";
import "../../server/app/domains.ts";
import { decodeCommand, encodeCommand } from "../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../server/state/commands/command-header.ts";
import type { Command, CommandResult } from "../../server/state/commands/command.ts";
import { decodeResult, encodeResult } from "../../server/state/commands/result-codec.ts";
import {
  decodeSeriesCommand,
  encodeSeriesCommand,
} from "../../server/domains/series/state/series-codec.ts";
import { bucketOf } from "../../server/domains/series/state/series-command.ts";
import { decodePeerMessage, PeerEncoder } from "../../server/replica/peers/peer-codec.ts";
import { assert } from "../../server/base/assert.ts";
import { index, nodeId, term, type LogEntry } from "../../server/raft/entry.ts";
import type { Append } from "../../server/raft/message.ts";

const valueBytes = 100;
const entryCount = 16;
const rounds = 500;
/** Long enough that the clock's resolution does not matter. */
const roundMs = 1;
const callsAtOnce = 64;
/** Keeps the result of each call, so that the compiler cannot leave the call out. */
let last: unknown;

interface Comparison {
  readonly name: string;
  readonly byHand: () => unknown;
  readonly library: () => unknown;
}

const encoder = new Encoder();
const decoder = new Decoder();
const peerEncoder = new PeerEncoder();
const key = "user/4711/name";
const value = new Uint8Array(valueBytes).fill(0x61);
const put: Command = { op: "put", key, value, contentType: null };
const command = encodeCommand(put);
const data = frameCommand({ origin: nodeId(1), runId: 4_000_000_000, sequence: 7 }, command);
const entries = Array.from({ length: entryCount }, (_, at): LogEntry => ({
  index: index(1_000_001 + at),
  term: term(3),
  kind: "command",
  timeMs: 1_800_000_000_000,
  data,
}));
const append: Append = {
  type: "append",
  term: term(3),
  previousIndex: index(1_000_000),
  previousTerm: term(3),
  commitIndex: index(1_000_000),
  entries,
};
const result: CommandResult = { op: "put", created: true, revision: index(1_000_001) };

const plainEntries = (): unknown[] =>
  entries.map((entry) => [entry.index, entry.term, 1, entry.timeMs, entry.data]);
const plainAppend = (): unknown[] => {
  const { previousIndex, previousTerm, commitIndex } = append;
  return [5, append.term, previousIndex, previousTerm, commitIndex, plainEntries()];
};
const appendBytes = encoder.encode(plainAppend());
const forwardBytes = encoder.encode([14, entries.map((entry) => entry.data)]);
/** The message with a longer head, which only the general decoder accepts. That one uses the library. */
const withLongHead = (bytes: Uint8Array): Uint8Array =>
  Uint8Array.of(0xdc, 0, (bytes[0] ?? 0) & 0x0f, ...bytes.subarray(1));
const longAppendBytes = withLongHead(appendBytes);
const longForwardBytes = withLongHead(forwardBytes);

const keys = Array.from({ length: entryCount }, (_, at) => `${key}/${at}`);
const transaction: Command = {
  op: "transaction",
  conditions: [],
  then: keys.map((one) => ({ ...put, key: one })),
  otherwise: [],
};
const v8Value = { encoding: null, data: value };
const denoWrite: Command = {
  op: "deno",
  database: "default",
  checks: [],
  mutations: [{ op: "set", key, value: v8Value, ttlMs: null }],
};
const addition = {
  op: "add",
  nowMs: 1_800_000_000_000,
  values: keys.map((name) => ({ name, timeMs: null, isCount: false, bucket: bucketOf(0.5) })),
} as const;

/** Compares both directions. `plain` makes the same values for the library. */
function bothWays(
  name: string,
  own: { encode: () => Uint8Array; decode: (bytes: Uint8Array) => unknown },
  plain: () => unknown,
): Comparison[] {
  const [bytes, plainBytes] = [own.encode(), encoder.encode(plain())];
  return [
    { name: `${name}, encode`, byHand: own.encode, library: () => encoder.encode(plain()) },
    {
      name: `${name}, decode`,
      byHand: () => own.decode(bytes),
      library: () => decoder.decode(plainBytes),
    },
  ];
}

const comparisons: readonly Comparison[] = [
  {
    name: "append, encode",
    byHand: () => {
      const encoded = peerEncoder.encode(append);
      peerEncoder.forgetEntries();
      return encoded;
    },
    library: () => encoder.encode(plainAppend()),
  },
  {
    name: "append, decode",
    byHand: () => decodePeerMessage(appendBytes),
    library: () => decodePeerMessage(longAppendBytes),
  },
  {
    name: "forward, decode",
    byHand: () => decodePeerMessage(forwardBytes),
    library: () => decodePeerMessage(longForwardBytes),
  },
  ...bothWays("command", { encode: () => encodeCommand(put), decode: decodeCommand }, () => [
    1,
    key,
    value,
    null,
  ]),
  ...bothWays("result", { encode: () => encodeResult(result), decode: decodeResult }, () => [
    1,
    true,
    result.revision,
  ]),
  ...bothWays(
    "transaction",
    { encode: () => encodeCommand(transaction), decode: decodeCommand },
    () => [3, [], keys.map((one) => [1, one, value, null]), []],
  ),
  ...bothWays("Deno KV", { encode: () => encodeCommand(denoWrite), decode: decodeCommand }, () => [
    7,
    "default",
    [],
    [[1, Buffer.from(key, "latin1"), 1, value, null]],
  ]),
  ...bothWays(
    "series",
    { encode: () => encodeSeriesCommand(addition), decode: decodeSeriesCommand },
    () => [1, addition.nowMs, keys.map((name) => [name, 0, 0.5])],
  ),
];

/** Microseconds of one call. */
function measured(call: () => unknown): number {
  const start = performance.now();
  let calls = 0;
  let elapsedMs = 0;
  while (elapsedMs < roundMs) {
    for (let i = 0; i < callsAtOnce; i++) last = call();
    calls += callsAtOnce;
    elapsedMs = performance.now() - start;
  }
  assert(last !== undefined, "every call returns something");
  return (1_000 * elapsedMs) / calls;
}

for (const { name, byHand, library } of comparisons) {
  let [ownUs, libraryUs] = [Infinity, Infinity];
  for (let round = 0; round < rounds; round++) {
    ownUs = Math.min(ownUs, measured(byHand));
    libraryUs = Math.min(libraryUs, measured(library));
  }
  const times = `${ownUs.toFixed(2)} us, library ${libraryUs.toFixed(2)} us`;
  console.log(`${name.padEnd(20)} ${times}: ${(libraryUs / ownUs).toFixed(1)} times as fast`);
}
