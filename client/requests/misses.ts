/** The tries of one call that brought no result, and the one error that the caller gets for all of them. */

import type { Call } from "./call.ts";
import { CallEffect } from "../values/call-effect.ts";
import { errorWith, isPassing, isWrongArgument, KvError, type Outcome } from "../values/error.ts";
import { isFrameworkSignal } from "../values/framework-signal.ts";
import { hidesReason, type Silence } from "../sockets/silence.ts";
import type { Limit } from "./limit.ts";
import { mayHaveEndedNode } from "./lost-calls.ts";

/** One try without a result. */
export interface Miss {
  readonly url: string;
  readonly error: KvError;
  /** The reason why no answer came. Null if the node has answered with an error. */
  readonly silence: Silence | null;
  /** The node may have executed the call. */
  readonly perhapsDone: boolean;
  /** A retry may succeed, on another node or later on this one. */
  readonly passing: boolean;
  /** The id of the keyspace, if the node has named one. */
  readonly keyspaceId?: string | null;
  /** The code of the node cannot run the call: it lacks the kind or the method, rejects the arguments, or is older than the state. */
  readonly lacksMethod?: boolean;
}

/** Whether the request itself is the reason for the error, so that no node has executed any try. */
const isOfRequest = (error: unknown): boolean =>
  KvError.is(error, "cross_shard", "key_too_long", "too_large");

/**
 * Whether the replicated state has decided the error. With an idempotency key, the nodes then give the result of the first
 * try. Any other error may come from one node or a proxy, and says nothing about earlier tries.
 */
function isOfState({ code, field, retryAfterSeconds }: KvError): boolean {
  if (code === "conflict") return retryAfterSeconds === undefined;
  if (code === "not_found") return field === "lease";
  return ["condition_failed", "duplicate", "refused", "idempotency_mismatch"].includes(code);
}

/** The error of a write with an idempotency key, if an earlier try may have been executed. */
export const afterDoubt = (error: KvError): KvError =>
  isOfRequest(error) || isOfState(error) ? error : error.withOutcome("unknown");

/** A node without a leader holds a request for two seconds before it rejects it. */
const heldMs = 2_500;
/** Within this time the client learns that a connection is refused. */
const connectMs = 200;

/** How far a call has come in the code of a node that cannot run it. */
function closenessOf(error: KvError | null): number {
  if (error === null) return 0;
  const { field } = error;
  if (isWrongArgument(error)) return 4;
  return field === "version" ? 3 : field === "method" ? 2 : 1;
}

/** Whether the node has responded with a temporary error, or has kept the request without a response. */
const isOfRunningNode = ({ error, silence }: Miss): boolean =>
  silence === null ? isPassing(error) : silence.sent && silence.isClosed !== true;

export class Misses {
  /** The id of the keyspace in the first answer that had one. */
  keyspaceId: string | null = null;
  /** The first node whose process the call may have ended. */
  endedNode: string | null = null;
  /** A try of a method has failed in a browser, which does not tell whether the connection was closed. */
  hasHiddenLoss = false;
  readonly #call: Call;
  readonly #effect: CallEffect;
  /** The last error that a node has answered with. It says more than a node that was silent. */
  #answered: KvError | null = null;
  #last: Miss | null = null;
  /** The reasons why no answer came, by origin. */
  readonly #silences = new Map<string, Silence>();
  /** The response of the node whose code came closest to running the call. */
  #lacking: KvError | null = null;
  /** The last tries that have not shown whether their node has the method, by origin. */
  #undecided: Map<string, Miss> | null = null;

  /** `effect` knows of the tries with an earlier token. */
  constructor(call: Call, effect = new CallEffect()) {
    this.#effect = effect;
    this.#call = call;
  }

  /** Records that a try may have been executed. */
  doubt(): void {
    this.#effect.mark();
    this.#call.onDoubt?.();
  }

  /** Throws if the try has ended with a signal of a framework, which no retry can change. */
  add(miss: Miss): void {
    const { url, error, silence, perhapsDone } = miss;
    this.keyspaceId ??= miss.keyspaceId ?? null;
    if (mayHaveEndedNode(this.#call, miss)) this.endedNode ??= url;
    if (this.#call.needsMethod === true && silence !== null)
      this.hasHiddenLoss ||= hidesReason(silence);
    if (perhapsDone) this.doubt();
    if (isFrameworkSignal(silence?.cause)) throw this.#effect.errorFor(silence?.cause);
    if (miss.lacksMethod === true) {
      this.#undecided?.delete(url);
      if (closenessOf(error) > closenessOf(this.#lacking)) this.#lacking = error;
      return;
    }
    if (this.#call.needsMethod === true) (this.#undecided ??= new Map()).set(url, miss);
    this.#last = miss;
    if (silence === null) this.#answered = error;
    else this.#silences.set(url, silence);
  }

  /**
   * Whether the time is too short for another try of a write that certainly was not executed. If that try
   * timed out, the outcome would be unknown.
   */
  isTooLate(leftMs: number): boolean {
    if (!this.#call.write || this.perhapsDone || this.#last === null) return false;
    return leftMs < (this.#last.silence === null ? heldMs : connectMs);
  }

  /** Whether a node may have executed the call. */
  get perhapsDone(): boolean {
    return this.#effect.isPossible;
  }

  /** Whether every node that was asked lacks the method of the call. */
  get isMethodLacking(): boolean {
    return this.#lacking !== null && (this.#undecided?.size ?? 0) === 0;
  }

  /** Whether a node that seems to run has not shown yet whether its code can run the call. */
  get awaitsRunningNode(): boolean {
    return [...(this.#undecided?.values() ?? [])].some(isOfRunningNode);
  }

  /** The error if a node has rejected the arguments. It says so if another node has not checked them, because they may be valid there. */
  get wrongArgument(): KvError | null {
    if (!isWrongArgument(this.#lacking)) return null;
    const error = this.refusal(this.#lacking);
    const [other] = this.#undecided?.values() ?? [];
    if (other === undefined) return error;
    const doubt = `another node may have newer code, but has failed with ${other.error.code}`;
    return errorWith(error, { message: `${error.message}; ${doubt}` });
  }

  /** Whether this node was sent the request and has not answered. */
  wasSilent(url: string): boolean {
    return this.#silences.get(url)?.sent === true;
  }

  /** Whether every node has failed in a way that only a person can change, such as with a wrong certificate. */
  get isHopeless(): boolean {
    const silences = [...this.#silences.values()];
    const isLasting = silences.length > 0 && silences.every(({ remedy }) => remedy !== undefined);
    return isLasting && this.#answered === null;
  }

  /** The error after a node has answered with one that no other node can help with. */
  refusal(error: KvError): KvError {
    return this.perhapsDone && !this.#holdsForAllTries(error)
      ? error.withOutcome("unknown")
      : error;
  }

  #holdsForAllTries(error: KvError): boolean {
    const { needsMethod, isBatch, headers = {} } = this.#call;
    // An object remembers only results and refusals, so an earlier try may still succeed after another error.
    if (needsMethod === true) return error.code === "refused";
    // One wrong call must not fail the other calls of its batch.
    if (isBatch === true && error.code === "bad_request") return true;
    return isOfRequest(error) || ("Idempotency-Key" in headers && isOfState(error));
  }

  /** The error after the last try. */
  errorAfter(limit: Limit): KvError {
    const last = this.#last;
    // The last try was silent and has left the outcome open, and no other try follows.
    const isOpen = last !== null && last.silence !== null && last.perhapsDone;
    const isFinal = isOpen && (!last.passing || last.error.code === "timeout");
    const ofMethod = closenessOf(this.#lacking) > 1 ? this.#lacking : null;
    const answered = this.isMethodLacking
      ? this.#lacking
      : isFinal
        ? null
        : (this.#answered ?? ofMethod);
    const error = limit.abortion ?? answered ?? this.#silence();
    return error.withOutcome(this.#outcome);
  }

  /** Names every node that was silent, and why. */
  #silence(): KvError {
    if (this.#last === null) return new KvError("timeout", "the request timed out");
    const hosts = new Map<string, string[]>();
    for (const [url, { why }] of this.#silences) {
      hosts.set(why, [...(hosts.get(why) ?? []), new URL(url).host]);
    }
    const told = [...hosts].map(([why, of]) => `${of.join(", ")}: ${why}`).join("; ");
    const isOpen = this.#outcome === "unknown";
    const check = isOpen
      ? "check whether it was executed before you retry"
      : "check that the nodes are running";
    const remedy = [...this.#silences.values()].find((each) => each.remedy !== undefined)?.remedy;
    const advice = remedy === undefined ? check : isOpen ? `${remedy}; ${check}` : remedy;
    // A port that speaks TLS closes a connection that begins with plain HTTP.
    const isPlainClosed = ([url, { isClosed }]: [string, Silence]): boolean =>
      isClosed === true && url.startsWith("http:");
    const mayUseTls = [...this.#silences].every(isPlainClosed);
    const hint = mayUseTls ? "; if the nodes use HTTPS, begin their endpoints with https://" : "";
    const { code, cause } = this.#last.error;
    return new KvError(code, `${told}${hint}; ${advice}`, { cause });
  }

  get #outcome(): Outcome | undefined {
    if (!this.#call.write) return undefined;
    return this.perhapsDone ? "unknown" : "not_applied";
  }
}
