/**
 * Tokens and catalog, the *control rows*, are data of `default`. A node whose disk has no room gets no entries of `default`
 * (`server/replica/loop/space/group-space.ts`), but needs these rows to serve, move and delete its other replicas. So it keeps a copy of
 * them in memory. Once a second, and before it rejects a token or a name as unknown:
 *
 *   1. The node asks another member through the relay.
 *   2. That member does a linearizable read, and checks that the directory of the node is still a member.
 *   3. It responds with its applied index, and with the rows unless the node has equal ones.
 *   4. The tables of the node take the rows, and skip its own entries up to that index (`RowFollower`).
 *
 * So the tables always have a committed state, and never go back. A copy counts from the time of its question, as the state of a
 * replica does (`freshness.ts`), and the same rules decide about tokens and deletions.
 */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { isBytes } from "../../../client/wire/realms.ts";
import { tokenKeyStart, type TokenTable } from "../../api/access/token-table.ts";
import { decodeJson } from "../../base/json.ts";
import { neverAborted } from "../../base/never-aborted.ts";
import type { Clock, Timer } from "../../ports.ts";
import { encodeJson, shaped } from "../../protocol/peer-json.ts";
import type { NodeId } from "../../raft/entry.ts";
import { elapsedSince, readClocks, type ClockReading } from "../../replica/loop/clock-reading.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import type { Relay, RelayedAnswer, RelayedRequest } from "../../replica/relay/relay.ts";
import { leftBehind } from "../../replica/requests/failures.ts";
import { whenCurrent } from "../../replica/requests/replica-calls.ts";
import { catalogPrefix } from "../../state/catalog/catalog-command.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import { prefixRange } from "../../state/commands/key-range.ts";
import type { Failure } from "../../store/failure.ts";

export interface ControlCopyOptions {
  readonly self: NodeId;
  readonly incarnation: () => string;
  readonly clock: Clock;
  readonly tokens: TokenTable;
  readonly catalog: CatalogTable;
  /** The replica of `default`. Null until the cluster has formed, and on a standby. */
  readonly replica: () => Replica | null;
  readonly relay: () => Pick<Relay, "send" | "isSilent">;
  readonly fatal: (error: unknown) => void;
}

const questionShape = v.object({ incarnation: v.string(), digest: v.string() });

/** Values are in base64. */
const rowsShape = v.array(v.object({ key: v.string(), revision: v.number(), value: v.string() }));
const catalogShape = v.pipe(
  rowsShape,
  v.check((rows) => decoded(rows).every(({ value }) => v.is(v.object({}), decodeJson(value)))),
);
const copyShape = v.object({
  index: v.pipe(v.number(), v.safeInteger()),
  digest: v.string(),
  rows: v.optional(v.object({ tokens: rowsShape, catalog: catalogShape })),
});
type SentRows = v.InferOutput<typeof rowsShape>;
type Copy = v.InferOutput<typeof copyShape>;

const target = "/control-rows";
const head = { group: 0, method: "POST", target, headers: [], address: null, isTrusted: true };
const unavailable: RelayedAnswer = { status: 503, headers: {}, body: null };
const copyEveryMs = 1_000;

export class ControlCopy {
  readonly #options: ControlCopyOptions;
  #last: { readonly index: number; readonly asked: ClockReading } | null = null;
  #running: Promise<unknown> = Promise.resolve();
  /** The refresh that follows the running one. Null once it has begun. */
  #next: Promise<Failure | null> | null = null;
  #timer: Timer | null = null;

  constructor(options: ControlCopyOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, fatal } = this.#options;
    this.#timer ??= clock.every(copyEveryMs, () => {
      if (this.isNeeded) this.refresh().catch(fatal);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  get isNeeded(): boolean {
    return this.#options.replica()?.info.isLeftBehind === true;
  }

  /** The tables have the state after this entry. */
  get index(): number {
    const { replica, tokens } = this.#options;
    return Math.max(replica()?.appliedIndex ?? 0, tokens.copiedIndex);
  }

  /** Time since a copy showed the tables to be the newest. Infinity without a copy, and if a repair has loaded an older state. */
  get ageMs(): number {
    if (this.#last === null || this.index < this.#last.index) return Infinity;
    return elapsedSince(this.#last.asked, this.#options.clock);
  }

  /** Resolves to null when the tables have every change that was acknowledged before this call. */
  refresh(): Promise<Failure | null> {
    this.#next ??= this.#running.then(() => {
      this.#next = null;
      return this.#askOthers();
    });
    this.#running = this.#next;
    return this.#next;
  }

  get #digest(): string {
    const { catalog, tokens } = this.#options;
    return `${tokens.digest} ${catalog.digest}`;
  }

  async #askOthers(): Promise<Failure | null> {
    const { clock, incarnation, relay, self } = this.#options;
    const replica = this.#options.replica();
    if (replica === null) return leftBehind;
    const members = replica.configuration.members.map(({ id }) => id);
    const others = [...new Set([replica.leadership.leaderId ?? self, ...members])]
      .filter((id) => id !== self)
      .sort((a, b) => Number(relay().isSilent(a)) - Number(relay().isSilent(b)));
    for (const to of others) {
      const asked = readClocks(clock);
      const body = encodeJson({ incarnation: incarnation(), digest: this.#digest });
      const sent = await relay().send(to, { ...head, body }, neverAborted);
      const bytes = sent.kind === "answered" && sent.answer.body;
      const copy = isBytes(bytes) ? shaped(copyShape, decodeJson(bytes)) : null;
      if (copy === null || !this.#take(copy)) continue;
      this.#last = { index: copy.index, asked };
      return null;
    }
    return leftBehind;
  }

  /** False if the copy has no rows, and an own entry has changed the tables since the question. */
  #take({ index, digest, rows }: Copy): boolean {
    const { catalog, tokens } = this.#options;
    if (index <= this.index) return true;
    if (rows !== undefined) {
      tokens.replace(decoded(rows.tokens));
      catalog.replace(decoded(rows.catalog));
    } else if (digest !== this.#digest) return false;
    tokens.copiedIndex = index;
    catalog.copiedIndex = index;
    return true;
  }

  /** Answers the question of another node. Null if the request is about something else. */
  executeRelayed(request: RelayedRequest): Promise<RelayedAnswer> | null {
    if (request.target !== target || !request.isTrusted) return null;
    const question = shaped(questionShape, decodeJson(request.body));
    const replica = this.#options.replica();
    return question && replica && this.#answer(replica, question);
  }

  async #answer(
    replica: Replica,
    question: v.InferOutput<typeof questionShape>,
  ): Promise<RelayedAnswer> {
    const { ok } = await whenCurrent(replica);
    const { appliedIndex: index, configuration } = replica;
    // A removed node must stop serving (`last-removal.ts`).
    const isMember = configuration.members.some((one) => one.incarnation === question.incarnation);
    if (!ok || !isMember || index !== this.index) return unavailable;
    const copy: Copy = { index, digest: this.#digest };
    if (copy.digest !== question.digest)
      copy.rows = {
        tokens: rowsAt(replica, tokenKeyStart),
        catalog: rowsAt(replica, catalogPrefix),
      };
    return { status: 200, headers: {}, body: encodeJson(copy) };
  }
}

function rowsAt({ machine }: Replica, prefix: string): SentRows {
  const whole = { reverse: false, keysOnly: false };
  const rows = machine.readRows((reader) => [...reader.scan(prefixRange(prefix), whole)]);
  return rows.map(({ key, revision, value }) => {
    return { key, revision, value: Buffer.from(value).toString("base64") };
  });
}

const decoded = (rows: SentRows) =>
  rows.map((row) => ({ ...row, value: Buffer.from(row.value, "base64") }));
