/**
 * The tokens of the cluster as this node knows them. A token is a place in a queue of its own (`hidden-rows.ts`), so it
 * is in the log, in snapshots and in backups, and it expires with its lease at the same entry on every node:
 *
 *     row      \0queue/token/ID\0PLACE    {"v": 1, "name": …, "sha256": …, "rights": …, "madeMs": …, "expiresMs": …}
 *
 * The state machine reports each change of these rows while it applies an entry. So when a node has applied the entry
 * that revokes a token, it does not accept the token any more.
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { Requester } from "../http/answer.ts";
import { prefixRange } from "../../state/commands/key-range.ts";
import { decodeCommand } from "../../state/commands/command-codec.ts";
import { commandHeaderBytes } from "../../state/commands/command-header.ts";
import type { Row } from "../../state/commands/row.ts";
import { Fields, parseJson, reading } from "../../store/format/json-fields.ts";
import type { Index, LogEntry } from "../../raft/entry.ts";
import type { LogReader } from "../../raft/log-view.ts";
import { queuePrefix, tokenOfPlace, type Queue } from "../../state/rows/hidden-rows.ts";
import type { RowChanged } from "../../state/port/changes.ts";
import type { AppliedState, StateMachine } from "../../state/port/port.ts";
import type { Rights, TokenInfo } from "../../store/tokens.ts";
import { rightsFor, rightsIn } from "./rights.ts";

/** Maximum number of tokens in a cluster. */
export const tokensMax = 10_000;

/** Names are short and plain, because they are in logs and in error messages. */
export const tokenNameForm = /^[a-z0-9._-]{1,64}$/;

export const tokenQueue = (id: string): Queue => `token/${id}`;

/**
 * The row with this id is no token. It keeps a cluster closed: before the first token, and when the last one
 * has expired. So nodes that join later do not take it for a cluster without tokens, which is open.
 */
export const closedSentinel = "closed";

export const tokenKeyStart = queuePrefix(tokenQueue("")).slice(0, -1);

/** A token as it is stored. */
export interface StoredToken {
  readonly name: string;
  /** SHA-256 of the text of the token. */
  readonly hash: Buffer;
  readonly rights: Rights;
  /** By the clock of the node that made it. */
  readonly madeMs: number;
  readonly expiresMs: number;
}

export function tokenBytes({ name, hash, rights, madeMs, expiresMs }: StoredToken): Uint8Array {
  const sha256 = hash.toString("hex");
  return Buffer.from(JSON.stringify({ v: 1, name, sha256, rights, madeMs, expiresMs }));
}

/** Null if `value` was written by a later version, or is damaged. */
export function storedTokenIn(value: Uint8Array): StoredToken | null {
  const json = parseJson(value);
  if (!json.ok) return null;
  const read = reading((): StoredToken | null => {
    const fields = new Fields(json.value, "");
    const sha256 = fields.text("sha256");
    const name = fields.text("name");
    const count = (field: string): number => fields.count(field, { max: Number.MAX_SAFE_INTEGER });
    if (count("v") !== 1 || !/^[0-9a-f]{64}$/.test(sha256) || !tokenNameForm.test(name))
      return null;
    const rights = rightsIn(fields.object("rights"), "stored");
    const hash = Buffer.from(sha256, "hex");
    return { name, hash, rights, madeMs: count("madeMs"), expiresMs: count("expiresMs") };
  });
  return read.ok ? read.value : null;
}

/** A token that exists. The object is replaced only if the row is, so it can be compared and remembered. */
export class KnownToken {
  readonly id: string;
  /** Identifies the row in its queue. */
  readonly place: number;
  readonly stored: StoredToken;
  /** Whether the token was revoked or has expired. Reading `ended.aborted` would cost more. */
  isOver = false;
  /** The number of open watches on this node. */
  watchCount = 0;
  /** When this node last rejected the token after its expiry, by the wall clock. */
  rejectedMs: number | null = null;
  /** The wall clock at the first use on this node, and what it was ahead of the monotonic clock then. */
  #firstUse: { readonly wallMs: number; readonly aheadMs: number } | null = null;
  #lastRights: { readonly keyspace: string; readonly rights: Rights } | null = null;
  #user: Requester | undefined;
  readonly #end = new AbortController();
  readonly #table: Pick<TokenTable, "all"> | undefined;

  constructor(id: string, place: number, stored: StoredToken, table?: Pick<TokenTable, "all">) {
    this.id = id;
    this.place = place;
    this.stored = stored;
    this.#table = table;
  }

  /** The other valid tokens with the name of this token. */
  get namesakes(): KnownToken[] {
    const all = [...(this.#table?.all ?? [])];
    return all.filter((each) => each !== this && each.stored.name === this.stored.name);
  }

  /** Aborts when the token is revoked or expires. */
  get ended(): AbortSignal {
    return this.#end.signal;
  }

  /** Whether the token has rights under the name of this keyspace, which is not `default`. */
  names(keyspace: string): boolean {
    const { keyspaces } = this.stored.rights;
    return keyspaces !== undefined && Object.hasOwn(keyspaces, keyspace);
  }

  /** Whether the token was made for an earlier keyspace of this name. Then it has no access to the present one. */
  isOfFormer(keyspace: string, lastFormerToken?: (keyspace: string) => number): boolean {
    if (!this.names(keyspace) || this.stored.rights.admin === true) return false;
    return this.place <= (lastFormerToken?.(keyspace) ?? 0);
  }

  rightsIn(keyspace: string): Rights {
    if (this.#lastRights?.keyspace !== keyspace)
      this.#lastRights = { keyspace, rights: rightsFor(this.stored.rights, keyspace) };
    return this.#lastRights.rights;
  }

  end(): void {
    this.isOver = true;
    this.#end.abort();
  }

  /** Called at the first use, before `used`. */
  firstUsed({ wallMs, monotonicMs }: { wallMs: number; monotonicMs: number }): void {
    this.#firstUse ??= { wallMs, aheadMs: wallMs - monotonicMs };
  }

  /** Called for each request with this token, so it only keeps what is there already. */
  used(requester: Requester | undefined): void {
    this.#user = requester;
  }

  /** When this node last accepted the token. Null if it has not, since its start. */
  get usedMs(): number | null {
    if (this.#firstUse === null) return null;
    const { wallMs, aheadMs } = this.#firstUse;
    const receivedMs = this.#user?.receivedMs;
    return receivedMs === undefined ? wallMs : Math.round(aheadMs + receivedMs);
  }

  /** The address of the last request. */
  get address(): string {
    return this.#user?.address ?? "unknown";
  }

  get info(): TokenInfo {
    const { name, rights, madeMs, expiresMs } = this.stored;
    return { id: this.id, name, rights, madeMs, expiresMs, usedMs: this.usedMs };
  }
}

/** A token for at most a day is meant to expire. */
export const isLongLived = ({
  madeMs,
  expiresMs,
}: Pick<StoredToken, "madeMs" | "expiresMs">): boolean => expiresMs - madeMs > 86_400_000;

const formerMax = 64;

/** Bytes of the log that are read at once. */
const readBytes = 1 << 20;

function hasToken({ kind, data }: LogEntry): boolean {
  // Most entries are told apart without decoding them.
  if (kind !== "command" || !Buffer.from(data).includes(tokenQueue(""))) return false;
  const command = decodeCommand(data, commandHeaderBytes);
  if (command.op !== "transaction") return false;
  return command.then.some((each) => each.op === "join" && each.key.startsWith(tokenQueue("")));
}

interface StateWithTokens extends Pick<StateMachine, "lookup"> {
  readonly applied: Pick<AppliedState, "appliedIndex">;
}

export class TokenTable {
  /** See `RowFollower`. */
  copiedIndex = 0;
  readonly #byId = new Map<string, KnownToken>();
  /** The places of rows that this version cannot read, by id. Their tokens are not accepted, but they exist. */
  readonly #unreadable = new Map<string, number>();
  /** The last entry with a token that was in the log and not in the state when the node started. 0: there was none. */
  #awaitedIndex = 0;
  #closing = new AbortController();
  readonly #former = new Map<string, KnownToken>();

  /** The last long-lived tokens that have ended since this node started, by id. */
  get former(): ReadonlyMap<string, KnownToken> {
    return this.#former;
  }

  /** Without any token, a cluster may be open to everyone. */
  get count(): number {
    return this.#byId.size + this.#unreadable.size;
  }

  /** Aborts when the table gets its first token. When the last one has gone, there is a new signal. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Whether the cluster stays closed without any token. */
  get hasClosedSentinel(): boolean {
    return this.#unreadable.has(closedSentinel);
  }

  /** Whether a token exists that this version can read. */
  get hasKnown(): boolean {
    return this.#byId.size > 0;
  }

  get all(): Iterable<KnownToken> {
    return this.#byId.values();
  }

  /** The id and the place of each row, also of those that are no tokens. */
  get places(): Iterable<readonly [id: string, place: number]> {
    return [...this.all].map(({ id, place }) => [id, place] as const).concat([...this.#unreadable]);
  }

  /** Equal on nodes with equal tokens. */
  get digest(): string {
    const places = [...this.places].map(([, place]) => place).sort((a, b) => a - b);
    return createHash("sha256").update(places.join()).digest("hex").slice(0, 16);
  }

  /** Whether a token ends with this lease. */
  hasLease(lease: number): boolean {
    // Such a lease is granted with the place of the token, and has the same number.
    return [...this.places].some(([, place]) => place === lease);
  }

  find(id: string): KnownToken | null {
    return this.#byId.get(id) ?? null;
  }

  /**
   * Replaces the table by the tokens in the state. Call it before the first `changed`, and for a new state. A state
   * without entries says nothing about tokens: it took the place of a damaged one, and the entries follow.
   */
  load(machine: StateWithTokens): void {
    if (machine.applied.appliedIndex === 0) return;
    const all = { reverse: false, keysOnly: false, groups: null, bytesMax: Infinity } as const;
    const range = prefixRange(tokenKeyStart);
    const found = machine.lookup({ type: "list", range, after: null, limit: Infinity, ...all });
    this.replace(found.type === "list" ? found.rows : []);
  }

  /** Ends the tokens that `rows` lacks. */
  replace(rows: readonly Pick<Row, "key" | "value">[]): void {
    const before = new Map(this.#byId);
    this.#byId.clear();
    this.#unreadable.clear();
    for (const row of rows) this.#put(row, before);
    for (const [id, token] of before) if (this.#byId.get(id) !== token) this.#end(token);
    this.#counted();
  }

  /**
   * Looks for the first token in the entries that the state lacks. After a crash, they are applied only when a leader says
   * that they are committed. Call it after `load`.
   */
  awaitFrom(log: LogReader, appliedIndex: Index): void {
    let next = Math.max(log.firstIndex, appliedIndex + 1);
    while (this.count === 0 && next <= log.lastIndex) {
      for (const entry of log.entries(next as Index, log.lastIndex, readBytes)) {
        if (hasToken(entry)) this.#awaitedIndex = entry.index;
        next = entry.index + 1;
      }
    }
  }

  /** Whether a state with the entries up to `appliedIndex` may lack the first token, though the log has it. */
  isAwaited(appliedIndex: Index): boolean {
    return appliedIndex < this.#awaitedIndex;
  }

  /** Called for each changed row, so it must be fast for all other rows. */
  changed({ key, row }: Pick<RowChanged, "key" | "row">): void {
    if (key.charCodeAt(0) !== 0 || !key.startsWith(tokenKeyStart)) return;
    const id = idOfKey(key);
    const before = this.#byId.get(id);
    this.#byId.delete(id);
    this.#unreadable.delete(id);
    if (row !== null) this.#put(row, new Map());
    if (before !== undefined) this.#end(before);
    this.#counted();
  }

  #end(token: KnownToken): void {
    token.end();
    if (isLongLived(token.stored)) this.#former.set(token.id, token);
    const [oldest = ""] = this.#former.keys();
    if (this.#former.size > formerMax) this.#former.delete(oldest);
  }

  #counted(): void {
    if (this.count > 0) this.#closing.abort();
    else if (this.#closing.signal.aborted) this.#closing = new AbortController();
  }

  /** Keeps the object of a token whose row is still there. */
  #put({ key, value }: Pick<Row, "key" | "value">, before: ReadonlyMap<string, KnownToken>): void {
    const id = idOfKey(key);
    const place = tokenOfPlace(key);
    const known = before.get(id);
    const stored = storedTokenIn(value);
    if (known?.place === place) this.#byId.set(id, known);
    else if (stored === null) this.#unreadable.set(id, place);
    else this.#byId.set(id, new KnownToken(id, place, stored, this));
  }
}

/** The id of the token with this key. Null for all other keys. */
export const tokenOfKey = (key: string): string | null =>
  key.startsWith(tokenKeyStart) ? idOfKey(key) : null;

const idOfKey = (key: string): string => key.slice(tokenKeyStart.length, key.indexOf("\0", 1));
