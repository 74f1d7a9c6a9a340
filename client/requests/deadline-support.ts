/**
 * Knows whether the cluster has the feature `deadlines`, with which the nodes keep a deadline, remove it, or take a date.
 * The client learns that from the writes that need the feature, so an upgraded cluster gets no additional request.
 */

import { KvError } from "../values/error.ts";

/** For this time after a rejection, writes use their older form at once. Then the cluster may have been upgraded. */
export const fallbackMs = 5_000;

/** Whether a node before 1.2.0 has rejected one of the newer forms. Its error would blame the caller. */
export function isUnknownDeadline(error: unknown): error is KvError {
  if (!KvError.is(error, "bad_request")) return false;
  const name = error.field?.split(".").at(-1);
  // No version takes a deadline in an operation such as `get`, whose fields lack `ttl`.
  if (/the fields are (?!.*\bttl\b)/.test(error.message)) return false;
  // The client checks a date before it sends it.
  if (name !== "ttl") return name === "expiresAt";
  // Versions differ in their texts. A duration that is too long is quoted, and only newer nodes suggest `expiresAt`.
  return !/"\d+ms"|expiresAt/.test(error.message);
}

export class DeadlineSupport {
  #isConfirmed = false;
  #rejectedAtMs: number | null = null;

  /** Whether the cluster has accepted the last write that needed the feature. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  /** Whether the cluster has rejected the last write that needed the feature. The next one must not fail a shared request. */
  get isLacking(): boolean {
    return this.#rejectedAtMs !== null;
  }

  get isWorthTrying(): boolean {
    return this.#rejectedAtMs === null || performance.now() - this.#rejectedAtMs >= fallbackMs;
  }

  /** Waits for a write that needs the feature. Without the feature, it rejects with `not_implemented` and the write's outcome. */
  async observe<T>(write: Promise<T>): Promise<T> {
    try {
      const result = await write;
      this.#isConfirmed = true;
      this.#rejectedAtMs = null;
      return result;
    } catch (error) {
      const explained = isUnknownDeadline(error) ? needsUpgrade(error) : error;
      if (KvError.is(explained, "not_implemented")) {
        this.#isConfirmed = false;
        this.#rejectedAtMs = performance.now();
      }
      throw explained;
    }
  }

  /** Calls `older` in place of `newer` if the cluster lacks the feature, but never after `newer` may have been executed. */
  async either<T>(newer: () => Promise<T>, older: () => Promise<T>): Promise<T> {
    if (!this.isWorthTrying) return older();
    try {
      return await this.observe(newer());
    } catch (error) {
      if (KvError.is(error, "not_implemented") && error.outcome === "not_applied") return older();
      throw error;
    }
  }
}

function needsUpgrade(cause: KvError): KvError {
  const { status, outcome } = cause;
  const detail =
    '`expiresAt`, `ttl: "keep"` and `touch` with a date or null need nodes of version 1.2.0 or later; upgrade all nodes';
  return new KvError("not_implemented", detail, { status, outcome, cause });
}
