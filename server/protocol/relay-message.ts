/**
 * The messages with which a node relays an HTTP request to another node (`server/replica/relay/relay.ts`). The *caller* has
 * the client, and the *executor* has the replica. An *exchange* is one request with its answer.
 */

/** Sent only if the feature `keyspaces` is in force. */
export interface RelayMessage {
  readonly type: "relay";
  readonly content: RelayContent;
}

export type RelayContent =
  | RelayHello
  | RelayWelcome
  | RelayNoSession
  | RelayRequestHead
  | RelayRejection
  | RelayAnswerHead
  | RelayPart
  | RelayProgress
  | RelayAbort;

export type HeaderPairs = readonly (readonly [name: string, value: string])[];

/** The caller asks for a session. */
export interface RelayHello {
  readonly kind: "hello";
  readonly nonce: number;
}

/** Answers `RelayHello`. The executor has drawn `session`, and accepts no other session of this caller any more. */
export interface RelayWelcome {
  readonly kind: "welcome";
  readonly nonce: number;
  readonly session: number;
}

/** The executor does not have this session, for example because it has restarted. */
export interface RelayNoSession {
  readonly kind: "noSession";
  readonly session: number;
}

interface OfExchange {
  readonly session: number;
  /** The caller numbers its exchanges from 1. */
  readonly id: number;
}

/** A request, with the first bytes of its body. */
export interface RelayRequestHead extends OfExchange {
  readonly kind: "request";
  /** The Raft group of the shard. */
  readonly group: number;
  readonly method: string;
  readonly target: string;
  readonly headers: HeaderPairs;
  /** The address of the client. Null if it has none. */
  readonly address: string | null;
  /** The request comes from a prompt or the embedding program, and needs no token. */
  readonly isTrusted: boolean;
  /** Size of the whole body. */
  readonly bodyBytes: number;
  readonly data: Uint8Array;
}

/** The executor has not executed the request, and never will. */
export interface RelayRejection extends OfExchange {
  readonly kind: "rejection";
}

/** An answer, with the first bytes of its body. */
export interface RelayAnswerHead extends OfExchange {
  readonly kind: "answer";
  readonly status: number;
  readonly headers: HeaderPairs;
  readonly body: "none" | "bytes" | "stream";
  /** Size of the whole body if it is `bytes`, and otherwise 0. */
  readonly bodyBytes: number;
  readonly data: Uint8Array;
}

/** Further bytes of a body. A part without bytes ends a stream. */
export interface RelayPart extends OfExchange {
  readonly kind: "part";
  readonly isFromCaller: boolean;
  /** Position of `data` in the body. */
  readonly offset: number;
  readonly data: Uint8Array;
}

/** The state of one exchange on one side. */
export interface ExchangeProgress {
  readonly id: number;
  /** The number of heads and parts that this side has sent. */
  readonly sent: number;
  /** The other side may send its body up to this position. */
  readonly credit: number;
}

/** One side still works on these exchanges. */
export interface RelayProgress {
  readonly kind: "progress";
  readonly session: number;
  readonly isFromCaller: boolean;
  readonly exchanges: readonly ExchangeProgress[];
}

/** One side has ended an exchange before it was complete. */
export interface RelayAbort extends OfExchange {
  readonly kind: "abort";
  readonly isFromCaller: boolean;
}
