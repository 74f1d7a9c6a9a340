/** Writes independent transactions as a chain of batches (`server/state/commands/batch.ts`), and collects their results. */

import { Buffer } from "node:buffer";
import type { Random } from "../../ports.ts";
import { assert, must } from "../../base/assert.ts";
import { encodeBatch } from "../../state/commands/batch-codec.ts";
import {
  entriesOf,
  firstFollowed,
  type BatchCommand,
  type ChainLink,
} from "../../state/commands/batch.ts";
import { requestKeyBytesMax } from "../../state/commands/command.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";
import { partKey } from "../../state/keys/joined-results.ts";
import type { Failure, Result } from "../../store/failure.ts";
import {
  hasShortLife,
  shortLifePrefix,
  type EachOptions,
  type OnceOptions,
} from "../../store/options.ts";
import type { TransactEachAnswer } from "../../store/store.ts";
import { fingerprintOf } from "./command-answers.ts";
import { returnsValues } from "./metered-reads.ts";
import type { ExecutedWrite } from "./replica-calls.ts";

export interface ChainPort {
  readonly write: (command: BatchCommand, options: OnceOptions) => Promise<ExecutedWrite>;
  readonly random: Pick<Random, "bytes">;
}

/** Leaves room for the number of an entry. */
const stemLengthMax = requestKeyBytesMax - 8;
const randomKeyBytes = 16;

export async function writeChain(
  transactions: readonly TransactionCommand[],
  options: EachOptions,
  { write, random }: ChainPort,
): Promise<TransactEachAnswer> {
  const isApart = options.hasOwnRevisions === true;
  const entries = isApart ? transactions.map((_, at) => at) : entriesOf(transactions);
  const lastIndependent = isApart ? firstFollowed(transactions, returnsValues) : Infinity;
  const parts: TransactionCommand[][] = [];
  for (const [at, entry] of entries.entries()) {
    (parts[entry] ??= []).push(must(transactions[at], "each transaction has an entry"));
  }
  const once = parts.length > 1 ? keyedOptions(parts, options, random) : options;
  const written = await writeLinked(parts, once, (part, { link, once: own, at }) => {
    const batch = { op: "batch", transactions: part, ...link } as const;
    return write(at > lastIndependent ? { ...batch, failsAfterLarge: true } : batch, own);
  });
  if (!written.ok) return written;
  const left = written.results.map((result) => {
    assert(result.op === "batch", "the result is that of a batch");
    return result.results.values();
  });
  const results = entries.map((entry) => must(left[entry]?.next().value, "each has a result"));
  return { ok: true, results };
}

/** A chain needs an idempotency key, so a request without one gets a random key. */
function keyedOptions(
  parts: readonly (readonly TransactionCommand[])[],
  options: OnceOptions,
  random: ChainPort["random"],
): OnceOptions {
  const {
    idempotencyKey = shortLifePrefix + textOf(random.bytes(randomKeyBytes)),
    fingerprint = fingerprintOf(
      encodeBatch({ op: "batch", transactions: parts.flat(), after: null, hasNext: true }),
    ),
  } = options;
  const isShortLived = options.idempotencyKey === undefined || hasShortLife(options);
  return { ...options, idempotencyKey, fingerprint, isShortLived };
}

interface ChainEntry {
  readonly at: number;
  readonly link: ChainLink;
  readonly once: OnceOptions;
}

/** Writes one entry for each part, all at once. With several parts, `options` needs an idempotency key and a fingerprint. */
export async function writeLinked<Part, R>(
  parts: readonly Part[],
  options: OnceOptions,
  write: (part: Part, entry: ChainEntry) => Promise<Result<{ readonly result: R }>>,
): Promise<Result<{ readonly results: readonly R[] }>> {
  const { idempotencyKey: first = "" } = options;
  const isShortLived = hasShortLife(options);
  const stem = first.length <= stemLengthMax ? first : textOf(fingerprintOf(Buffer.from(first)));
  const keyOf = (at: number): string => (at === 0 ? first : partKey(stem, at));
  const written = await Promise.all(
    parts.map((part, at) => {
      const link = { after: at === 0 ? null : keyOf(at - 1), hasNext: at + 1 < parts.length };
      const once = at === 0 ? options : { ...options, idempotencyKey: keyOf(at), isShortLived };
      return write(part, { at, link, once });
    }),
  );
  const results: R[] = [];
  for (const each of written) if (each.ok) results.push(each.result);
  return failureIn(written) ?? { ok: true, results };
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64url");

/** The first failure of a chain. Its outcome is `not_applied` only if that is true of all entries. */
function failureIn(written: readonly Result<object>[]): Failure | null {
  const failure = written.find((each): each is Failure => !each.ok);
  if (failure === undefined) return null;
  const isUntouched = written.every((each) => !each.ok && each.outcome === "not_applied");
  return isUntouched ? failure : { ...failure, outcome: "unknown" };
}
