/** Makes and revokes access tokens: entries in the log, like every write (`server/api/access/token-table.ts`). */

import { Buffer } from "node:buffer";
import { hashOf, idIn, isTokenId, newTokenText } from "../../api/access/token-text.ts";
import {
  closedSentinel,
  tokenBytes,
  tokenNameForm,
  tokenQueue,
  tokensMax,
  type KnownToken,
  type TokenTable,
} from "../../api/access/token-table.ts";
import { unknownKeyspace } from "../../api/operations/keyspace-request.ts";
import { ttlMsMax } from "../../state/commands/command.ts";
import { transactionOf } from "../../state/commands/transaction.ts";
import type { Clock, Random } from "../../ports.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import {
  badRequest,
  invalidValue,
  notApplied,
  conflict,
  type Failure,
  type Result,
} from "../../store/failure.ts";
import type { Abortable } from "../../store/options.ts";
import type { Store } from "../../store/store.ts";
import type {
  CreatedToken,
  NewToken,
  RevokedToken,
  TokenInfo,
  TokenPort,
} from "../../store/tokens.ts";

export interface StoreTokensOptions {
  readonly table: TokenTable;
  readonly clock: Pick<Clock, "wallMs">;
  readonly random: Pick<Random, "bytes">;
  /** Reads the newest state, so that the table has every token that exists now. Or why that failed. */
  readonly refresh: () => Promise<Failure | null>;
  /** Resolves when the members are past an entry, and names those that are not. */
  readonly barrier: (revision: Index) => Promise<readonly NodeId[]>;
  /** Default: there are no keyspaces. */
  readonly hasKeyspace?: ((name: string) => boolean) | undefined;
  /** See `CatalogTable.lastFormerToken`. Default: no keyspace was created again. */
  readonly lastFormerToken?: ((keyspace: string) => number) | undefined;
}

const sha256Form = /^[0-9a-f]{64}$/;

const noSuchToken = (id: string): Failure => ({
  ok: false,
  code: "not_found",
  detail: `there is no token ${JSON.stringify(id)}: it was revoked, has expired, or never existed`,
  outcome: "not_applied",
});

const idTaken: Failure = {
  ok: false,
  code: "conflict",
  detail: "there is another token with this id; make a new one",
  field: "id",
  outcome: "not_applied",
};

const tooMany = conflict(`there are ${tokensMax} tokens, which is the maximum; revoke some first`);

export class StoreTokens implements TokenPort {
  readonly #store: Pick<Store, "transact">;
  readonly #options: StoreTokensOptions;

  constructor(store: Pick<Store, "transact">, options: StoreTokensOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** If `signal` aborts before the token is in the log, there is none. */
  async create(asked: NewToken, options: Abortable = {}): Promise<Result<CreatedToken>> {
    const { name, rights, ttlMs = ttlMsMax, made } = asked;
    const { table, clock, random, refresh, barrier, hasKeyspace } = this.#options;
    const problem = problemOf(asked);
    if (problem !== null) return notApplied(problem);
    const failure = (await refresh()) ?? (table.count >= tokensMax ? tooMany : null);
    if (failure !== null) return notApplied(failure);
    // If the keyspace exists, the feature `keyspaces` is in force, so every member can read these rights.
    const unknown = Object.keys(rights.keyspaces ?? {}).find((each) => !hasKeyspace?.(each));
    if (unknown !== undefined) return notApplied(unknownKeyspace(unknown));
    const text = made === undefined ? newTokenText((count) => random.bytes(count)) : null;
    const id = made?.id ?? idIn(text ?? "") ?? "";
    const hash = made === undefined ? hashOf(text ?? "") : Buffer.from(made.sha256, "hex");
    const madeMs = clock.wallMs();
    const stored = { name, hash, rights, madeMs, expiresMs: madeMs + ttlMs };
    const value = tokenBytes(stored);
    const join = {
      op: "join",
      key: tokenQueue(id),
      value,
      lease: null,
      ttlMs,
      waits: false,
    } as const;
    const answer = await this.#store.transact(transactionOf([], join), options);
    if (!answer.ok) return answer;
    const [joined] = answer.results;
    const isNew = joined?.op === "join" && joined.token !== null;
    // An equal request may have arrived before, and its answer was lost.
    const token = isNew ? null : table.find(id);
    if (!isNew && token?.stored.hash.equals(hash) !== true) return idTaken;
    const waitingFor = await barrier(answer.revision);
    const { expiresMs } = stored;
    const info = token?.info ?? { id, name, rights, madeMs, expiresMs, usedMs: null };
    const sameName = [...table.all]
      .filter((each) => each.stored.name === name && each.id !== id)
      .map((each) => each.id);
    return { ok: true, token: info, text, waitingFor, ...(sameName.length > 0 && { sameName }) };
  }

  /** Makes the cluster ask for tokens before there is one. Repeated calls do nothing. */
  async close(): Promise<Failure | null> {
    const value = new Uint8Array();
    const join = { op: "join", key: tokenQueue(closedSentinel), value, lease: null } as const;
    const sentinel = { ...join, ttlMs: ttlMsMax, waits: false };
    const answer = await this.#store.transact(transactionOf([], sentinel));
    return answer.ok ? null : answer;
  }

  async list(): Promise<Result<{ readonly tokens: readonly TokenInfo[] }>> {
    const failure = await this.#options.refresh();
    if (failure !== null) return failure;
    const tokens = [...this.#options.table.all].map((token) => this.infoOf(token));
    tokens.sort((a, b) => (a.name === b.name ? a.madeMs - b.madeMs : a.name < b.name ? -1 : 1));
    return { ok: true, tokens };
  }

  /** Also names the keyspaces in which the rights of the token have ended. */
  infoOf(token: KnownToken): TokenInfo {
    const { hasKeyspace, lastFormerToken } = this.#options;
    const deletedKeyspaces = Object.keys(token.stored.rights.keyspaces ?? {}).filter(
      (name) => hasKeyspace?.(name) === false || token.isOfFormer(name, lastFormerToken),
    );
    return { ...token.info, ...(deletedKeyspaces.length > 0 && { deletedKeyspaces }) };
  }

  async self(): Promise<Result<{ readonly token: null }>> {
    return { ok: true, token: null };
  }

  async revoke(id: string, options: Abortable = {}): Promise<Result<RevokedToken>> {
    const { table, refresh, barrier } = this.#options;
    const failure = table.find(id) === null ? await refresh() : null;
    if (failure !== null) return notApplied(failure);
    const token = table.find(id);
    if (token === null) return noSuchToken(id);
    const leave = { op: "leave", key: tokenQueue(id), token: token.place } as const;
    const answer = await this.#store.transact(transactionOf([], leave), options);
    if (!answer.ok) return answer;
    return { ok: true, token: token.info, waitingFor: await barrier(answer.revision) };
  }
}

function problemOf({ name, made }: NewToken): Failure | null {
  if (!tokenNameForm.test(name)) {
    return invalidValue("name", name, "1 to 64 of the characters a-z, 0-9, `.`, `_` and `-`");
  }
  if (made === undefined) return null;
  if (!isTokenId(made.id)) return invalidValue("id", made.id, "the 12 hex digits in the token");
  if (sha256Form.test(made.sha256)) return null;
  return badRequest("`sha256` is not the SHA-256 of a token in 64 hex digits", "sha256");
}
