/** Nodes of several clusters in this process, at addresses that a test moves between them. */

import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { problem, written } from "./fake-server.ts";

export interface FakeNode {
  readonly clusterId: string;
  readonly nodeId: number;
  /** The HTTP addresses of the members, by node id from 1 on, as they tell them. */
  readonly members: readonly string[];
  readonly leaderId?: number;
  /** It has a certificate, and says so on its plain port too. Other nodes do not understand HTTPS. */
  readonly https?: boolean;
}

interface Request {
  /** Address and path. */
  readonly to: string;
  readonly scheme: string;
  readonly isStatus: boolean;
  /** The cluster of the node that has answered, null where none has. */
  readonly cluster: string | null;
  readonly headers: Headers;
}

export class FakeNetwork {
  /** What listens at an address. `silent` never answers; where nothing is, the connection is refused. */
  readonly at = new Map<string, FakeNode | "silent">();
  readonly requests: Request[] = [];
  readonly warnings: string[] = [];

  connect(endpoints: readonly string[], options: ConnectOptions = {}): Client {
    return connect(endpoints, {
      timeout: 3_000,
      warn: (message) => void this.warnings.push(message),
      ...options,
      fetch: (url, init) => this.#answer(new URL(url), init),
    });
  }

  /** Addresses that have done what the client was asked for. */
  get served(): string[] {
    return this.requests
      .filter(({ isStatus, to }) => !isStatus && !to.endsWith("/readyz"))
      .map(({ to }) => to.split("/")[0] ?? "");
  }

  async #answer({ host, pathname, protocol: scheme }: URL, init: RequestInit): Promise<Response> {
    const found = this.at.get(host);
    const isMute = scheme === "https:" && typeof found === "object" && found.https !== true;
    const node = isMute ? undefined : found;
    const headers = new Headers(init.headers);
    const isStatus = pathname === "/v1/status";
    const meant = headers.get("x-kv-cluster");
    const isRefused = typeof node === "object" && meant !== null && meant !== node.clusterId;
    const cluster = typeof node === "object" && !isRefused ? node.clusterId : null;
    this.requests.push({ to: host + pathname, scheme, isStatus, cluster, headers });
    // As over a network: nothing is answered in the turn in which it is asked.
    await new Promise((resolve) => setTimeout(resolve));
    if (node === undefined) {
      throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
    }
    if (node === "silent") return untilAborted(init.signal);
    if (isRefused) {
      return problem(421, "wrong_host", { field: "x-kv-cluster", outcome: "not_applied" });
    }
    return isStatus ? statusOf(node) : written(7);
  }
}

function statusOf({ clusterId, nodeId, members, leaderId = 1, https }: FakeNode): Response {
  const listed = members.map((http, at) => ({ id: at + 1, http }));
  const view = { term: 3, appliedIndex: 9, leaderId, members: listed };
  const known = { nodeId, clusterId, ...view, https };
  return new Response(JSON.stringify(known));
}

function untilAborted(signal: AbortSignal | null | undefined): Promise<never> {
  return new Promise((_, reject) => {
    const end = (): void => reject(new DOMException("aborted", "AbortError"));
    if (signal?.aborted) end();
    signal?.addEventListener("abort", end);
  });
}
