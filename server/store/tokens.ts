/**
 * The part of the store's contract about access tokens. A token has a name, rights and an end. The name is the identity
 * of a program: two tokens of one name share leases and idempotency keys, so that a token can be replaced without a
 * pause.
 */

import * as v from "valibot";
import type { NodeId } from "../raft/entry.ts";
import type { Result } from "./failure.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "./field.ts";
import type { Abortable } from "./options.ts";

const prefixes = optionalField(
  frozenList(v.string()),
  "The beginnings of keys. An empty one stands for all keys.",
);

/** The rights in one keyspace. */
export const keyRightsJson = namedObject("KeyRights", {
  watch: prefixes,
  read: prefixes,
  write: prefixes,
});
export type KeyRights = ValueOf<typeof keyRightsJson>;

/**
 * What a token allows. Each list has key prefixes, and the empty prefix means all keys. `write` includes `read`, and
 * `read` includes `watch`. The JSON of responses and of stored tokens has this form too.
 */
export const rightsJson = namedObject("Rights", {
  /** To watch keys, values included. */
  watch: prefixes,
  /** To read keys, locks and elections. */
  read: prefixes,
  /** To change keys, locks and elections. */
  write: prefixes,
  keyspaces: optionalField(
    v.record(v.string(), keyRightsJson),
    "The rights in other keyspaces than `default`, by their names.",
  ),
  monitor: optionalField(v.boolean(), "To see the metrics and the members, and no keys."),
  backup: optionalField(
    v.boolean(),
    "To read, back up, archive and follow all keyspaces. It includes `monitor`.",
  ),
  admin: optionalField(v.boolean(), "To do everything."),
});
export type Rights = ValueOf<typeof rightsJson>;

const granted = optionalField(
  v.union([frozenList(v.string()), v.literal(true)]),
  "The beginnings of keys, which must not be empty, or `true` for all keys.",
);
const newKeyRights = { watch: granted, read: granted, write: granted };

/** The rights in a request for a token. */
export const newRightsJson = namedObject("NewRights", {
  ...rightsJson.entries,
  ...newKeyRights,
  keyspaces: optionalField(
    v.record(v.string(), namedObject("NewKeyRights", newKeyRights)),
    "The rights in other keyspaces than `default`, by their names.",
  ),
});

/** Methods fail with `not_found` if there is no such token. */
export interface TokenPort {
  /** Resolves when every member that can be reached accepts the token. */
  create(asked: NewToken, options?: Abortable): Promise<Result<CreatedToken>>;
  list(): Promise<Result<{ readonly tokens: readonly TokenInfo[] }>>;
  /** The token of the caller. Null if the caller needs none. */
  self(): Promise<Result<{ readonly token: TokenInfo | null }>>;
  /**
   * Resolves when every member that can be reached rejects the token, and has answered the writes made with it. If `signal`
   * aborts before the revocation is in the log, the token stays valid.
   */
  revoke(id: string, options?: Abortable): Promise<Result<RevokedToken>>;
}

export interface NewToken {
  /** 1 to 64 characters: `a-z`, `0-9`, `.`, `_` and `-`. */
  readonly name: string;
  readonly rights: Rights;
  /** The token expires after this time. Default: ten years, which is the maximum. */
  readonly ttlMs?: number;
  /** Set if the caller has made the text of the token itself. Then a repeated call makes no second token. */
  readonly made?: { readonly id: string; readonly sha256: string };
}

export const tokenJson = namedObject("Token", {
  id: documented(v.string(), "The public part of the token: 12 hex digits."),
  name: v.string(),
  rights: rightsJson,
  deletedKeyspaces: optionalField(
    frozenList(v.string()),
    "The keyspaces of `rights` that were deleted. The token has no rights in a new keyspace of such a name.",
  ),
  madeMs: natural,
  expiresMs: natural,
  usedMs: optionalField(natural, "When this node last accepted the token."),
});
export type TokenJson = ValueOf<typeof tokenJson>;

/** `usedMs` is null if the asked node has not accepted the token since its start. */
export type TokenInfo = Omit<TokenJson, "usedMs"> & { readonly usedMs: number | null };

export interface CreatedToken {
  /** The ids of the other tokens with this name, if there are any. */
  readonly sameName?: readonly string[];
  readonly token: TokenInfo;
  /** The token itself, which is shown only here. Null if the caller has made it. */
  readonly text: string | null;
  /** Members that have not confirmed that they know the change. */
  readonly waitingFor: readonly NodeId[];
}

export type RevokedToken = Pick<CreatedToken, "token" | "waitingFor">;
