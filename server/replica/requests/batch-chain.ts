/** Writes independent transactions as a chain of batches (`server/state/commands/batch.ts`), and collects their results. */

import { Buffer } from "node:buffer";
import type { Random } from "../../ports.ts";
import { assert, must } from "../../raft/assert.ts";
import { encodeBatch } from "../../state/commands/batch-codec.ts";
import { entriesOf, type BatchCommand } from "../../state/commands/batch.ts";
import { requestKeyBytesMax } from "../../state/commands/command.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import type { Failure } from "../../store/failure.ts";
import { hasShortLife, shortLifePrefix, type OnceOptions } from "../../store/options.ts";
import type { TransactEachAnswer } from "../../store/store.ts";
import { fingerprintOf } from "./command-answers.ts";
import type { ExecutedWrite } from "./node-calls.ts";

export interface ChainPort {
  readonly write: (command: BatchCommand, options: OnceOptions) => Promise<ExecutedWrite>;
  readonly random: Pick<Random, "bytes">;
}

/** Leaves room for the number of an entry. */
const stemLengthMax = requestKeyBytesMax - 8;
const randomKeyBytes = 16;

export async function writeChain(
  transactions: readonly TransactionCommand[],
  options: OnceOptions,
  { write, random }: ChainPort,
): Promise<TransactEachAnswer> {
  const entries = entriesOf(transactions);
  const groups: TransactionCommand[][] = [];
  for (const [at, entry] of entries.entries()) {
    (groups[entry] ??= []).push(must(transactions[at], "each transaction has an entry"));
  }
  const onces = groups.length > 1 ? oncesOf(groups, options, random) : [options];
  const written = await Promise.all(
    groups.map((group, at) => {
      const after = onces[at - 1]?.idempotencyKey ?? null;
      const hasNext = at + 1 < groups.length;
      const once = must(onces[at], "each entry has its options");
      return write({ op: "batch", transactions: group, after, hasNext }, once);
    }),
  );
  const failure = failureIn(written);
  if (failure !== null) return failure;
  const left = written.map((each) => {
    assert(each.ok && each.result.op === "batch", "the result is that of a batch");
    return each.result.results.values();
  });
  const results = entries.map((entry) => must(left[entry]?.next().value, "each has a result"));
  return { ok: true, results };
}

/** The idempotency key of each entry. A chain needs keys, so a request without one gets a random key. */
function oncesOf(
  groups: readonly (readonly TransactionCommand[])[],
  options: OnceOptions,
  random: ChainPort["random"],
): OnceOptions[] {
  const {
    idempotencyKey: first = shortLifePrefix + textOf(random.bytes(randomKeyBytes)),
    fingerprint = fingerprintOf(
      encodeBatch({ op: "batch", transactions: groups.flat(), after: null, hasNext: true }),
    ),
  } = options;
  const isShortLived = options.idempotencyKey === undefined || hasShortLife(options);
  const stem = first.length <= stemLengthMax ? first : textOf(fingerprintOf(Buffer.from(first)));
  return groups.map((_, at) => ({
    ...options,
    // No header ends with a space, so no other request has such a key.
    idempotencyKey: at === 0 ? first : `${stem} ${at} `,
    fingerprint,
    isShortLived,
  }));
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64url");

/** The first failure of a chain. Its outcome is `not_applied` only if that is true of all entries. */
function failureIn(written: readonly ExecutedWrite[]): Failure | null {
  const failure = written.find((each) => !each.ok);
  if (failure === undefined) return null;
  const isUntouched = written.every((each) => !each.ok && each.outcome === "not_applied");
  return isUntouched ? failure : { ...failure, outcome: "unknown" };
}
