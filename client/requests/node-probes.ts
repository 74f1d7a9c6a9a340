/**
 * Finds out whether a node that holds a request is still there. A waiting request is silent by design, so a frozen node,
 * a node without a leader and a dead connection all look like a node that has nothing to say.
 *
 *   1. While a node holds a request or a stream of this client, it is asked for `/readyz` once a second.
 *   2. If it has given no good answer for three seconds, all these requests are ended. They go on with another node.
 *   3. If it keeps saying that it is sick, only its streams move. A waiting call stays, because it could lose its place.
 *
 * A long read asks for single probes (`long-read.ts`), and so does any other slow request (`leader-search.ts`).
 *
 * Time is counted in ticks of a timer, not by a clock. So a program that blocks its event loop does not blame the node.
 */

import type { Reply } from "./call.ts";
import { beginExchange, type Exchange, type Ways } from "./exchange.ts";
import { jsonOf } from "./reply.ts";
import type { RequestRoute } from "./route.ts";
import type { Silence } from "../sockets/silence.ts";
import { afterQuietly } from "../values/time.ts";

const tickMs = 500;
/** The ticks between a good answer and the next probe. */
const probeTicks = 2;
/** The ticks without a good answer after which the client leaves a node. */
const silentTicks = 6;
/** Behind a proxy, a single answer may come from another node than the stream. */
const sickCountMin = 2;

/** A node that holds requests. */
interface Probed {
  /** Each key ends one request. Its value tells whether the request also leaves a sick node. */
  readonly held: Map<() => void, () => boolean>;
  /** The answers in a row that have said `sick`. */
  sickCount: number;
  /** The ticks since the last good answer. */
  ticks: number;
  probe: Exchange | null;
  cancelTimer: () => void;
}

export class NodeProbes {
  readonly #ways: Ways;
  readonly #keyspace: RequestRoute | null;
  readonly #shard: number | undefined;
  readonly #nodes = new Map<string, Probed>();
  /** The single probes in flight, by origin. */
  readonly #single = new Map<string, Promise<boolean>>();

  /** A keyspace may be ready although `default` is not, and one shard although another is not. */
  constructor(ways: Ways, keyspace: RequestRoute | null, shard?: number) {
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#ways = ways;
  }

  /** Calls `leave` if the node at `url` goes silent. The returned function ends this. */
  attend(url: string, leave: () => void, leavesSick = () => false): () => void {
    const node = this.#nodes.get(url) ?? this.#begin(url);
    node.held.set(leave, leavesSick);
    return () => void node.held.delete(leave);
  }

  /** Resolves to whether the node says that it is ready. Calls at the same time share one request. */
  isReady(url: string): Promise<boolean> {
    const asked =
      this.#single.get(url) ??
      this.#send(url, silentTicks * tickMs).ended.then((ended) => {
        this.#single.delete(url);
        return !("sent" in ended) && ended.status < 500;
      });
    this.#single.set(url, asked);
    return asked;
  }

  /** A probe whose response has the term of the node, and says whether it leads. */
  askWhetherLeader(url: string): Exchange {
    return this.#send(url, silentTicks * tickMs, "/readyz?leader=true");
  }

  /** Another call has found the node silent. If a probe is overdue as well, no further ticks are needed. */
  suspect(url: string): void {
    const node = this.#nodes.get(url);
    if (node !== undefined && node.ticks > probeTicks) this.#end(url, node);
  }

  #begin(url: string): Probed {
    const node: Probed = {
      held: new Map(),
      sickCount: 0,
      ticks: 0,
      probe: null,
      cancelTimer: () => {},
    };
    this.#nodes.set(url, node);
    node.cancelTimer = afterQuietly(tickMs, () => this.#tick(url, node));
    return node;
  }

  #tick(url: string, node: Probed): void {
    if (node.held.size === 0 || ++node.ticks >= silentTicks) return this.#end(url, node);
    node.cancelTimer = afterQuietly(tickMs, () => this.#tick(url, node));
    if (node.ticks >= probeTicks && node.probe === null) void this.#probe(url, node);
  }

  #send(url: string, timeoutMs: number, target = "/readyz"): Exchange {
    const path = this.#keyspace?.pathOf(target, this.#shard) ?? target;
    const request = { method: "GET", path, headers: this.#keyspace?.probeHeaders() ?? {} };
    return beginExchange(this.#ways, url, request, { repeatable: true, timeoutMs });
  }

  async #probe(url: string, node: Probed): Promise<void> {
    node.probe = this.#send(url, Infinity);
    const ended = await node.probe.ended;
    node.probe = null;
    if (isGood(ended)) node.ticks = 0;
    const isSick = !("sent" in ended) && jsonOf(ended)["sick"] === true;
    node.sickCount = isSick ? node.sickCount + 1 : 0;
    if (node.sickCount < sickCountMin) return;
    node.sickCount = 0;
    for (const [leave, leavesSick] of node.held) if (leavesSick()) leave();
  }

  #end(url: string, { held, probe, cancelTimer }: Probed): void {
    this.#nodes.delete(url);
    cancelTimer();
    probe?.giveUp();
    for (const leave of held.keys()) leave();
  }
}

function isGood(ended: Reply | Silence): boolean {
  // A browser may hide the answer, and a proxy may hide the path. Neither says anything against the node.
  if ("sent" in ended) return ended.sent;
  // A node that catches up has a leader, and makes progress.
  return ended.status < 500 || jsonOf(ended)["code"] === "stale";
}
