/** The ways in which the calls of a handler end its run before it settles. */

import { isOutage, KvError } from "../values/error.ts";
import type { Suspension } from "./open-waits.ts";

export type Interruption =
  | { readonly kind: "suspend"; readonly suspension: Suspension }
  /** The job is given back with its attempt. */
  | { readonly kind: "pause" }
  /** After `error`, the attempt fails. After `fatal`, the job fails. After `lost`, no request can end the job. After `over`, a request has. */
  | { readonly kind: "error" | "fatal" | "lost" | "over"; readonly error: unknown }
  /** The job is given back with its attempt, and with the reason why it waits. */
  | { readonly kind: "noSpace" | "otherCode"; readonly error: KvError };

/** Suspends a suspended job again, until the present time `at`. */
export interface LateCall {
  readonly at: number;
  readonly lateCall: string;
  readonly holdMs: number;
}

/** An outage reaches here only if the worker stops. */
export function interruptionAfter(error: unknown): Interruption {
  const isLost =
    KvError.is(error, "not_found") || (KvError.is(error, "conflict") && error.field === "token");
  if (isLost) return { kind: "lost", error: error.withOutcome("not_applied") };
  return { kind: isOutage(error) ? "lost" : "error", error };
}
