/** Judges how a request to one node has ended, and tells the endpoints what that says about the node. */

import type { Call, Reply } from "./call.ts";
import type { Discovery } from "./discovery.ts";
import type { NodeChoice } from "./endpoints.ts";
import type { RequestRoute } from "./route.ts";
import type { Limit } from "./limit.ts";
import type { Miss } from "./misses.ts";
import type { NodeProbes } from "./node-probes.ts";
import { headerOf } from "./reply.ts";
import { isFrameworkSignal } from "../values/framework-signal.ts";
import type { Silence } from "../sockets/silence.ts";
import {
  clusterHeader,
  errorOf,
  isOfOtherCluster,
  isPassing,
  isWrongArgument,
  KvError,
  objectIn,
  type ErrorAnswer,
} from "../values/error.ts";

export interface VerdictsOptions {
  /** Whether the only node is in this process. No other one can accept what it rejects. */
  readonly isInProcess: boolean;
  readonly endpoints: NodeChoice;
  /** Null for the keyspace `default`. */
  readonly keyspace: RequestRoute | null;
  /** Null if the client uses the given endpoints only. */
  readonly discovery: Discovery | null;
}

export class Verdicts {
  readonly #options: VerdictsOptions;
  readonly #probes: NodeProbes | null;

  constructor(options: VerdictsOptions, probes: NodeProbes | null) {
    this.#options = options;
    this.#probes = probes;
  }

  judged(
    url: string,
    call: Call,
    { ended, limit }: { readonly ended: Reply | Silence; readonly limit: Limit },
  ): Reply | Miss {
    if ("sent" in ended) return this.silent(url, call, { silence: ended, limit });
    const { status } = ended;
    const isOk = status >= 200 && status < 300;
    if (isOk || (call.also?.includes(status) === true && this.#isResult(ended))) {
      this.answered(url, call, ended);
      return ended;
    }
    const { headers, bytes } = ended;
    return this.refused(url, call, { status, headers, body: new TextDecoder().decode(bytes) });
  }

  /** A 404 from a proxy says nothing about a key, and neither does one for a whole keyspace. */
  #isResult(reply: Reply): boolean {
    if (reply.status !== 404) return true;
    const isOfNode = headerOf(reply, "content-type") === "application/problem+json";
    return isOfNode && this.#options.keyspace?.isMissingIn(reply) !== true;
  }

  answered(url: string, { pin }: Call, answer: Pick<Reply, "headers">): void {
    const { endpoints, discovery, keyspace } = this.#options;
    const keyspaceId = keyspace?.learn(answer) ?? null;
    if (pin !== undefined) {
      pin.id ??= headerOf(answer, clusterHeader) ?? endpoints.clusterFor(url);
      pin.keyspaceId ??= keyspaceId;
    }
    endpoints.answered(url);
    discovery?.refresh();
  }

  refused(url: string, call: Call, answer: ErrorAnswer): Miss {
    const { endpoints, discovery, isInProcess, keyspace } = this.#options;
    // If the address has proved a cluster, the endpoints decide whether the client follows to another one.
    if (endpoints.clusterFor(url) === null) call.pin?.check(answer.headers.get(clusterHeader));
    const keyspaceId = keyspace?.learn(answer) ?? null;
    const error = errorOf(answer, call.write);
    const leader = objectIn(answer.body)["leader"];
    if (typeof leader === "number") endpoints.hint(leader);
    const perhapsDone = call.write && error.outcome === "unknown";
    // The node is healthy, and the next one may have the code.
    if (call.needsMethod === true && (error.code === "not_found" || isWrongArgument(error))) {
      return {
        url,
        error,
        silence: null,
        perhapsDone,
        passing: true,
        keyspaceId,
        lacksMethod: true,
      };
    }
    const isFinal = isInProcess && error.code === "wrong_host";
    const passing = !isFinal && isOfOneNode(error) && (!perhapsDone || call.repeatable);
    if (passing) {
      if (error.code !== "overloaded") endpoints.failed(url, isOfOtherCluster(error));
      discovery?.hurry();
    } else endpoints.answered(url);
    return { url, error, silence: null, perhapsDone, passing, keyspaceId };
  }

  silent(
    url: string,
    call: Call,
    { silence, limit }: { readonly silence: Silence; readonly limit: Limit },
  ): Miss {
    const { sent, why, cause } = silence;
    const perhapsDone = call.write && sent;
    const outcome = call.write ? (sent ? "unknown" : "not_applied") : undefined;
    const code = limit.isOver ? "timeout" : "unreachable";
    const error = new KvError(code, why, { outcome, cause });
    if (!limit.isOver && !isFrameworkSignal(cause)) this.lost(url);
    return { url, error, silence, perhapsDone, passing: !perhapsDone || call.repeatable };
  }

  /** The node has not answered. */
  lost(url: string): void {
    this.#options.endpoints.failed(url, true);
    this.#options.discovery?.hurry();
    this.#probes?.suspect(url);
  }
}

function isOfOneNode(error: KvError): boolean {
  const { code, status } = error;
  // A gateway between the client and the nodes does not use the codes of the nodes.
  const isOfGateway = code === "protocol" && status !== null && status >= 502;
  return isOfGateway || code === "wrong_host" || isPassing(error);
}
