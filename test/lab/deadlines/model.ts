/**
 * A key with a deadline, for the linearizability checker. The model knows only the calls, their results and the true time.
 *
 * No call shows the moment at which a key expires. So a state lists all rows that the key may have, and each result narrows the list.
 */

import { unreachable } from "../../../server/base/assert.ts";
import { checkHistory } from "../../linearizability/checker.ts";
import type { HistoryOperation } from "../../linearizability/history.ts";
import type { Model } from "../../linearizability/model.ts";

const rules = [
  "no key returns",
  "no ttl ends early",
  "no lease ends early",
  "no date ends early",
  "no ttl ends late",
  "no lease ends late",
  "no date ends late",
  "no touch is lost",
  "an update keeps the deadline",
  "a read shows the deadline",
] as const;
type Rule = (typeof rules)[number];

/** The true times of day between which a call ran. `endMs` is Infinity while its outcome is unknown. */
export interface Span {
  startMs: number;
  endMs: number;
}

/** `set` is the call that has set the deadline, or that has last renewed the lease. */
export type Deadline =
  | { readonly kind: "none" }
  | { readonly kind: "ttl" | "lease"; readonly ttlMs: number; readonly set: Span }
  | { readonly kind: "date"; readonly dateMs: number; readonly set: Span };

export type Effect =
  | { readonly op: "get" | "list" | "delete" }
  /** `create` writes only a missing key. */
  | { readonly op: "put" | "create"; readonly value: number; readonly deadline: Deadline | "keep" }
  | { readonly op: "incr" | "touch"; readonly deadline: Deadline };

export type Call = Effect & { readonly name: string; readonly span: Span };

interface Shown {
  readonly ttlMs: number | undefined;
  readonly expiresAtMs: number | undefined;
}

/** The state of the key before a call, as far as the result shows it. */
export type Found = "unseen" | "missing" | { readonly value?: number; readonly shown?: Shown };

/** How far the clocks of the nodes may be behind the true time during a span. Infinity if kv promises nothing. */
export interface Allowances {
  logLagMs(span: Span): number;
  dateLagMs(span: Span): number;
}

/** `any` occurs only while a rule is left out. */
type Row = { readonly value: number; readonly deadline: Deadline | { kind: "any" } } | null;

/** Nodes and clients count whole milliseconds. */
export const roundingMs = 2;
/** A lease ends within this time after its deadline, whatever the backlog. */
const leaseLateMsMax = 2_000;

class DeadlineModel implements Model<readonly Row[], Call, Found> {
  readonly #allowed: Allowances;
  readonly #without: Rule | null;

  constructor(allowed: Allowances, without: Rule | null) {
    this.#allowed = allowed;
    this.#without = without;
  }

  initial(): Row[] {
    return [null];
  }

  step(rows: readonly Row[], call: Call, found: Found | null): Row[] | null {
    const possible = rows.filter((row) => !this.#mustHaveEnded(row, call));
    const ended = rows.filter((row) => this.#mayHaveEnded(row, call.span));
    if (ended.length > 0) possible.push(null);
    const after = possible
      .filter((row) => this.#fits(row, found ?? "unseen", call))
      .map((row) => this.#apply(row, call));
    if (after.length === 0) return null;
    if (this.#without === "no key returns" && found === "missing") after.push(...ended);
    return [...new Map(after.map((row) => [JSON.stringify(row), row])).values()];
  }

  stateKey(rows: readonly Row[]): string {
    return JSON.stringify(rows);
  }

  describe({ name, span: _span, op: _op, ...given }: Call, found: Found | null): string {
    return `${name} ${JSON.stringify(given)} finds ${JSON.stringify(found)}`;
  }

  #mayHaveEnded(row: Row, { endMs }: Span): boolean {
    if (row === null || row.deadline.kind === "none") return false;
    const { deadline } = row;
    if (deadline.kind === "any" || this.#without === `no ${deadline.kind} ends early`) return true;
    const earliestMs =
      deadline.kind === "date" ? deadline.dateMs : deadline.set.startMs + deadline.ttlMs;
    return endMs + roundingMs >= earliestMs;
  }

  /** A list names no key, so it may show an overdue one. But leases wait behind no keys. */
  #mustHaveEnded(row: Row, { op, span }: Call): boolean {
    if (row === null || (op === "list" && row.deadline.kind !== "lease")) return false;
    const { deadline } = row;
    if (!("set" in deadline) || this.#without === `no ${deadline.kind} ends late`) return false;
    const { set } = deadline;
    if (deadline.kind === "date")
      return span.startMs > Math.max(set.endMs, deadline.dateMs + this.#allowed.dateLagMs(span));
    const lateMs = deadline.kind === "lease" ? leaseLateMsMax : 0;
    return span.startMs > set.endMs + deadline.ttlMs + this.#logLagMs(set, span) + lateMs;
  }

  #logLagMs(set: Span, call: Span): number {
    return this.#allowed.logLagMs({ startMs: set.startMs, endMs: call.endMs });
  }

  #fits(row: Row, found: Found, { span }: Call): boolean {
    if (found === "unseen") return true;
    if (found === "missing" || row === null) return found === "missing" && row === null;
    const { value = row.value, shown } = found;
    return value === row.value && (shown === undefined || this.#isShown(row, shown, span));
  }

  #isShown({ deadline }: NonNullable<Row>, { ttlMs, expiresAtMs }: Shown, span: Span): boolean {
    if (deadline.kind === "any" || this.#without === "a read shows the deadline") return true;
    if (deadline.kind === "date") return expiresAtMs === deadline.dateMs && ttlMs !== undefined;
    if (expiresAtMs !== undefined) return false;
    if (deadline.kind !== "ttl") return ttlMs === undefined;
    const { set } = deadline;
    const lagMs = this.#logLagMs(set, span);
    const leastMs = set.startMs + deadline.ttlMs - span.endMs - lagMs;
    const mostMs = Math.max(0, set.endMs + deadline.ttlMs - span.startMs) + lagMs;
    return ttlMs !== undefined && leastMs <= ttlMs && ttlMs <= mostMs;
  }

  #apply(row: Row, call: Call): Row {
    switch (call.op) {
      case "get":
      case "list":
        return row;
      case "delete":
        return null;
      case "create":
      case "put": {
        const { op, value, deadline } = call;
        if (op === "create" && row !== null) return row;
        if (deadline !== "keep") return { value, deadline };
        if (row === null) return { value, deadline: { kind: "none" } };
        return this.#rowBy("an update keeps the deadline", { ...row, value });
      }
      case "incr":
        return { value: (row?.value ?? 0) + 1, deadline: (row ?? call).deadline };
      case "touch":
        return row && this.#rowBy("no touch is lost", { ...row, deadline: call.deadline });
      default:
        return unreachable(call);
    }
  }

  #rowBy(rule: Rule, row: NonNullable<Row>): Row {
    return this.#without === rule ? { ...row, deadline: { kind: "any" } } : row;
  }
}

/** Null if the history obeys all rules. Otherwise the first line names each rule without which the calls could be explained. */
export function violationIn(
  history: readonly HistoryOperation<Call, Found>[],
  allowed: Allowances,
): string | null {
  const verdict = checkHistory(new DeadlineModel(allowed, null), history);
  if (verdict.kind === "linearizable") return null;
  if (verdict.kind === "undecided") return `the calls on ${verdict.key} have too many orders`;
  const broken = rules.filter(
    (rule) =>
      checkHistory(new DeadlineModel(allowed, rule), verdict.history).kind === "linearizable",
  );
  return `a rule is broken: ${broken.join(", or ") || "calls are linearizable"}\n${verdict.explanation}`;
}
