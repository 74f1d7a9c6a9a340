/** Knows whether a kind of batch reaches the nodes. A proxy may admit only the paths that it knows. */

import { KvError, type KvErrorCode } from "../values/error.ts";

/** After this time, the proxy may have changed. */
const pauseMs = 60_000;

const unknownCodes: ReadonlySet<KvErrorCode> = new Set<KvErrorCode>([
  ...(["not_found", "method_not_allowed", "not_implemented", "protocol"] as const),
]);

/** Errors that depend on the key, on the value, or on whether the call deletes or writes. */
const codesOfSome: ReadonlySet<KvErrorCode> = new Set<KvErrorCode>([
  ...(["bad_request", "key_too_long", "too_large", "forbidden", "no_space"] as const),
  ...(["cross_shard", "duplicate"] as const),
]);

export class BatchSupport {
  #resumesAtMs: number | null = null;

  /** Whether this kind of batch was rejected lately. */
  get isRefused(): boolean {
    if (this.#resumesAtMs !== null && performance.now() >= this.#resumesAtMs)
      this.#resumesAtMs = null;
    return this.#resumesAtMs !== null;
  }

  refused(): void {
    this.#resumesAtMs = performance.now() + pauseMs;
  }

  /** Whether some calls may succeed alone after this error of a batch. */
  isForSome(error: unknown): boolean {
    if (!KvError.is(error) || error.outcome === "unknown") return false;
    const isUnknown = unknownCodes.has(error.code) && error.field !== "lease";
    if (isUnknown) this.refused();
    return unknownCodes.has(error.code) || codesOfSome.has(error.code);
  }
}
