/** Calls of replicated objects. Only a node inside a service has the methods (`node/service/`). */

import type { Failure, Result } from "../../../store/failure.ts";

export interface ObjectPort {
  /** Runs a method of an object. Fails with `refused` if the method has refused the call. */
  call(asked: AskedCall): Promise<ObjectAnswer>;
}

export interface AskedCall {
  readonly kind: string;
  readonly id: string;
  readonly method: string;
  readonly args: readonly unknown[];
  /** The call is executed at most once with this key, for a day. */
  readonly idempotencyKey?: string;
  /** The key is kept only for minutes. Default: whether the key says so (`hasShortLife`). */
  readonly isShortLived?: boolean;
  /** 32 bytes that tell this call from others with its key. */
  readonly fingerprint?: Uint8Array;
  /** The connection of an earlier try was closed, so the call may have ended a process. */
  readonly isResent?: boolean;
  /** Whether the client has closed its connection. */
  readonly hasLeft?: () => boolean;
  /** Aborts when the caller loses its access. If the call still waits then, it is not executed. */
  readonly ended?: AbortSignal;
}

export type ObjectAnswer = Result<{
  /** JSON. `null` if the method returned nothing. */
  readonly result: string;
  /** That of the object after the call. 0 if the object does not exist. */
  readonly revision: number;
}>;

export const noSuchKind = (kind: string): Failure => ({
  ok: false,
  code: "not_found",
  detail: `this node has no objects of the kind ${kind}; ask a node that runs their service`,
  outcome: "not_applied",
});

/** The objects of a node outside a service. */
export const noObjects: ObjectPort = {
  call: ({ kind }) => Promise.resolve(noSuchKind(kind)),
};
