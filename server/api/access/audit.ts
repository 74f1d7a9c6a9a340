/**
 * The audit log: one line for each change by an admin, each refusal, the first use of each token on this node, and each
 * use of the token that the shared secret stands for. Repeated refusals and uses are counted. The scope `all` adds one line
 * for each changed key or range of keys, and for each listing with values. Other reads are not logged. Values and secrets never
 * are: events have the public id of a token, not its text.
 */

import type { BatchedResult } from "../../state/commands/batch.ts";
import { afterEveryKey, afterPrefix, firstKey } from "../../state/commands/key-range.ts";
import type { TransactionCommand } from "../../state/commands/transaction.ts";

import type { Clock } from "../../ports.ts";
import { withoutTokens, type Failure } from "../../store/failure.ts";
import type { TransactEachAnswer } from "../../store/store.ts";
import type { GuardedCall } from "./guard.ts";
import { needsOfOperation } from "./needs.ts";
import type { Need } from "./rights.ts";
import type { KnownToken } from "./token-table.ts";

/** `admin` leaves out changes of keys. */
export type AuditScope = "admin" | "all";

/** The answer to a call. A transaction also says which side ran. */
export type AuditedAnswer =
  | { readonly ok: true; readonly succeeded?: boolean; readonly revision?: number }
  | Failure;

interface Caller {
  readonly token: KnownToken;
  /** The address of the client. */
  readonly from: string;
  /** Undefined for `default`. */
  readonly keyspace: string | undefined;
}

export interface AuditEvent {
  /** Such as `tokens.create`. */
  readonly action: string;
  /** `unknown`: the change may have happened. */
  readonly outcome: "ok" | "refused" | "failed" | "unknown";
  readonly fields: Readonly<Record<string, string | number>>;
}

export interface AuditOptions {
  readonly clock: Pick<Clock, "after">;
  readonly scope: AuditScope;
  readonly write: (event: AuditEvent) => void;
}

/** Repeated events of one token or address are counted for this time, and then written together. */
const gatheredMs = 60_000;
/** Further tokens and addresses are not logged until the time of others is over. */
const gatheredMax = 4_096;

const isOfOperator = (needs: GuardedCall["needs"]): boolean =>
  "kind" in needs && (needs.kind === "admin" || needs.kind === "backup");

export class Audit {
  readonly #options: AuditOptions;
  /** The number of further events, by token or address. */
  readonly #gathered = new Map<string, number>();

  constructor(options: AuditOptions) {
    this.#options = options;
  }

  used(token: KnownToken, from: string): void {
    const by = nameOf(token);
    this.#gather(`${by} ${from}`, { action: "token.use", outcome: "ok", fields: { by, from } });
  }

  /** Whether `answered` logs something for this call. */
  logs({ method, needs, given, row }: GuardedCall): boolean {
    if (isOfOperator(needs)) return true;
    if (this.#options.scope !== "all") return false;
    if (row.listsValues !== undefined) return row.listsValues(...given);
    return method === revokeLease || listOf(needs).some(isWrite);
  }

  get scope(): AuditScope {
    return this.#options.scope;
  }

  answered(caller: Caller, call: GuardedCall, answer: AuditedAnswer): void {
    const { token, from, keyspace } = caller;
    const { method, needs, given, row } = call;
    const isRead = row.effect === "read";
    const who = { by: nameOf(token), ...(keyspace !== undefined && { keyspace }) };
    const outcome = answer.ok ? "ok" : answer.outcome === "unknown" ? "unknown" : "failed";
    const revision = answer.ok && !isRead ? answer.revision : undefined;
    const at = typeof revision === "number" && { revision };
    if (isOfOperator(needs)) {
      const fields = { ...who, from, ...givenText(given), ...at };
      // The console repeats the lists of tokens and leases every two seconds.
      if (isRead && answer.ok && "kind" in needs && needs.kind === "admin")
        this.#listed(method, fields);
      else this.#write(method, outcome, fields);
      return;
    }
    if (row.listsValues !== undefined) {
      if (answer.ok) this.#listed("list", { ...who, ...keysOf(needs as Need), from });
      return;
    }
    if (method === "transactEach" && answer.ok) {
      const { results } = answer as Extract<TransactEachAnswer, { readonly ok: true }>;
      for (const [position, each] of (given[0] as readonly TransactionCommand[]).entries()) {
        const item = itemOf(each, results[position]);
        for (const need of item.writes)
          this.#write(method, item.at ? "ok" : "failed", {
            ...who,
            ...keysOf(need),
            from,
            ...item.at,
          });
      }
      return;
    }
    for (const fields of changesOf(call, answer))
      this.#write(method, outcome, { ...who, ...fields, from, ...at });
  }

  /** `who` is a token or, for requests without a valid one, an address. */
  refused(who: string, action: string, fields: AuditEvent["fields"]): void {
    if (this.#gathered.size >= gatheredMax && !this.#gathered.has(who)) return;
    this.#gather(who, { action, outcome: "refused", fields }, { by: who });
  }

  /** Further pages are counted. Listings leave half of the counters to refusals, which are not logged without one. */
  #listed(action: string, fields: AuditEvent["fields"]): void {
    if (this.#gathered.size >= gatheredMax / 2) this.#write(action, "ok", fields);
    else this.#gather(JSON.stringify([action, fields]), { action, outcome: "ok", fields });
  }

  /** `about` is what the event has in common with those that follow. */
  #gather(who: string, event: AuditEvent, about = event.fields): void {
    const known = this.#gathered.get(who);
    if (known !== undefined) {
      this.#gathered.set(who, known + 1);
      return;
    }
    this.#gathered.set(who, 0);
    this.#write(event.action, event.outcome, event.fields);
    this.#options.clock.after(gatheredMs, () => {
      const count = this.#gathered.get(who) ?? 0;
      this.#gathered.delete(who);
      if (count > 0) this.#write("more", event.outcome, { ...about, count });
    });
  }

  /** A request may have the text of a token in a wrong place, such as in that of an id or a key. */
  #write(action: string, outcome: AuditEvent["outcome"], fields: AuditEvent["fields"]): void {
    const shown = Object.entries(fields).map(([name, value]) => [
      name,
      typeof value === "string" ? withoutTokens(value) : value,
    ]);
    this.#options.write({ action, outcome, fields: Object.fromEntries(shown) });
  }
}

/** For example `shop(91b2c07d55aa)`. */
export const nameOf = ({ id, stored }: KnownToken): string => `${stored.name}(${id})`;

/** It deletes the keys that are attached to the lease. */
const revokeLease = "sessions.revokeLease";

const listOf = (needs: GuardedCall["needs"]): readonly Need[] =>
  "kind" in needs ? [needs] : needs;

const isWrite = (need: Need): boolean => "action" in need && need.action === "write";

function changesOf(
  { method, needs, given }: GuardedCall,
  answer: AuditedAnswer,
): readonly AuditEvent["fields"][] {
  if (method === revokeLease) return [{ lease: Number(given[0]) }];
  const isTransaction = method === "transact" && answer.ok;
  const ran = isTransaction ? needsOfSide(given[0] as TransactionCommand, answer) : listOf(needs);
  return ran.filter(isWrite).map(keysOf);
}

/** The writes of one transaction of a batch. `at` is missing if they were not executed. */
function itemOf(
  transaction: TransactionCommand,
  result: BatchedResult | undefined,
): { readonly writes: readonly Need[]; readonly at?: { readonly revision: number } } {
  if (result?.op === "transaction") {
    const writes = needsOfSide(transaction, result).filter(isWrite);
    if (writes.length > 0) return { writes, at: { revision: result.revision } };
  }
  const { then, otherwise } = transaction;
  return { writes: [...then, ...otherwise].flatMap(needsOfOperation).filter(isWrite) };
}

/** Only one side of a transaction was executed. */
const needsOfSide = (
  { then, otherwise }: TransactionCommand,
  { succeeded }: { readonly succeeded?: boolean },
): readonly Need[] => (succeeded === true ? then : otherwise).flatMap(needsOfOperation);

function keysOf(need: Need): AuditEvent["fields"] {
  if (need.kind === "key") return { key: need.key };
  if (need.kind !== "range") return {};
  const { start, end } = need.range;
  if (start === firstKey && end === afterEveryKey) return { prefix: "" };
  return end === afterPrefix(start) ? { prefix: start } : { start, end };
}

/** Replaces bytes by their number, because the piece of an uploaded backup has the values of keys. */
function withoutData(given: unknown): unknown {
  if (ArrayBuffer.isView(given)) return given.byteLength;
  const fields = Object.entries(given ?? {}).filter(([, value]) => ArrayBuffer.isView(value));
  const sizes = fields.map(([name, bytes]) => [name, withoutData(bytes)]);
  return sizes.length === 0 ? given : { ...(given as object), ...Object.fromEntries(sizes) };
}

/** The arguments of a change by an admin. They contain no secret: only the hash of a token that a client has made. */
const givenText = (given: readonly unknown[]): { given?: string } =>
  given[0] === undefined
    ? {}
    : { given: JSON.stringify(given.filter((each) => each !== undefined).map(withoutData)) };
