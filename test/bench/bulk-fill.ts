/** Very many keys in little time: in transactions, as many puts in each as it takes. */

import { operationsMax } from "../../server/state/commands/transaction.ts";
import type { Running } from "./cluster.ts";
import { bearerHeaders, originAt, type Access } from "./deployed/access.ts";
import { keyOf } from "./subject.ts";

const transactionsAtOnce = 16;
const transactionBytesMax = 512 << 10;

interface FilledKeys {
  readonly first: number;
  readonly end: number;
  readonly valueBytes: number;
  /** Default: a text of `valueBytes` bytes. */
  readonly valueAt?: (at: number) => string;
  readonly access?: Access | undefined;
}

async function writePart(
  node: Running,
  { first, end, valueBytes, valueAt, access }: FilledKeys,
): Promise<void> {
  const value = "x".repeat(valueBytes);
  const operations = Array.from({ length: end - first }, (_, i) => ({
    op: "put",
    key: keyOf(first + i),
    value: valueAt?.(first + i) ?? value,
  }));
  const response = await fetch(`${originAt(node.httpPort, access)}/v1/txn`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...bearerHeaders(access) },
    body: JSON.stringify({ if: [], then: operations, else: [] }),
  });
  const answer = await response.text();
  if (response.status !== 200) throw new Error(`the keys could not be written: ${answer}`);
}

/** Writes the keys from `first` to before `end`, which nobody else writes meanwhile. */
export async function bulkFill(node: Running, keys: FilledKeys): Promise<void> {
  const { first, end, valueBytes } = keys;
  const keysAtOnce = Math.min(operationsMax, Math.ceil(transactionBytesMax / valueBytes));
  let next = first;
  const worker = async (): Promise<void> => {
    while (next < end) {
      const own = next;
      next = Math.min(end, own + keysAtOnce);
      await writePart(node, { ...keys, first: own, end: next });
    }
  };
  await Promise.all(Array.from({ length: transactionsAtOnce }, worker));
}
