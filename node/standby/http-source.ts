/** The source of a standby over HTTP: `GET /v1/log` and `GET /v1/log/copy` of its nodes, or of one of their shards. */

import { keyspaceIdHeader } from "../../server/api/operations/keyspace-request.ts";
import { FrameAssembler } from "../../server/replica/peers/frame.ts";
import { decodePeerMessage } from "../../server/replica/peers/peer-codec.ts";
import { index, type Index } from "../../server/raft/entry.ts";
import type { Fed } from "../../server/domains/standby/feed.ts";
import type {
  OpenedStream,
  Source,
  SourceStream,
  WantedCopy,
} from "../../server/domains/standby/source.ts";
import type { OwnState } from "../../server/domains/standby/reporter.ts";
import type { SourceClock } from "../../server/domains/standby/source-clock.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import type { MemberInfo } from "../../server/store/cluster.ts";
import { fullNameOf, standbyDirectoryHeader, type SourceInfo } from "../../server/store/standby.ts";
import type { ClientCertificates } from "../outbound/certificates.ts";
import { HttpTransport } from "../outbound/http-transport.ts";

export interface HttpSourceOptions {
  /** A name for the operators of the source, such as `standby-1`. */
  readonly name: string;
  /** Id of this node's data directory. Null before it is open. */
  readonly directory: () => string | null;
  /** The cluster that this node follows. Null before the first answer. */
  readonly clusterId: () => string | null;
  readonly rateBytes: () => number | null;
  /** Whether the address is from the list of members, and not from an operator. Another program may listen there. */
  readonly isLearned: (address: string) => boolean;
  /** Called with each description of the source, after the comparison of the clocks. `https` says whether the addresses of its members are for HTTPS. */
  readonly responded: (https: boolean) => void;
  /** Called when the source refuses requests without the right token. */
  readonly refused: () => void;
  /** Returns an access token, or null. It is read for each connection, because it may be replaced. */
  readonly token: () => string | null;
  /** Default: the certificates of the process. */
  readonly certificates?: () => ClientCertificates;
  /** Default: the clocks are not compared. */
  readonly sourceClock?: SourceClock;
}

const connectMs = 3_000;
const notSource = "cannot be followed: it is another program, or runs a version of kv before 2.0.0";
const weakToken =
  "does not let this token follow; use one that may read all keys (kv token create NAME --backup, or --read-all)";
/** A description of the source arrives within this time. */
const answerMs = 10_000;

/** A source whose cluster has formed. */
export type FormedSource = Omit<SourceInfo, "clusterId" | "directories" | "members"> & {
  readonly clusterId: string;
  readonly members: readonly MemberInfo[];
};

export interface SourceProblem {
  readonly detail: string;
  /** The entries of the source come from this node. */
  readonly isSelf: boolean;
  /** A node of the source has answered, for example that the token is not valid. */
  readonly isAlive: boolean;
  /** The code of the node's failure, if it has answered with one. */
  readonly code?: string | null;
}

type Answer =
  | { readonly ok: true; readonly response: Response }
  | {
      readonly ok: false;
      readonly detail: string;
      /** The code in the answer. Null if the source has not answered. */
      readonly code: string | null;
    };

/** The program at this address does not belong to the source. */
const isOther = (code: string | null): boolean => code === "not_found" || code === "wrong_host";

/** A shard of the source, and the name of its keyspace. */
export type NamedShard = Pick<Shard, "group" | "keyspace" | "number"> & { readonly name: string };

/** With these codes, a node refuses a shard until an operator acts. */
const lastingCodes: readonly unknown[] = ["not_found", "unauthorized", "forbidden"];

export class HttpSource implements Source {
  readonly #options: HttpSourceOptions;
  /** Null for group 0. */
  #shard: NamedShard | null = null;
  #transport: HttpTransport;
  #through: readonly string[] = [];
  /** Learned addresses that have named the cluster, until one fails. */
  #proven = new Set<string>();

  constructor(options: HttpSourceOptions) {
    this.#options = options;
    this.#transport = new HttpTransport(options.certificates);
  }

  /** The source of one shard, on the same connections. */
  ofShard(shard: NamedShard): HttpSource {
    const source = new HttpSource(this.#options);
    source.#shard = shard;
    source.#transport = this.#transport;
    source.#proven = this.#proven;
    return source;
  }

  entries(
    address: string,
    after: Parameters<Source["entries"]>[1],
    done: (opened: OpenedStream) => void,
  ): void {
    const query = { after: String(after.index), term: String(after.term) };
    void answer(this.#open(address, "/v1/log", query), done);
  }

  copy(address: string, { part, mayLead }: WantedCopy, done: (opened: OpenedStream) => void): void {
    const query = part === null ? {} : { id: String(part.id), offset: String(part.offset) };
    void answer(this.#open(address, "/v1/log/copy", query, mayLead), done);
  }

  newest(address: string, done: (newest: Index | null) => void): void {
    void answer(this.info(address, "?newest"), (info) =>
      done("detail" in info ? null : index(info.revision)),
    );
  }

  /** The data directories through which the entries come, as the last node that was asked has named them. */
  get through(): readonly string[] {
    return this.#through;
  }

  /** Returns the description of the source, or why it cannot be followed. Never rejects. */
  async info(
    address: string,
    query = "",
    waitMs = answerMs,
  ): Promise<FormedSource | SourceProblem> {
    const toldTime = this.#options.sourceClock?.asking();
    const given = await this.#ask(address, `/v1/log${query}`, AbortSignal.timeout(waitMs));
    if (!given.ok) {
      const isAlive = given.code !== null && !isOther(given.code);
      return { detail: given.detail, isSelf: false, isAlive, code: given.code };
    }
    const problem = (text: string, isSelf = false) => ({
      detail: `${address} ${text}`,
      isSelf,
      isAlive: false,
    });
    try {
      const info = (await given.response.json()) as Partial<SourceInfo>;
      const { clusterId, revision, members, directories, isLeader = false } = info;
      const { asksForTokens = true, https = false, origin = null } = info;
      if (!directories || revision === undefined) return problem(notSource);
      if (!members) return { ...problem(weakToken), isAlive: true };
      if (directories.includes(this.#options.directory() ?? ""))
        return problem("gets its entries from this node, which would follow itself", true);
      if (!clusterId) return problem("belongs to no cluster yet");
      if (info.group !== this.#shard?.group)
        return problem("has replaced this shard by a restored one");
      this.#through = directories;
      if (this.#shard === null && typeof info.atMs === "number") toldTime?.(info.atMs);
      // While the source changes to HTTPS, the nodes that answer for its shards disagree.
      if (this.#shard === null) this.#options.responded(https);
      return {
        clusterId,
        revision,
        members,
        isLeader,
        asksForTokens,
        https,
        origin,
        state: info.state,
      };
    } catch (error) {
      return problem(`sent no valid answer (${reasonOf(error)})`);
    }
  }

  /** Resolves to whether the node has accepted the report. Never rejects. */
  async report(address: string, { isPaused, lacks }: OwnState): Promise<boolean> {
    const { name, directory } = this.#options;
    const query = new URLSearchParams({
      name: fullNameOf({ name, directory: directory() ?? undefined }),
      ...(isPaused && { paused: "true" }),
      ...(lacks.length > 0 && { lacks: lacks.join() }),
    });
    const signal = AbortSignal.timeout(answerMs);
    const given = await this.#ask(address, `/v1/log/report?${query}`, signal, "POST");
    // The connection is used again only after the body was read.
    if (given.ok) await given.response.arrayBuffer().catch(() => null);
    return given.ok;
  }

  /** Closes the idle connections. */
  close(): void {
    this.#transport.close();
  }

  async #open(
    address: string,
    path: string,
    query: Readonly<Record<string, string>>,
    mayLead = true,
  ): Promise<OpenedStream> {
    const info = await this.info(address);
    if ("detail" in info) return this.#unopened(info);
    if (info.isLeader && !mayLead) {
      const detail = `${address} leads its cluster, so another node is asked for the copy`;
      return { ok: false, reason: "failed", detail };
    }
    const { name, rateBytes } = this.#options;
    const rate = rateBytes();
    const all = { ...query, name, ...(rate === null ? {} : { rate: String(rate) }) };
    const ended = new AbortController();
    const late = setTimeout(() => ended.abort(), answerMs);
    const given = await this.#ask(address, `${path}?${new URLSearchParams(all)}`, ended.signal);
    clearTimeout(late);
    if (given.ok) return { ok: true, stream: new FrameStream(given.response, ended) };
    return this.#unopened(given);
  }

  #unopened({ code, detail }: Pick<SourceProblem, "code" | "detail">): OpenedStream {
    if (code === "compacted") return { ok: false, reason: "compacted", detail };
    if (code === "conflict") return { ok: false, reason: "failed", detail, isDiverged: true };
    const isLasting = this.#shard !== null && lastingCodes.includes(code);
    return { ok: false, reason: isLasting ? "refused" : "failed", detail };
  }

  async #ask(
    address: string,
    target: string,
    signal: AbortSignal,
    method = "GET",
  ): Promise<Answer> {
    const { clusterId, directory, token } = this.#options;
    const shard = this.#shard;
    const prefix = shard === null ? "" : `/keyspaces/${shard.name}/shards/${shard.number}`;
    try {
      const [cluster, own, text] = [clusterId(), directory(), token()];
      if (text !== null && !(await this.#isProven(address, signal)))
        return { ok: false, code: "wrong_host", detail: `${address} belongs to another cluster` };
      const headers = {
        ...(cluster === null ? {} : { "X-KV-Cluster": cluster }),
        ...(own === null ? {} : { [standbyDirectoryHeader]: own }),
        ...(text === null ? {} : { Authorization: `Bearer ${text}` }),
        ...(shard === null ? {} : { [keyspaceIdHeader]: String(shard.keyspace) }),
      };
      const response = await this.#transport.fetch(address + prefix + target, {
        method,
        headers,
        signal,
        connectMs,
      });
      if (response.ok) return { ok: true, response };
      if (response.status === 404 && shard === null)
        return { ok: false, code: "not_found", detail: `${address} ${notSource}` };
      const { code = null, detail = `status ${response.status}` } = (await response.json()) as {
        readonly code?: string;
        readonly detail?: string;
      };
      if (code === "unauthorized" && (await this.#isProven(address, signal)))
        this.#options.refused();
      return { ok: false, code, detail: `${address}: ${detail}` };
    } catch (error) {
      this.#proven.delete(address);
      const reason = reasonOf(error);
      // A port that speaks TLS closes a connection that begins with plain HTTP.
      const mayUseTls = reason === "ECONNRESET" && address.startsWith("http:");
      const hint = mayUseTls ? "; if it uses HTTPS, begin its address with https://" : "";
      const detail = `${address} does not answer (${reason}${hint})`;
      return { ok: false, code: null, detail };
    }
  }

  /** Whether the address may get the token. A node names its cluster without one (`/v1/status`). */
  async #isProven(address: string, signal: AbortSignal): Promise<boolean> {
    const { clusterId, isLearned } = this.#options;
    if (!isLearned(address) || this.#proven.has(address)) return true;
    const response = await this.#transport.fetch(`${address}/v1/status`, { signal, connectMs });
    const status = (await response.json()) as { readonly clusterId?: unknown } | null;
    if (status?.clusterId !== clusterId()) return false;
    this.#proven.add(address);
    return true;
  }
}

/** Passes on a result that never rejects. */
async function answer<T>(result: Promise<T>, done: (result: T) => void): Promise<void> {
  done(await result);
}

/** The messages in the body of an answer. */
class FrameStream implements SourceStream {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #ended: AbortController;
  readonly #assembler = new FrameAssembler();
  readonly #ready: Fed[] = [];

  constructor({ body }: Response, ended: AbortController) {
    const chunks = body as AsyncIterable<Uint8Array> | null;
    this.#chunks = (chunks ?? noChunks())[Symbol.asyncIterator]();
    this.#ended = ended;
  }

  next(done: (fed: Fed) => void): void {
    void answer(this.#next(), done);
  }

  close(): void {
    this.#ended.abort();
  }

  /** Never rejects. */
  async #next(): Promise<Fed> {
    try {
      while (this.#ready.length === 0) {
        const { done, value } = await this.#chunks.next();
        if (done === true) return end("the source has ended the stream");
        const violation = this.#assembler.push(value, (payload) => this.#add(payload));
        if (violation !== null) this.#ready.push(end(violation));
      }
    } catch (error) {
      return end(`the connection was lost (${reasonOf(error)})`);
    }
    return this.#ready.shift() ?? end("the source has ended the stream");
  }

  #add(payload: Uint8Array): boolean {
    const decoded = decodePeerMessage(payload);
    this.#ready.push(decoded.ok ? decoded.message : end(`it sent ${decoded.detail}`));
    return decoded.ok;
  }
}

async function* noChunks(): AsyncGenerator<Uint8Array> {}

const end = (detail: string): Fed => ({ type: "end", detail });

const reasonOf = (error: unknown): string => {
  const { code, message } = error as { readonly code?: unknown; readonly message?: string };
  return typeof code === "string" ? code : (message ?? String(error));
};
