/** Access tokens through the client, as the contract of the store has them. The text of a new token is made here. */

import { randomBytes } from "node:crypto";
import type { Client } from "../../client/client.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { jsonHeaders } from "../../client/requests/request-parts.ts";
import { hashOf, idIn, newTokenText } from "../../server/api/access/token-text.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { NewToken, TokenInfo, TokenPort } from "../../server/store/tokens.ts";
import { answered } from "../../node/outbound/answers.ts";

/** A token as the node describes it. */
type TokenJson = Omit<TokenInfo, "usedMs"> & Partial<Pick<TokenInfo, "usedMs">>;

export class RemoteTokens implements TokenPort {
  readonly #kv: Pick<Client, "request">;

  constructor(kv: Pick<Client, "request">) {
    this.#kv = kv;
  }

  create({ name, rights, ttlMs }: NewToken) {
    return answered(async () => {
      const text = newTokenText(randomBytes);
      const made = { id: idIn(text), sha256: hashOf(text).toString("hex") };
      const ttl = ttlMs === undefined ? {} : { ttl: `${ttlMs}ms` };
      const body = JSON.stringify({ name, rights, ...ttl, ...made });
      const call = { method: "POST", path: "/v1/tokens", headers: jsonHeaders, body } as const;
      const json = jsonOf(await this.#kv.request(call, { idempotencyKey: false }));
      return { token: tokenIn(json), text, waitingFor: nodesIn(json) };
    });
  }

  list() {
    return answered(async () => {
      const { tokens } = jsonOf(await this.#kv.request({ method: "GET", path: "/v1/tokens" }));
      if (!Array.isArray(tokens)) throw notOfNode();
      return { tokens: tokens.map(tokenIn) };
    });
  }

  self() {
    return answered(async () => {
      const json = jsonOf(await this.#kv.request({ method: "GET", path: "/v1/tokens/self" }));
      return { token: json["token"] === null ? null : tokenIn(json["token"]) };
    });
  }

  revoke(id: string) {
    return answered(async () => {
      const call = { method: "DELETE", path: `/v1/tokens/${encodeURIComponent(id)}` } as const;
      const json = jsonOf(await this.#kv.request(call, { idempotencyKey: false }));
      return { token: tokenIn(json["revoked"]), waitingFor: nodesIn(json) };
    });
  }
}

function tokenIn(json: unknown): TokenInfo {
  const { id, name, rights, madeMs, expiresMs, usedMs = null } = (json ?? {}) as Partial<TokenJson>;
  if (typeof id !== "string" || typeof name !== "string" || typeof rights !== "object") {
    throw notOfNode("unknown");
  }
  if (typeof madeMs !== "number" || typeof expiresMs !== "number") throw notOfNode("unknown");
  return { id, name, rights, madeMs, expiresMs, usedMs };
}

const nodesIn = ({ waitingFor }: Readonly<Record<string, unknown>>): readonly NodeId[] =>
  Array.isArray(waitingFor) ? (waitingFor as NodeId[]) : [];
