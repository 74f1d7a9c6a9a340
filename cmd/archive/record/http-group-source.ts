/** Asks the nodes for one group over HTTP: its newest state, its entries and its backup. */

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { dirname } from "node:path";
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
import type { OpenedStream } from "../../../server/domains/standby/source.ts";
import { index, term } from "../../../server/raft/entry.ts";
import { defaultKeyspace } from "../../../server/state/catalog/catalog.ts";
import { BackupReader } from "../../../storage/snapshots/backup-file.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { downloadBackup } from "../../directory/backup.ts";
import type { FeedState } from "../read/format.ts";
import { otherHistory } from "./group-feed.ts";
import { OtherCluster, otherClusterAdvice, type GroupSource, type GroupState } from "./ports.ts";
import { KeyspaceGone } from "./troubles.ts";

const noState = "does not let this process archive; use a token with --backup";
/** A node that has no leader says so within this time. */
const stateMs = 3_000;

interface NamedCluster {
  readonly endpoints: readonly string[];
  readonly id: string | null;
  readonly displacesHistory: boolean;
}

/** Why a node has not told the state of its group. */
function problemOf(address: string, info: FormedSource | SourceProblem): SourceProblem {
  const unable = { detail: `${address} ${noState}`, isSelf: false, isAlive: true };
  if ("detail" in info)
    return info.code === "bad_request" || (info.isAlive && !info.code) ? unable : info;
  // A node names no members while its replica does not run.
  if (info.members.length > 0) return unable;
  return { detail: `${address} is starting or stopping`, isSelf: false, isAlive: false };
}

export class HttpGroupSource implements GroupSource {
  readonly #cluster: NamedCluster;
  readonly #http: HttpSource;
  readonly #shard: NamedShard | null;
  /** The positions of the endpoints that are asked next. */
  readonly #rotations = { state: 0, entries: 0 };

  private constructor(cluster: NamedCluster, http: HttpSource, shard: NamedShard | null) {
    this.#cluster = cluster;
    this.#http = http;
    this.#shard = shard;
  }

  /** The source of group 0. With a `clusterId`, nodes of other clusters reject its requests. */
  static ofCluster(
    endpoints: readonly string[],
    clusterId: string | null,
    { displacesHistory = false } = {},
  ): HttpGroupSource {
    const http = new HttpSource({
      name: "archive",
      clusterId: () => clusterId,
      token: accessToken,
      directory: () => null,
      rateBytes: () => null,
      isLearned: () => false,
      responded: () => {},
      refused: () => {},
    });
    return new HttpGroupSource({ endpoints, id: clusterId, displacesHistory }, http, null);
  }

  ofShard(shard: NamedShard): GroupSource {
    return new HttpGroupSource(this.#cluster, this.#http.ofShard(shard), shard);
  }

  get group(): number {
    return this.#shard?.group ?? 0;
  }

  async state(): Promise<GroupState & { readonly clusterId: string }> {
    const problems: SourceProblem[] = [];
    for (const _ of this.#endpoints) {
      const address = this.#addressAt(this.#rotations.state);
      const info = await this.#http.info(address, "?newest&state", stateMs);
      // Only the leader knows the exact time of the log, so the search for it continues with the next call.
      if ("detail" in info || !info.isLeader || info.state === undefined) this.#rotations.state++;
      if ("state" in info && info.state !== undefined) return { ...info, state: info.state };
      problems.push(problemOf(address, info));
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

  async wallTimesMs(): Promise<number[]> {
    const infos = await Promise.all(
      this.#endpoints.map((address) => this.#http.info(address, "?state", stateMs)),
    );
    return infos.flatMap((info) => ("detail" in info ? [] : (info.state?.wallMs ?? [])));
  }

  /** Asks each node once. */
  async entriesAfter(position: Pick<FeedState, "through" | "term">): Promise<OpenedStream> {
    const after = { index: index(position.through), term: term(position.term) };
    let result: OpenedStream | null = null;
    for (const _ of this.#endpoints) {
      const address = this.#addressAt(this.#rotations.entries++);
      const opened = await new Promise<OpenedStream>((done) =>
        this.#http.entries(address, after, done),
      );
      if (opened.ok) return opened;
      if (opened.reason === "compacted") result = opened;
      if (opened.isDiverged === true)
        result = { ...opened, reason: "compacted", detail: otherHistory };
      result ??= opened;
    }
    return must(result, "there is an endpoint");
  }

  backUp(path: string): ReturnType<GroupSource["backUp"]> {
    return this.#download(path).catch((error: Error) => {
      if (error instanceof StartError) throw error;
      throw new StartError(`${error.message}; check the space and the rights in ${dirname(path)}`);
    });
  }

  /** The leader is asked last, because it has the most work. */
  async #download(path: string): ReturnType<GroupSource["backUp"]> {
    const endpoints = this.#endpoints.map((_, at) =>
      this.#addressAt(this.#rotations.state + 1 + at),
    );
    const { displacesHistory } = this.#cluster;
    const asked = { endpoints, displacesHistory, keyspaces: [defaultKeyspace], shard: this.#shard };
    await downloadBackup(asked, path).catch((error: unknown) => this.fail(error));
    const backup = BackupReader.open(await loadSqlite(), path);
    backup.close();
    if (backup.head.clusterId !== this.#cluster.id)
      throw new StartError("an endpoint belongs to another cluster; correct --endpoints");
    const hash = createHash("sha256");
    let bytes = 0;
    for await (const chunk of createReadStream(path) as AsyncIterable<Uint8Array>) {
      hash.update(chunk);
      bytes += chunk.length;
    }
    return { bytes, sha256: hash.digest("hex"), revision: backup.head.applied.appliedIndex };
  }

  async fail(reason: unknown): Promise<never> {
    const cause = this.#shard && (await this.state().catch((found: unknown) => found));
    throw cause instanceof KeyspaceGone ? cause : reason;
  }

  get #endpoints(): readonly string[] {
    return this.#cluster.endpoints;
  }

  #addressAt(rotation: number): string {
    return must(this.#endpoints[rotation % this.#endpoints.length], "there is an endpoint");
  }
}
