/** `@msgpack/msgpack` reads everything that the codecs written by hand write, and their bytes never change. */

import { deepStrictEqual } from "node:assert";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { decode, decodeMulti, encode } from "@msgpack/msgpack";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { index, term, type LogEntry } from "../../../server/raft/entry.ts";
import { PeerEncoder } from "../../../server/replica/peers/peer-codec.ts";
import { decodeCommand, encodeCommand } from "../../../server/state/commands/command-codec.ts";
import { decodeResult, encodeResult } from "../../../server/state/commands/result-codec.ts";
import {
  decodeSeriesCommand,
  encodeSeriesCommand,
} from "../../../server/domains/series/state/series-codec.ts";
import { transactionOf } from "../../../server/state/commands/transaction.ts";
import { Random } from "../../raft/random.ts";
import { StoredSamples } from "./stored-samples.ts";

/** `digest` is the SHA-256 of all samples, as released versions encode them. */
const codecs = [
  {
    name: "command",
    write: encodeCommand,
    read: decodeCommand,
    digest: "3ea442bb34ac8c3964aff96ecbec8338ae0d89785fa31e77d79041c4de414648",
  },
  {
    name: "seriesCommand",
    write: encodeSeriesCommand,
    read: decodeSeriesCommand,
    digest: "3b467854aa94164d91faad74543651a0b8d5d429cbdf3d0d271810b95b474a0e",
  },
  {
    name: "result",
    write: encodeResult,
    read: decodeResult,
    digest: "386dd1f9268cca01c0283be2f265810fdbd0608966a456610aedb1ca1b5c6a2a",
  },
] as const;

function samplesOf({ name, write }: (typeof codecs)[number]) {
  const samples = new StoredSamples(new Random(1));
  return Array.from({ length: 500 }, () => {
    const { value, stored } = samples[name]();
    return { value, stored, bytes: write(value as never) };
  });
}

/** The library returns every integer of 9 bytes as a `bigint`. */
const widened = (value: unknown) => (Number.isSafeInteger(value) ? BigInt(Number(value)) : value);

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

for (const codec of codecs) {
  const samples = samplesOf(codec);

  test(`the library reads the values of every ${codec.name} in their order`, () => {
    for (const { bytes, stored } of samples) {
      const values = [...decodeMulti(bytes, { useBigInt64: true })].flat(Infinity);
      deepStrictEqual(values.map(widened), stored.map(widened));
    }
  });

  test(`every ${codec.name} comes back as it was`, () => {
    for (const { bytes, value } of samples) deepStrictEqual(codec.read(bytes), value);
  });

  test(`the bytes of every ${codec.name} are those of released versions`, () => {
    const hash = createHash("sha256");
    for (const { bytes } of samples) hash.update(bytes);
    assert.is(hash.digest("hex"), codec.digest);
  });
}

test("the library reads every append, and writes the same bytes", () => {
  const random = new Random(1);
  const number = () => Math.floor(random.float() * 2 ** random.below(49));
  const kinds = ["command", "noop", "configuration"] as const;
  for (let cycle = 0; cycle < 300; cycle++) {
    const entries = Array.from({ length: random.pick([0, 1, 15, 16]) }, (): LogEntry => {
      const data = new Uint8Array(random.below(2 ** random.below(18))).fill(cycle);
      const place = { index: index(number()), term: term(number()) };
      return { ...place, kind: random.pick(kinds), timeMs: number(), data };
    });
    const fields = {
      term: term(number()),
      previousIndex: index(number()),
      previousTerm: term(number()),
      commitIndex: index(number()),
    };
    const { head, tail } = new PeerEncoder().encode({ type: "append", ...fields, entries });
    const bytes = new Uint8Array(Buffer.concat(tail === null ? [head] : [head, tail]));
    const tuples = entries.map(({ kind, timeMs, data, ...place }) => {
      return [place.index, place.term, 1 + kinds.findIndex((one) => one === kind), timeMs, data];
    });
    const tuple = [5, ...Object.values(fields), tuples];
    deepStrictEqual(decode(bytes), tuple);
    deepStrictEqual(encode(tuple), bytes);
  }
});

test("texts, integers and arrays are stored in longer forms than the library writes", () => {
  assert.is(hex(encodeCommand({ op: "delete", key: "k" })), "9202d9016b");
  assert.is(hex(encode([2, "k"])), "9202a16b");
  assert.is(decodeCommand(encode([2, "k"])).op, "refused");

  const put = { op: "put", created: true, revision: index(7) } as const;
  assert.is(hex(encodeResult(put)), "01c3d30000000000000007");
  assert.is(hex(encode(7)), "07");
  assert.is(hex(encode(7n, { useBigInt64: true })), "cf0000000000000007");

  const transaction = transactionOf([], { op: "get", key: "k" });
  assert.is(hex(encodeCommand(transaction)), "9403dc0000dc000103d9016bdc0000");
  assert.is(hex(encode([])), "90");
});

test.run();
