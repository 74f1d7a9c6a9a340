/** The caller's side of the relay: a session with each executor, and the limits of all calls. */

import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type {
  RelayContent,
  RelayHello,
  RelayRequestHead,
  RelayWelcome,
} from "../../protocol/relay-message.ts";
import { AnswerPermits } from "./answer-permits.ts";
import { RelayCall, type RelayOrder } from "./call.ts";
import type { RelayLine } from "./line.ts";
import { RelayLoad } from "./load.ts";
import { headBytesOf } from "./relayed.ts";
import { RelaySession } from "./session.ts";

/** What the caller knows of one executor. It is replaced as a whole when the session ends. */
interface Executor {
  readonly peer: NodeId;
  readonly nonce: number;
  /** Null until the welcome has arrived. */
  session: RelaySession<RelayCall> | null;
  /** The requests that wait for the welcome. */
  readonly waiting: RelayOrder[];
  /** Ticks without a welcome. */
  unwelcomedTicks: number;
  /** Ticks for which a reaction was due, and none has come. */
  quietTicks: number;
}

const bytesOf = ({ request }: RelayOrder): number => headBytesOf(request) + request.body.byteLength;

export class RelayCaller {
  readonly #line: RelayLine;
  readonly #executors = new Map<NodeId, Executor>();
  readonly #answers: AnswerPermits;
  /** No id is used twice, also in different sessions. So a late answer never meets another request. */
  #lastId = 0;
  readonly #load: RelayLoad;
  #isClosed = false;

  constructor(line: RelayLine) {
    this.#line = line;
    this.#load = new RelayLoad(line.limits);
    this.#answers = new AnswerPermits(line.limits.answersBytesMax);
  }

  get open(): number {
    return this.#load.open;
  }

  get needsTicks(): boolean {
    return this.open > 0 || [...this.#executors.values()].some(({ quietTicks }) => quietTicks > 0);
  }

  isSilent(peer: NodeId): boolean {
    const quietTicks = this.#executors.get(peer)?.quietTicks ?? 0;
    return quietTicks >= this.#line.limits.silentTicks || !this.#line.isConnected(peer);
  }

  send(to: NodeId, order: RelayOrder): void {
    const [{ group }, bytes] = [order.request, bytesOf(order)];
    if (!this.#load.hasRoom(group, bytes) || this.#isClosed || !this.#line.isConnected(to)) {
      order.resolve({ kind: "rejected" });
      return;
    }
    this.#load.add(group, 1, bytes);
    this.#line.startTicks();
    const executor = this.#executors.get(to) ?? this.#meet(to);
    if (executor.session === null) executor.waiting.push(order);
    else this.#start(executor.session, order);
  }

  #meet(peer: NodeId): Executor {
    const executor = {
      peer,
      nonce: this.#line.drawId(),
      session: null,
      waiting: [],
      unwelcomedTicks: 0,
      quietTicks: 0,
    };
    this.#executors.set(peer, executor);
    this.#greet(executor);
    return executor;
  }

  #greet({ peer, nonce }: Executor): void {
    this.#line.send(peer, { kind: "hello", nonce });
  }

  #start(session: RelaySession<RelayCall>, order: RelayOrder): void {
    if (order.signal.aborted) return this.#reject(order);
    const id = ++this.#lastId;
    const ended = (): void => this.#release(order);
    const call = new RelayCall(session, id, { order, answers: this.#answers, ended });
    session.exchanges.set(id, call);
    call.start();
  }

  #reject(order: RelayOrder): void {
    this.#release(order);
    order.resolve({ kind: "rejected" });
  }

  #release(order: RelayOrder): void {
    this.#load.add(order.request.group, -1, -bytesOf(order));
  }

  /** Any message of the relay shows that `peer` reacts. */
  heard(peer: NodeId): void {
    const executor = this.#executors.get(peer);
    if (executor) executor.quietTicks = 0;
  }

  receive(from: NodeId, content: Exclude<RelayContent, RelayHello | RelayRequestHead>): void {
    const executor = this.#executors.get(from);
    if (executor === undefined) return;
    if (content.kind === "welcome") return this.#welcomed(executor, content);
    const { session } = executor;
    if (session === null || session.id !== content.session) return;
    switch (content.kind) {
      case "noSession":
        return this.disconnected(from);
      case "answer":
        return session.exchanges.get(content.id)?.receiveAnswer(content);
      case "rejection":
        return session.exchanges.get(content.id)?.fail("rejected");
      case "abort":
        return session.exchanges.get(content.id)?.fail("broken");
      case "part":
      case "progress":
        return session.receive(content);
      default:
        unreachable(content);
    }
  }

  #welcomed(executor: Executor, { nonce, session: id }: RelayWelcome): void {
    if (nonce !== executor.nonce || executor.session?.id === id) return;
    const { peer } = executor;
    // The executor has answered the same hello with another session, so it has lost one of the two.
    if (executor.session !== null) return this.disconnected(peer);
    const session = new RelaySession<RelayCall>({ line: this.#line, peer, id, isCaller: true });
    executor.session = session;
    for (const order of executor.waiting.splice(0)) this.#start(session, order);
  }

  tick(): void {
    const { silentTicks } = this.#line.limits;
    for (const executor of this.#executors.values()) {
      const { peer, session, waiting } = executor;
      const isExpecting = waiting.length > 0 || (session?.exchanges.size ?? 0) > 0;
      if (!isExpecting && executor.quietTicks === 0) continue;
      if (!this.#line.isConnected(peer)) {
        this.disconnected(peer);
        continue;
      }
      executor.quietTicks++;
      session?.tick();
      // A silent peer gets no requests, so only the answer to a hello can show that it is back.
      if (session === null || executor.quietTicks >= silentTicks - 1) this.#greet(executor);
      if (session === null) this.#expire(executor);
    }
  }

  /** Rejects the waiting requests if the welcome is overdue. */
  #expire(executor: Executor): void {
    if (++executor.unwelcomedTicks < this.#line.limits.silentTicks) return;
    for (const order of executor.waiting.splice(0)) this.#reject(order);
  }

  disconnected(peer: NodeId): void {
    const executor = this.#executors.get(peer);
    this.#executors.delete(peer);
    executor?.session?.abortAll();
    for (const order of executor?.waiting ?? []) this.#reject(order);
  }

  close(): void {
    this.#isClosed = true;
    for (const peer of this.#executors.keys()) this.disconnected(peer);
  }
}
