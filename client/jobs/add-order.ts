/**
 * Keeps the order of a *burst*: the calls of `add` on one queue without an `await` between them, as in `Promise.all`.
 *
 * Requests can overtake each other, so only one request of a burst is in flight. Calls that share requests have one strand
 * (`keys/call-queue.ts`). A call with a request of its own waits for the earlier calls, and the later calls wait for it.
 * Bursts do not wait for each other, so the independent calls of a server stay concurrent.
 */

import { notSent } from "../requests/last-answer.ts";
import { onAbort } from "../values/abort-listeners.ts";
import { isPassing, KvError } from "../values/error.ts";
import { afterRunningCode } from "../values/event-loop.ts";

export interface AddTerms {
  readonly strand: string;
  readonly signal: AbortSignal | undefined;
}

interface NewCall extends Pick<AddTerms, "signal"> {
  readonly isShared: boolean;
}

interface LastCall {
  readonly strand: string;
  /** Successive calls that share requests do not wait for each other here. */
  readonly isShared: boolean;
  /** Resolves when the call may be sent. Null if it was sent at once. */
  readonly ready: Promise<unknown> | null;
  readonly result: Promise<unknown>;
  /** The previous call, if this call has a signal. An aborted call may end before it. */
  readonly earlier: LastCall | undefined;
}

export class AddOrder {
  /** By the path of the queue. */
  readonly #bursts = new Map<string, LastCall>();
  #burstCount = 0;

  /** Whether a call on this queue would now follow another call of its burst. */
  hasBurst(path: string): boolean {
    return this.#bursts.has(path);
  }

  add<R>(
    path: string,
    { isShared, signal }: NewCall,
    send: (terms: AddTerms) => Promise<R>,
  ): Promise<R> {
    if (this.#bursts.size === 0) afterRunningCode(() => this.#bursts.clear());
    const last = this.#bursts.get(path);
    const strand = last?.strand ?? String(this.#burstCount++);
    const ready = last === undefined ? null : isShared && last.isShared ? last.ready : endOf(last);
    const terms = { strand, signal };
    const result =
      ready === null ? send(terms) : orAborted(ready, signal).then(() => send(terms), rejectUnsent);
    const earlier = signal === undefined ? undefined : last;
    this.#bursts.set(path, { strand, isShared, ready, result, earlier });
    return result;
  }
}

/** Rejects if the cluster is unavailable. Otherwise each call would wait for the timeouts of all earlier calls. */
const endOf = ({ result, earlier }: LastCall): Promise<unknown> =>
  result.catch((error: unknown) => {
    if (KvError.is(error) && isPassing(error)) throw isPassing(error.cause) ? error.cause : error;
    return earlier && KvError.is(error, "aborted") ? endOf(earlier) : undefined;
  });

/** Also resolves when the signal aborts. `send` then rejects without a request. */
function orAborted(ready: Promise<unknown>, signal: AbortSignal | undefined): Promise<unknown> {
  if (signal === undefined) return ready;
  return new Promise((resolve, reject) => {
    const settled = ready.then(resolve, reject);
    if (signal.aborted) resolve(undefined);
    else void settled.then(onAbort(signal, () => resolve(undefined)));
  });
}

function rejectUnsent(cause: KvError): never {
  throw notSent(cause, "not_applied");
}
