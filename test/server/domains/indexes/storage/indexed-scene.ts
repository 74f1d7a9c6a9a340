/** Commands and queries for the indexes of a store, and random writes of JSON values. */

import { must } from "../../../../../server/base/assert.ts";
import { nodeId } from "../../../../../server/raft/entry.ts";
import { frameCommand } from "../../../../../server/state/commands/command-header.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import {
  encodeIndexCommand,
  type FieldIndexCommand,
  type FieldIndexDefinition,
  indexMachineNumber,
} from "../../../../../server/domains/indexes/state/field-index.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import {
  indexListIn,
  isSameIndex,
} from "../../../../../server/domains/indexes/state/index-list.ts";
import { keyOfEntry } from "../../../../../server/domains/indexes/state/index-rows.ts";
import { entryRange } from "../../../../../server/domains/indexes/state/index-view.ts";
import { dueSlices } from "../../../../../server/domains/indexes/state/slices.ts";
import type { Random } from "../../../../raft/random.ts";
import { utf8Bytes, type Scene } from "../../../../storage/store-scene.ts";

/** Returns whether the command has succeeded. */
export function doForIndex(scene: Scene, command: FieldIndexCommand, timeMs = 0): boolean {
  const header = { origin: nodeId(1), runId: 2, sequence: 3 };
  const data = frameCommand(header, encodeIndexCommand(command), indexMachineNumber);
  const result = scene.store.apply({ ...scene.entry("command", data), timeMs });
  return result?.op === "transaction" && result.succeeded;
}

/** Returns the number of slices. */
export function finishSlices(scene: Scene, timeMs = 0): number {
  for (let count = 0; ; count++) {
    const [op] = scene.store.readRows(dueSlices);
    if (op === undefined) return count;
    doForIndex(scene, { op }, timeMs);
  }
}

export function indexedKeys(scene: Scene, definition: FieldIndexDefinition): string[] {
  const found = scene.store
    .readRows(indexListIn)
    .indexes.find((each) => isSameIndex(each, definition));
  const range = entryRange(must(found, "the index exists").id, { equals: [] });
  return scene.keys({ range }).map(keyOfEntry);
}

export const definitions: readonly FieldIndexDefinition[] = [
  { prefix: "u/", fields: ["a", "b"], flat: false },
  { prefix: "u/", fields: ["b"], flat: true },
  { prefix: "", fields: ["c.d", "a", "b", "constructor"], flat: false },
];

/** As JSON. */
export const scalars: readonly string[] = [
  ..."null false true 0 -0.0 1 1.0 7 10 -7 -10 0.5 -0.5 1e3 4503599627370497".split(" "),
  ...["", "7", "a", "a\u0001", "a\u0002", "a b", "ab", "B", "é", "\uffee", "🐟", '{"[\\'].map(
    (text) => JSON.stringify(text),
  ),
];

const drawKey = (random: Random): string =>
  random.pick(["u/", "u/", "u/", "u/x/", "u/🐟", "u/\uffee", "v/"]) + random.below(150);

export function drawPut(random: Random, values = scalars) {
  const field = (): string =>
    random.below(12) === 0 ? random.pick(["[1]", "{}"]) : random.pick(values);
  const members = [`"a":${field()}`, `"b": ${field()}`, `"c":{"d":${field()}}`];
  const object = `{${members.filter(() => random.below(8) > 0).join()}}`;
  const others = [`["kv:version",2,${object}]`, `[${object}]`, object.slice(0, -1), "7", "text"];
  const value = utf8Bytes(random.below(4) === 0 ? random.pick(others) : object);
  return { op: "put", key: drawKey(random), value, contentType: null } as const;
}

/** `lease` may have ended. Then its transaction fails. */
export function drawWrite(random: Random, lease: number, values = scalars): Command {
  const put = () => drawPut(random, values);
  const operations = (): TransactionOperation[] => {
    const again = put();
    const { key } = again;
    return random.pick<TransactionOperation[]>([
      [put(), put(), put()],
      [{ ...put(), ttlMs: 1 + random.below(30) }],
      [put(), { ...put(), lease }],
      [{ op: "delete", key }, again],
      [again, { op: "getdel", key }],
      [{ op: "touch", key, ttlMs: 5 }],
      [{ op: "append", key, value: utf8Bytes("}") }],
      [put(), { op: "incr", key, by: 1n, min: null, max: null }],
      [{ op: "deleteRange", range: prefixRange(key), limit: null }],
    ]);
  };
  const transaction = () => ({ ...transactionOf([], put()), then: operations() });
  return random.pick<Command>([
    put(),
    { op: "delete", key: drawKey(random) },
    { op: "expire" },
    transaction(),
    transaction(),
    transaction(),
    random.below(6) === 0 ? transactionOf([], { op: "leaseRevoke", lease }) : put(),
    {
      op: "batch",
      transactions: [put(), { ...put(), key: "u/batch" }].map((each) => transactionOf([], each)),
      after: null,
      hasNext: false,
    },
  ]);
}
