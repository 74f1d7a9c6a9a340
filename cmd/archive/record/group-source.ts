/** Asks the nodes for one group: its newest state, its entries and its backup. All methods reject with a `StartError`. */

import { accessToken } from "../../../node/outbound/access-token.ts";
import { withTokenAdvice } from "../../../node/outbound/answers.ts";
import { exitCodes, StartError } from "../../../node/process/exit.ts";
import {
  HttpSource,
  type FormedSource,
  type NamedShard,
  type SourceProblem,
} from "../../../node/standby/http-source.ts";
import { must } from "../../../server/base/assert.ts";
import type { OpenedStream } from "../../../server/features/standby/source.ts";
import { index, term } from "../../../server/raft/entry.ts";
import { defaultKeyspace } from "../../../server/state/catalog/catalog.ts";
import type { SourceState } from "../../../server/store/archive.ts";
import { downloadBackup } from "../../directory/backup.ts";
import type { FeedState } from "../read/format.ts";
import { KeyspaceGone } from "./troubles.ts";

export type GroupState = FormedSource & { readonly state: SourceState };

/** The endpoints belong to another cluster than the archive. */
export class OtherCluster extends StartError {
  override name = "OtherCluster";
}

export const otherClusterAdvice =
  "a restored, recovered or promoted cluster is a new one, so give it another location";
const noState =
  "does not let this process archive; it needs kv 1.0.0, and with tokens one with --admin";
/** A node that has no leader says so within this time. */
const stateMs = 3_000;

export class GroupSource {
  readonly #endpoints: readonly string[];
  readonly #http: HttpSource;
  readonly #shard: NamedShard | null;
  /** The positions of the endpoints that are asked next. */
  readonly #turns = { state: 0, entries: 0 };

  private constructor(endpoints: readonly string[], http: HttpSource, shard: NamedShard | null) {
    this.#endpoints = endpoints;
    this.#http = http;
    this.#shard = shard;
  }

  /** The source of group 0. With a `clusterId`, nodes of other clusters reject its requests. */
  static ofCluster(endpoints: readonly string[], clusterId: string | null): GroupSource {
    const http = new HttpSource({
      name: "archive",
      clusterId: () => clusterId,
      token: accessToken,
      directory: () => null,
      rateBytes: () => null,
      isLearned: () => false,
      toldHttps: () => {},
      refused: () => {},
    });
    return new GroupSource(endpoints, http, null);
  }

  ofShard(shard: NamedShard): GroupSource {
    return new GroupSource(this.#endpoints, this.#http.ofShard(shard), shard);
  }

  get group(): number {
    return this.#shard?.group ?? 0;
  }

  /** A state that has every write that was acknowledged before the call. */
  async state(): Promise<GroupState> {
    const problems: SourceProblem[] = [];
    for (const _ of this.#endpoints) {
      const address = this.#addressAt(this.#turns.state);
      const info = await this.#http.info(address, "?newest&state", stateMs);
      // Only the leader knows the exact time of the log, so the search for it continues with the next call.
      if ("detail" in info || !info.isLeader || info.state === undefined) this.#turns.state++;
      if ("state" in info && info.state !== undefined) return { ...info, state: info.state };
      const isUnable =
        !("detail" in info) || info.code === "bad_request" || (info.isAlive && !info.code);
      problems.push(
        isUnable ? { detail: `${address} ${noState}`, isSelf: false, isAlive: true } : info,
      );
    }
    if (problems.some(({ code }) => code === "no_keyspace")) throw new KeyspaceGone("deleted");
    const alive = problems.find(({ isAlive }) => isAlive);
    if (alive !== undefined) throw new StartError(withTokenAdvice(alive.detail));
    if (this.#shard === null && problems.some(({ code }) => code === "wrong_host"))
      throw new OtherCluster(`the endpoints now belong to another cluster; ${otherClusterAdvice}`);
    throw new StartError(
      problems
        .map(({ detail }) => detail)
        .sort()
        .join("; "),
      exitCodes.unreachable,
    );
  }

  /** Asks each node once. The result is `compacted` only if no node offers the entries. Never rejects. */
  async entriesAfter(position: Pick<FeedState, "through" | "term">): Promise<OpenedStream> {
    const after = { index: index(position.through), term: term(position.term) };
    let result: OpenedStream | null = null;
    for (const _ of this.#endpoints) {
      const address = this.#addressAt(this.#turns.entries++);
      const opened = await new Promise<OpenedStream>((done) =>
        this.#http.entries(address, after, done),
      );
      if (opened.ok) return opened;
      if (opened.reason === "compacted") result = opened;
      if (opened.isDiverged === true)
        result = {
          ok: false,
          reason: "compacted",
          detail: "the cluster has other entries than the archive",
        };
      result ??= opened;
    }
    return must(result, "there is an endpoint");
  }

  /** The leader is asked last, because it has the most work. */
  backUp(path: string): Promise<void> {
    const endpoints = this.#endpoints.map((_, at) => this.#addressAt(this.#turns.state + 1 + at));
    const asked = { endpoints, keyspaces: [defaultKeyspace], shard: this.#shard };
    return downloadBackup(asked, path).catch((error: unknown) => this.fail(error));
  }

  /** Rejects with `reason`, or with `KeyspaceGone` if that is the cause. */
  async fail(reason: unknown): Promise<never> {
    const cause = this.#shard && (await this.state().catch((found: unknown) => found));
    throw cause instanceof KeyspaceGone ? cause : reason;
  }

  #addressAt(turn: number): string {
    return must(this.#endpoints[turn % this.#endpoints.length], "there is an endpoint");
  }
}
