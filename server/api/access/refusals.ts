/** Why requests are rejected, as clients see it. */

import type { Failure } from "../../store/failure.ts";
import type { Need, RightKind } from "./rights.ts";

const unauthorized = (detail: string): Failure => ({ ok: false, code: "unauthorized", detail });

export const noToken = unauthorized(
  "this cluster asks for a token; send `Authorization: Bearer TOKEN`",
);
export const noFirstToken = unauthorized(
  "this cluster asks for a token, and has no valid token; make one on a node's machine: " +
    "kv token create NAME --admin --secret-file FILE, with the secret of the nodes, or else the file owner-secret in the node's directory",
);

export const tooPowerful = unauthorized(
  "a token in a URL may have only `watch` rights and at most 24 hours left; send this one in `Authorization`",
);

/** One answer for all three reasons, because the difference would help to guess ids. */
export const notValid = unauthorized(
  "this token is not valid: it was revoked, has expired, or never existed",
);

export const tokenLease: Failure = {
  ok: false,
  code: "forbidden",
  detail: "an access token ends with this lease, so it cannot be renewed; make a new token",
};

/** `isInvalid`: no node would accept this token. `field` then tells the client library not to retry. */
export const tooManyWrong = (retryAfterSeconds: number, isInvalid: boolean): Failure => ({
  ok: false,
  code: "overloaded",
  detail: "this address has sent too many wrong tokens; wait, and send a valid one",
  retryAfterSeconds,
  ...(isInvalid && { field: "authorization" }),
});

export const tooManyUnknown: Failure = {
  ok: false,
  code: "overloaded",
  detail: "this node is asked with too many unknown tokens; try again later",
  retryAfterSeconds: 1,
};

/** `keyspace` is undefined for `default`. */
export function forbidden(name: string, need: Need, keyspace?: string): Failure {
  const isOfKeys = keyspace !== undefined && ("action" in need || need.kind === "anyWrite");
  const detail = `token "${name}" may not ${textOf(need)}${isOfKeys ? ` in the keyspace ${keyspace}` : ""}`;
  return { ok: false, code: "forbidden", detail };
}

export function withoutKind(name: string, kind: RightKind, keyspace: string): Failure {
  const where = kind === "admin" ? "" : ` on some prefix in the keyspace ${keyspace}`;
  const detail = `token "${name}" may not do this; it needs \`${kind}\`${where}`;
  return { ok: false, code: "forbidden", detail };
}

export const outsideKeyspace = (name: string, keyspace: string): Failure => ({
  ok: false,
  code: "forbidden",
  detail: `token "${name}" has no rights in the keyspace ${keyspace}; make one with kv token create NAME --keyspace ${keyspace} and --read PREFIX or --write PREFIX, or with --backup for a standby or an archiver`,
});

export const formerKeyspace = (name: string, keyspace: string): Failure => ({
  ok: false,
  code: "forbidden",
  detail: `token "${name}" was made for a deleted keyspace with the name ${keyspace}; make a new one with kv token create NAME --keyspace ${keyspace}`,
});

function textOf(need: Need): string {
  switch (need.kind) {
    case "key":
      return `${need.action} ${JSON.stringify(need.key)}; it needs \`${need.action}\` on a prefix of that key`;
    case "range":
      return `${need.action} all of these keys; it needs \`${need.action}\` on a prefix that they share`;
    case "anyWrite":
      return "use leases; it needs `write` on some prefix";
    case "backup":
      return "do this; it needs `admin` or `backup`";
    default:
      return `do this; it needs \`${need.kind}\``;
  }
}
