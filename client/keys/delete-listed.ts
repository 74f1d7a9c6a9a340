/**
 * Deletes the keys of a listing that no request for a range can describe, such as a listing with a `delimiter`. The
 * transactions name each key, so a key that is created meanwhile stays.
 */

import { pagesOf, type Page } from "./listing.ts";
import type { Transaction } from "./transaction.ts";
import type { CallOptions, ListOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import type { WholeWrite } from "../requests/split-write.ts";
import { asOneWrite, type CallEffect } from "../values/call-effect.ts";
import type { JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { deletedKeysMax } from "../values/selection.ts";

/** The nodes accept this many conditions and operations in a transaction. */
const sliceKeysMax = 128;

export interface DeletionPort extends RequestPort {
  /** The transaction does not wait for earlier calls. */
  readonly txn: () => Transaction;
}

export function deleteListed(
  port: DeletionPort,
  selection: ListOptions,
  call: CallOptions,
): Promise<WholeWrite> {
  return asOneWrite(async (effect) => {
    const { rows, listedAt } = await listedRows(port, { ...selection, ...call });
    const onlyUnchanged = selection.revision !== undefined;
    const sum = await deleteRows(rows, { txn: port.txn, effect, call, onlyUnchanged });
    return { deleted: sum.deleted, revision: Math.max(listedAt, sum.revision) };
  });
}

export interface DeletedMatches {
  readonly deleted: number;
  /** The number of matches that were skipped, because another call had written or deleted them since they were listed. */
  readonly changed: number;
}

/** Deletes the unchanged rows of each page before it reads the next page. */
export async function deletePages(
  pages: AsyncIterable<Page>,
  deletion: Omit<RowDeletion, "onlyUnchanged">,
): Promise<DeletedMatches> {
  const sum = { deleted: 0, changed: 0 };
  for await (const { rows } of pages) {
    const { deleted } = await deleteRows(rows, { ...deletion, onlyUnchanged: true });
    sum.deleted += deleted;
    sum.changed += rows.length - deleted;
  }
  return sum;
}

interface RowDeletion {
  readonly txn: () => Transaction;
  readonly effect: CallEffect;
  readonly call: CallOptions;
  /** Keep a key that has another revision by now. The listing has not shown that value. */
  readonly onlyUnchanged: boolean;
}

async function deleteRows(
  rows: readonly JsonEntry[],
  { txn, effect, call, onlyUnchanged }: RowDeletion,
): Promise<WholeWrite> {
  const sum = { deleted: 0, revision: 0 };
  const deleteTogether = async (slice: readonly JsonEntry[]): Promise<boolean> => {
    const compared = onlyUnchanged ? slice : [];
    const transaction = txn()
      .when(...compared.map(({ key, revision }) => ({ key, revision })))
      .do(...slice.map(({ key }) => ({ op: "delete", key }) as const));
    const { succeeded, results, revision } = await effect.of(transaction.commit(call));
    for (const result of results) if (result.op === "delete") sum.deleted += result.deleted;
    sum.revision = Math.max(sum.revision, revision);
    return succeeded;
  };
  for (let at = 0; at < rows.length; at += sliceKeysMax) {
    const slice = rows.slice(at, at + sliceKeysMax);
    try {
      if (await deleteTogether(slice)) continue;
    } catch (error) {
      if (!KvError.is(error, "cross_shard")) throw error;
    }
    const singles = slice.map((row) => deleteTogether([row]));
    // The outcome of an error is known only after all writes have ended.
    await Promise.allSettled(singles);
    await Promise.all(singles);
  }
  return sum;
}

async function listedRows(port: RequestPort, { limit = Infinity, ...options }: ListOptions) {
  const rows: JsonEntry[] = [];
  let listedAt = 0;
  // With a limit of 0, one page still has to tell the revision.
  const asked = { ...options, limit: limit === 0 ? 1 : limit, keysOnly: true };
  for await (const page of pagesOf(port.read, asked)) {
    listedAt = Math.max(...page.revisions);
    const keysMax = deletedKeysMax * page.revisions.length;
    if (rows.push(...page.rows) <= keysMax) continue;
    const detail = `more than ${keysMax} keys are selected; delete them in parts, with a \`limit\` of at most ${deletedKeysMax}`;
    throw new KvError("too_large", detail);
  }
  return { rows: rows.slice(0, limit), listedAt };
}
