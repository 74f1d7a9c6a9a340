/** The tokens of a restored cluster. The data cannot say which were revoked later, so the operator has to choose. */

import { randomBytes } from "node:crypto";
import { StartError } from "../../node/process/exit.ts";
import {
  closedSentinel,
  tokenBytes,
  tokenKeyStart,
  tokenQueue,
  TokenTable,
} from "../../server/api/access/token-table.ts";
import { hashOf, idIn, newTokenText } from "../../server/api/access/token-text.ts";
import { must } from "../../server/base/assert.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderTime } from "../../server/store/format/time-text.ts";
import type { BackupReader } from "../../storage/snapshots/backup-file.ts";

/** Undefined: the operator has not chosen, so data with tokens is rejected. */
export type KeepsTokens = boolean | undefined;

const listedMax = 20;

const placesIn = (table: TokenTable) => [...table.places].filter(([id]) => id !== closedSentinel);

function listOf(table: TokenTable): string {
  const names = placesIn(table).map(([id]) => `${table.find(id)?.stored.name ?? "unknown"} ${id}`);
  const more = names.length > listedMax ? [`${names.length - listedMax} more`] : [];
  const listed = [...names.sort().slice(0, listedMax), ...more].join(", ");
  return `${counted(names.length, "token", "tokens")} (${listed})`;
}

/** `finding` says which tokens the data has. */
export function tokenRefusal(finding: string, madeMs: number | undefined): StartError {
  const age =
    madeMs === undefined ? "of unknown age" : `${renderTime(Math.max(0, Date.now() - madeMs))} old`;
  return new StartError(
    `the data is ${age}, and ${finding}, which may have been revoked since; ` +
      "add --keep-tokens to restore the tokens, or --no-tokens to get one new admin token",
  );
}

function refuseTokens(table: TokenTable, subject: string, madeMs: number | undefined): void {
  if (placesIn(table).length > 0) throw tokenRefusal(`${subject} ${listOf(table)}`, madeMs);
}

/** Throws a `StartError` if a backup or a base has tokens. It reads only their rows, so it can precede the long work. */
export function refuseTokensIn(backup: BackupReader, subject: string, madeMs?: number): void {
  const table = new TokenTable();
  table.replace(backup.rowsWith(tokenKeyStart));
  refuseTokens(table, subject, madeMs);
}

type Machine = Parameters<TokenTable["load"]>[0];

function tableOf(machine: Machine): TokenTable {
  const table = new TokenTable();
  table.load(machine);
  return table;
}

/** Changes the tokens of each new node in the same way. */
export class RestoredTokens {
  readonly #isKept: KeepsTokens;
  readonly #times: { readonly wallMs: number; readonly madeMs: number | undefined };
  readonly #adminText = newTokenText(randomBytes);
  #before = new TokenTable();
  #after = new TokenTable();

  constructor(isKept: KeepsTokens, times: { wallMs: number; madeMs: number | undefined }) {
    this.#isKept = isKept;
    this.#times = times;
  }

  /** The text of the new token. Null unless the cluster has lost all of its tokens. */
  get adminText(): string | null {
    const keepsSome = this.#isKept === true && placesIn(this.#after).length > 0;
    return placesIn(this.#before).length === 0 || keepsSome ? null : this.#adminText;
  }

  /** Call it with the state as the data has it. Throws a `StartError` if the operator has to choose. */
  inspect(machine: Machine): void {
    this.#before = tableOf(machine);
    if (this.#isKept === undefined) refuseTokens(this.#before, "has", this.#times.madeMs);
  }

  /** Call it after the tokens without time left have ended. */
  changes(machine: Machine): TransactionCommand[] {
    this.#after = tableOf(machine);
    const text = this.adminText;
    if (text === null) return [];
    const leaving = placesIn(this.#after).map(([id, token]) =>
      transactionOf([], { op: "leave", key: tokenQueue(id), token }),
    );
    const madeMs = Math.floor(this.#times.wallMs);
    const times = { madeMs, expiresMs: madeMs + ttlMsMax };
    const value = tokenBytes({
      name: "admin",
      hash: hashOf(text),
      rights: { admin: true },
      ...times,
    });
    const key = tokenQueue(must(idIn(text), "a token has an id"));
    const join = { op: "join", key, value, lease: null, ttlMs: ttlMsMax, waits: false } as const;
    return [...leaving, transactionOf([], join)];
  }

  /** `file` has `adminText`. */
  lines(file: string): string[] {
    const count = placesIn(this.#before).length;
    if (count === 0) return [];
    const admin = `a new admin token is in ${file}; use it with --token-file`;
    if (this.#isKept !== true)
      return [`without the ${counted(count, "token", "tokens")} of the backup`, admin];
    const ended = count - placesIn(this.#after).length;
    return [
      ...(ended > 0 ? [`${counted(ended, "token has", "tokens have")} expired since`] : []),
      ended === count ? admin : `with ${listOf(this.#after)}, also if revoked since`,
    ];
  }
}
