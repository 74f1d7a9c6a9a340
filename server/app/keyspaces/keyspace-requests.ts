/**
 * # Requests for keyspaces
 *
 * Every node answers `/keyspaces/NAME/…`, with the operations that serve `default`:
 *
 *     first node                                                         a node with a replica
 *       1. token, origin and cluster    `dispatcher.ts`
 *       2. the name, in the catalog     this file
 *       3. which shard it concerns      `shard-choice.ts`
 *       4. which node executes it       `routing.ts`    ── relay ──▶     5. the token again, and its rights
 *                                                                        6. the operation    `replica-api.ts`
 *                                                                        7. its keys         `shard-store.ts`
 *
 * A node whose own replica is in good order does all steps, and checks the token once. No node relays a request that it has got
 * by the relay, unless its history is too short (`past-requests.ts`). A request for all shards becomes one request for each, from step 4 on, and the first node merges the answers.
 *
 * The program around a node may *host* ports of a keyspace. That node can run a `hosted` operation with or without a replica.
 * Without shards it always does. With shards, the first replica with the code runs the operation, and the leader is asked first.
 * So the calls for one key meet on one node, and can share their transactions.
 *
 * The catalog of a node may be old. So the node reads the newest one before it says that a keyspace does not exist. An old
 * list of replicas only costs attempts, because a node without a serving replica rejects the request.
 */

import { isBytes } from "../../../client/wire/realms.ts";
import { shardOfKey } from "../../../client/wire/shard-key.ts";
import type { OwnShard } from "../key-shortcut.ts";
import { passedGate } from "../../api/access/gate.ts";
import { KeyspaceGate } from "../../api/access/keyspace-gate.ts";
import { requestClassOf } from "../../api/http/admission.ts";
import { isWrite } from "../../api/http/answer.ts";
import { problemAnswer, hasCode } from "../../api/http/problem.ts";
import { HttpDispatcher } from "../../api/operations/dispatcher.ts";
import { runOperation } from "../../api/operations/input.ts";
import {
  keyspaceIdHeader,
  layoutHeader,
  otherKeyspace,
  unknownKeyspace,
  type KeyspaceRouter,
  type KeyspaceRequest,
} from "../../api/operations/keyspace-request.ts";
import type { Answering, Arrived, OperationAnswer } from "../../api/operations/operation.ts";
import type { Resource } from "../../api/operations/routes.ts";
import type { AllShards } from "../../api/operations/shard-concern.ts";
import { withHeaders } from "../../api/operations/with-headers.ts";
import { showingMap, showShardMap } from "../../domains/keyspaces/shard-map.ts";
import type { Limits } from "../../limits.ts";
import type { Network, Random, Clock } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import { Relay, type RelayedAnswer, type RelayedRequest } from "../../replica/relay/relay.ts";
import type { ExecuteRelayed } from "../../replica/relay/relayed.ts";
import { ShardRouting, type ShardRoutingOptions } from "../../replica/relay/routing.ts";
import { stoppingFailure } from "../../replica/requests/failures.ts";
import type { CatalogAccess } from "../../replica/shards/catalog-access.ts";
import type { Replicas } from "../../replica/shards/replicas.ts";
import {
  layoutOf,
  placeIn,
  type FoundKeyspace,
  type ShardPlace,
} from "../../state/catalog/catalog-table.ts";
import type { Shard } from "../../state/catalog/catalog.ts";
import type { Failure } from "../../store/failure.ts";
import { keyspacePathOf } from "../../store/format/keyspace-path.ts";
import { routes } from "../app.ts";
import {
  brokenRelay,
  missingShard,
  notOnStandby,
  uncertainName,
  unservedShard,
} from "./keyspace-failures.ts";
import { answerFromOthers, isForAnyReplica } from "./left-behind.ts";
import { answerFromLongest, readsPast, type PastRequest } from "./past-requests.ts";
import {
  arrivedOf,
  attemptOf,
  relayedAnswerOf,
  relayedContentOf,
  saysSick,
} from "./relayed-forms.ts";
import {
  ReplicaApi,
  type Access,
  type ReplicaApiOptions,
  type ServedReplica,
} from "./replica-api.ts";
import { chooseShard, type ShardChoice } from "./shard-choice.ts";
import { neverAborted } from "../../base/never-aborted.ts";
import { must } from "../../base/assert.ts";
import type { DomainPorts } from "../../api/access/domain-ports.ts";

export interface KeyspaceRequestsOptions extends Pick<
  ReplicaApiOptions,
  "contact" | "gate" | "node" | "port"
> {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: Limits;
  readonly network: Network;
  readonly catalog: Pick<CatalogAccess, "table" | "newest">;
  readonly replicas: Pick<Replicas<ServedReplica>, "preferred" | "serving" | "nodesFor">;
  readonly isStandby: () => boolean;
  /** The ports that the program around the node hosts for that keyspace. Null if there are none. */
  readonly hostedIn: (keyspace: string) => Partial<DomainPorts> | null;
  /** Executes a request that was relayed to group 0, and so to this node itself. Null rejects it. */
  readonly executeForNode?: ExecuteRelayed;
  /** The replica of `default`. Without it, no request for `default` goes to another node. */
  readonly defaultReplica?: () => Replica | null;
}

/** A request on its way to a shard. */
interface ShardRequest extends Pick<KeyspaceRequest, "call" | "path" | "refuse" | "resource"> {
  readonly access: Access;
  /** Whether the next replica is asked after this answer, which says that nothing was executed. */
  readonly isInsufficient?: (answer: OperationAnswer) => boolean;
  /** It is a `hosted` operation in a keyspace with shards. */
  readonly isHosted?: boolean;
}

/** A request at the replica of a group on this node. */
interface ReplicaRequest extends Pick<ShardRequest, "call" | "resource"> {
  readonly group: number;
  /** The path of the shard. Empty for `default`. */
  readonly prefix: string;
  readonly isTrusted: boolean;
}

function headersOf(found: FoundKeyspace): Record<string, string> {
  const { shards, depth } = layoutOf(found);
  const headers: Record<string, string> = { [keyspaceIdHeader]: String(found.keyspace.id) };
  if (shards > 1) headers[layoutHeader] = `${shards}; depth=${depth}`;
  return headers;
}

/** `map`: the node answers from its catalog. */
type Choice = Exclude<ShardChoice, "any"> | "map";

/** A count, a query and a read at a revision may have much work. They end this long after their client has disconnected. */
const longReadGraceMs = 1_000;
const longReadQuery = /[?&](?:count|revision)(?:[=&]|$)|\/v1\/query\?/;

/** A client asks this while its request is slow. The request may wait in the replica of this node, so no other replica answers for it. */
const leaderProbe = "/readyz?leader=true";

export class KeyspaceRequests {
  readonly relay: Relay;
  readonly #options: KeyspaceRequestsOptions;
  readonly #routing: ShardRouting;
  /** Has its own experience, because a node that lacks the code of a `hosted` operation serves all other requests. */
  readonly #hostRouting: ShardRouting;
  readonly #apis = new WeakMap<ServedReplica, ReplicaApi>();
  /** By keyspace. Only their hosted ports are used. */
  readonly #hostGates = new Map<string, KeyspaceGate>();
  #shortCount = 0;
  #isStopping = false;

  constructor(options: KeyspaceRequestsOptions) {
    const { self, clock, random, limits, network, node, replicas } = options;
    this.#options = options;
    this.relay = new Relay({
      clock,
      random,
      network,
      responses: node.responses,
      onBug: (error) => node.onBug?.(error),
      execute: (request, signal) => this.#execute(request, signal),
    });
    const routing: ShardRoutingOptions = {
      clock,
      limits,
      nodesFor: (shard) => replicas.nodesFor(shard),
      isSilent: (id) => id !== self && this.relay.isSilent(id),
    };
    this.#routing = new ShardRouting(routing);
    this.#hostRouting = new ShardRouting({
      ...routing,
      knownLeader: ({ group }) => replicas.serving(group)?.replica?.leadership.leaderId ?? null,
    });
  }

  /** The number of requests on their way to another node, without watches and other requests that wait. */
  get shortCount(): number {
    return this.#shortCount;
  }

  /** Call it when the node begins to stop. Clients then send their requests to other nodes, before the relay breaks. */
  stop(): void {
    this.#isStopping = true;
  }

  /** `isTrusted`: the requests need no token. */
  port(isTrusted: boolean): KeyspaceRouter {
    return {
      answer: (request) => this.#answer(request, isTrusted),
      probe: (id, call, resource) => this.#probe(id, call, resource),
      mayPassOn: (call, resource) => this.#isForOthers(call, resource) || readsPast(resource, call),
      answerInDefault: (call, resource, here, refuse = problemAnswer) => {
        const { self, defaultReplica } = this.#options;
        const replica = defaultReplica?.() ?? null;
        const isPassedOn = replica !== null && this.#isForOthers(call, resource);
        if (!isPassedOn && !readsPast(resource, call)) return here();
        const request = { group: 0, prefix: "", call, resource, isTrusted };
        if (!isPassedOn) return this.#past(replica, request, here);
        const send = this.#senderOf(request);
        return answerFromOthers({ self, call, resource, replica, here, refuse, send });
      },
    };
  }

  /** Steps 2 to 4 for one key. Null unless this node can execute the request at once. */
  ownShard(request: Pick<KeyspaceRequest, "call" | "path">, key: string): OwnShard | null {
    const { catalog, contact, replicas } = this.#options;
    const { call, path } = request;
    const found = catalog.table.find(path.name);
    if (found === null || contact?.isCurrent() === false) return null;
    const layout = layoutOf(found);
    const number = layout.shards === 1 ? 0 : shardOfKey(key, layout);
    if (path.shard !== null && path.shard !== String(number)) return null;
    if (otherKeyspace(request, { id: found.keyspace.id, shards: layout.shards }) !== null)
      return null;
    const shard = this.#shardIn(found, number);
    const served = shard && replicas.preferred(shard);
    if (served === null) return null;
    const api = this.#apiOf(served, placeIn(found, number));
    const finish = (answer: Answering) =>
      withHeaders(api.finish(call, answer, null), headersOf(found));
    return { store: served.store, finish };
  }

  /** Whether another node must answer this request for `default`, because this node is left behind. */
  #isForOthers({ head }: Arrived, resource: Resource): boolean {
    const isLeftBehind = this.#options.defaultReplica?.()?.info.isLeftBehind === true;
    return isLeftBehind && isForAnyReplica(resource, head.method);
  }

  #answer(request: KeyspaceRequest, isTrusted: boolean): Answering {
    const { path, refuse, token } = request;
    const entering = isTrusted ? null : this.#options.gate.enter(path.name, token);
    const entered = (failure: Failure | null): Answering =>
      failure === null
        ? this.#answerByCatalog(request, isTrusted ? "trusted" : token)
        : refuse(failure);
    return entering instanceof Promise ? entering.then(entered) : entered(entering);
  }

  #answerByCatalog(request: KeyspaceRequest, access: Access, isNewest = false): Answering {
    const { path, refuse } = request;
    const found = this.#options.catalog.table.find(path.name);
    const choice = found && this.#choiceFor(request, found);
    const isUnknown = found === null || choice === null;
    if (!isNewest && (isUnknown || this.#mayBeOld(found, choice)))
      return this.#answerByNewest(request, access);
    if (isUnknown) return refuse(unknownKeyspace(path.name));
    return withHeaders(this.#answerIn(found, choice, { ...request, access }), headersOf(found));
  }

  async #answerByNewest(request: KeyspaceRequest, access: Access): Promise<OperationAnswer> {
    const { catalog, gate, isStandby } = this.#options;
    const { path, refuse, token } = request;
    if (isStandby()) return refuse(notOnStandby(path.name));
    const newest = await catalog.newest();
    if (!newest.ok) return refuse(uncertainName(path.name, newest));
    // The name may belong to a new keyspace now.
    const failure = access === "trusted" ? null : await gate.enter(path.name, token);
    return failure === null ? this.#answerByCatalog(request, access, true) : refuse(failure);
  }

  #choiceFor(request: KeyspaceRequest, found: FoundKeyspace): Choice {
    const layout = layoutOf(found);
    const other = otherKeyspace(request, { id: found.keyspace.id, shards: layout.shards });
    if (other !== null) return other;
    if (request.dropped) return request.dropped;
    const operation = operationOf(request);
    if (operation?.id === showShardMap.id) return "map";
    if (layout.shards === 1) return 0;
    const choice = operation === undefined ? "any" : chooseShard(operation, request, layout);
    return choice === "any" ? this.#nearestShard(found) : choice;
  }

  /** Whether a newer catalog may have the keyspace or the shard that this one lacks. */
  #mayBeOld(found: FoundKeyspace, choice: Choice): boolean {
    if (typeof choice === "number") return this.#shardIn(found, choice) === null;
    return typeof choice === "object" && choice.code === "no_keyspace";
  }

  #answerIn(
    found: FoundKeyspace,
    choice: Choice,
    request: KeyspaceRequest & ShardRequest,
  ): Answering {
    const { port, node } = this.#options;
    const { access, call, refuse } = request;
    if (typeof choice === "object") return refuse(choice);
    if (choice === "map")
      return runOperation(showingMap(this.#mapOf(found)), { ...call, port, node });
    if (typeof choice === "function") {
      const merged = choice(this.#allShards(found, laterAccess(access)));
      return merged.then((answer) => ("code" in answer ? refuse(answer) : answer));
    }
    if (!request.needsReplica) return request.answerHere();
    const isHosted =
      operationOf(request)?.hosted !== undefined && this.#shardIn(found, choice) !== null;
    if (isHosted) return this.#answerAtHost(found, choice, request);
    return this.#answerOn(found, choice, request);
  }

  async #answerAtHost(
    found: FoundKeyspace,
    shard: number,
    request: KeyspaceRequest & ShardRequest,
  ): Promise<OperationAnswer> {
    const { lacksCode } = must(operationOf(request)?.hosted, "the operation is hosted");
    const hosted = this.#hostedFor(request);
    if (found.shards.length === 1)
      return hosted === null ? this.#answerOn(found, shard, request) : request.answerHere(hosted);
    const call = { ...request, isHosted: true, isInsufficient: lacksCode };
    const answer = await this.#answerOn(found, shard, call);
    return hosted !== null && lacksCode(answer) ? request.answerHere(hosted) : answer;
  }

  /** For a request that every shard answers alike. A shard without a majority is the last choice. */
  #nearestShard({ shards }: FoundKeyspace): number {
    const { replicas } = this.#options;
    const shard =
      shards.find((each) => replicas.preferred(each) !== null) ??
      shards.find((each) => 2 * replicas.nodesFor(each).length > each.voters.length);
    return shard?.number ?? 0;
  }

  #mapOf(found: FoundKeyspace) {
    const { isStandby, replicas } = this.#options;
    const shards = found.shards.map((shard) => ({
      shard: shard.number,
      nodes: [...new Set([...shard.wanted, ...shard.voters.map(({ node }) => node)])],
      leader: isStandby()
        ? null
        : (replicas.serving(shard.group)?.replica?.leadership.leaderId ??
          this.#routing.bestNode(shard)),
    }));
    return { depth: layoutOf(found).depth, shards };
  }

  #allShards(found: FoundKeyspace, access: Access): AllShards {
    const { name } = found.keyspace;
    const ask = async (shard: number, call: Arrived): Promise<OperationAnswer> => {
      const { head, target } = call;
      const prefix = `/keyspaces/${name}/shards/${shard}`;
      const path = { name, shard: String(shard), prefix, target };
      const refuse = (failure: Failure) =>
        problemAnswer(failure, { write: isWrite(head.method, target) });
      const request = { access, call, path, refuse, resource: routes.resourceOf(prefix + target) };
      const answer = await this.#answerOn(found, shard, request);
      const known = answer.status === 410 ? this.#shardIn(found, shard) : null;
      // A client could not find a node at which the replicas of all shards have enough history.
      return known === null
        ? answer
        : this.#route(known, placeIn(found, shard), {
            ...request,
            isInsufficient: ({ status }) => status === 410,
          });
    };
    const { clock, limits, node } = this.#options;
    const { responses, clusterId } = node;
    const layout = layoutOf(found);
    return { keyspace: name, layout, clock, limits, responses, clusterId, ask };
  }

  /** The hosted ports as the client may use them. Null if this node hosts none for the keyspace. */
  #hostedFor(request: KeyspaceRequest & ShardRequest): Partial<DomainPorts> | null {
    const { gate, hostedIn, port } = this.#options;
    const { access, call, path, token } = request;
    const { name: keyspace } = path;
    const hosted = hostedIn(keyspace);
    if (hosted === null || access === "trusted") return hosted;
    const own = this.#hostGates.getOrInsertComputed(keyspace, () => {
      const scope = { keyspace, open: { ...port, ...hosted }, storeOf: () => port.store };
      return new KeyspaceGate(gate, scope);
    });
    const guarded = own.portOf(token, call.requester);
    const names = Object.keys(hosted) as (keyof DomainPorts)[];
    return Object.fromEntries(names.map((name) => [name, guarded[name]]));
  }

  /** Null if the replicas belong to the cluster from which this one was recovered. */
  #shardIn({ shards }: FoundKeyspace, number: number): Shard | null {
    const shard = shards[number];
    return shard !== undefined && shard.clusterId === this.#options.node.clusterId?.()
      ? shard
      : null;
  }

  /** The answer does not name the keyspace, because the client may be a stranger. */
  #probe(id: string, call: Arrived, resource: Resource): Answering | null {
    const { table } = this.#options.catalog;
    const { name } = table.current.keyspaces.find((each) => String(each.id) === id) ?? {};
    const found = name === undefined ? null : table.find(name);
    const asksLead = call.target === leaderProbe;
    const path = keyspacePathOf(`/keyspaces/${name}${asksLead ? leaderProbe : "/readyz"}`);
    if (found === null || String(found.keyspace.id) !== id || path === null) return null;
    const shard = Number(call.keyspace?.shard ?? this.#nearestShard(found));
    if (this.#shardIn(found, shard) === null) return null;
    const asked: ShardRequest = { access: "trusted", call, path, refuse: problemAnswer, resource };
    return Promise.resolve(this.#answerOn(found, shard, asked)).then((answer) =>
      withoutDetail(answer, asksLead || saysSick(answer)),
    );
  }

  #answerOn(found: FoundKeyspace, number: number, request: ShardRequest): Answering {
    const { access, call, path, refuse, resource } = request;
    const [shard, place] = [this.#shardIn(found, number), placeIn(found, number)];
    if (shard === null) return refuse(missingShard(place));
    const isStandby = this.#options.isStandby();
    const { replicas } = this.#options;
    const own =
      call.target === leaderProbe ? replicas.serving(shard.group) : replicas.preferred(shard);
    const replica = request.isHosted && !isStandby ? null : own;
    if (replica === null && isStandby) return refuse(notOnStandby(path.name));
    if (replica === null && this.#isStopping && access !== "trusted")
      return refuse(stoppingFailure);
    if (replica === null) return this.#route(shard, place, request);
    return this.#answerAt(replica, { shard, place }, { access, call, resource });
  }

  #answerAt(
    served: ServedReplica,
    { shard: { group }, place }: { readonly shard: Shard; readonly place: ShardPlace },
    { access, call, resource }: Pick<ShardRequest, "access" | "call" | "resource">,
  ): Promise<OperationAnswer> {
    const here = () => this.#apiOf(served, place).answer(resource, call, access);
    if (!readsPast(resource, call)) return here();
    const prefix = `/keyspaces/${place.keyspace}/shards/${place.shard}`;
    const request = { group, prefix, call, resource, isTrusted: access === "trusted" };
    return this.#past(served.replica, request, here);
  }

  async #past(
    replica: PastRequest["replica"] | null,
    request: ReplicaRequest,
    here: () => Answering,
  ): Promise<OperationAnswer> {
    if (replica === null) return here();
    return answerFromLongest({ ...request, replica, here, send: this.#senderOf(request) });
  }

  #senderOf({ group, prefix, call, resource, isTrusted }: ReplicaRequest): PastRequest["send"] {
    return (to, more) => {
      const { headers, body } = relayedContentOf(call);
      const head = { method: call.head.method, target: prefix + call.target };
      const client = { address: call.requester.address ?? null, isTrusted };
      const relayed = { group, ...head, ...client, headers: [...headers, ...more], body };
      const isShort = requestClassOf(relayed, resource.isData) !== null;
      const signal = isShort ? this.#signalOfShort(call) : call.requester.disconnectSignal();
      return this.relay.send(to, relayed, signal);
    };
  }

  async #route(
    { group }: Shard,
    place: ShardPlace,
    request: ShardRequest,
  ): Promise<OperationAnswer> {
    const { self, catalog, node } = this.#options;
    const { call, path, refuse, resource } = request;
    const isTrusted = request.access === "trusted";
    const { head, requester } = call;
    const { method } = head;
    const target = path.prefix + path.target;
    const address = requester.address ?? null;
    const relayed = { group, method, target, address, isTrusted, ...relayedContentOf(call) };
    // A short request is answered even if its client has closed its direction of the connection.
    const isShort = requestClassOf(relayed, resource.isData) !== null;
    const signal = isShort ? this.#signalOfShort(call) : requester.disconnectSignal();
    const shard = (): Shard | null => {
      const now = catalog.table.shard(group);
      return now?.isDeleted === false ? now : null;
    };
    const here = async () => {
      const answer = await this.#execute(relayed, signal, resource);
      return answer === null
        ? ({ kind: "rejected" } as const)
        : ({ kind: "answered", answer } as const);
    };
    if (isShort) this.#shortCount++;
    const routed = (request.isHosted ? this.#hostRouting : this.#routing).route({
      shard,
      signal,
      isWrite: isWrite(method, target),
      attempt: (to) =>
        (to === self ? here() : this.relay.send(to, relayed, signal)).then((ended) =>
          attemptOf(ended, request.isInsufficient),
        ),
    });
    const result = await routed.finally(() => void (isShort && this.#shortCount--));
    if (result.kind === "answered") {
      // A stream takes only a window of memory, and the answer to a write must not be dropped.
      const { body } = result.answer;
      const mayDrop = isBytes(body) && !isWrite(method, target);
      const failure = mayDrop ? node.responses.rejectionOf(body.byteLength) : null;
      return failure === null ? result.answer : refuse(failure);
    }
    if (result.kind === "unknown") return refuse(brokenRelay(place));
    const isDeleted = catalog.table.find(path.name) === null;
    return refuse(isDeleted ? unknownKeyspace(path.name) : unservedShard(place));
  }

  #signalOfShort({ head, target, requester }: Arrived): AbortSignal {
    if (isWrite(head.method, target) || !longReadQuery.test(target)) return neverAborted;
    const gone = requester.disconnectSignal();
    const later = new AbortController();
    const begin = (): void => void this.#options.clock.after(longReadGraceMs, () => later.abort());
    if (gone.aborted) begin();
    else gone.addEventListener("abort", begin, { once: true });
    return later.signal;
  }

  /** Returns null if another node has to execute the request. */
  #execute(
    request: RelayedRequest,
    signal: AbortSignal,
    resource = routes.resourceOf(request.target),
  ): Promise<RelayedAnswer> | null {
    const { catalog, clock, gate, node, replicas } = this.#options;
    const { group, target, isTrusted } = request;
    if (group === 0 && isForAnyReplica(resource, request.method)) {
      const isLeftBehind = this.#options.defaultReplica?.()?.info.isLeftBehind === true;
      return isLeftBehind ? null : this.#executeInDefault(request, signal, resource);
    }
    if (group === 0) return this.#options.executeForNode?.(request, signal) ?? null;
    const found = catalog.table.find(keyspacePathOf(target)?.name ?? "");
    const shard = found?.shards.find((each) => each.group === group);
    const replica = replicas.serving(group);
    if (found === null || shard === undefined || replica === null) return null;
    if (!isTrusted && !gate.knowsTokens) return null;
    const call = arrivedOf(request, signal, clock.monotonicMs());
    const place = placeIn(found, shard.number);
    const access = isTrusted ? "trusted" : "unchecked";
    return this.#answerAt(replica, { shard, place }, { access, call, resource }).then((answer) =>
      relayedAnswerOf(answer, call, node.responses),
    );
  }

  /** Executes a request from a node that has less history, or that is left behind. */
  async #executeInDefault(
    request: RelayedRequest,
    signal: AbortSignal,
    resource: Resource,
  ): Promise<RelayedAnswer> {
    const { clock, gate, node, port } = this.#options;
    const call = arrivedOf(request, signal, clock.monotonicMs());
    const entrance = request.isTrusted ? passedGate(port, gate) : gate;
    const answer = await new HttpDispatcher(node).execute(resource, call, entrance);
    return relayedAnswerOf(answer, call, node.responses);
  }

  #apiOf(replica: ServedReplica, place: ShardPlace): ReplicaApi {
    let api = this.#apis.get(replica);
    if (api === undefined) {
      api = new ReplicaApi(replica, {
        ...this.#options,
        place,
        isDeleted: () => this.#options.catalog.table.find(place.keyspace) === null,
        hosted: this.#options.hostedIn(place.keyspace),
      });
      this.#apis.set(replica, api);
    }
    return api;
  }
}

const operationOf = ({ call, resource }: KeyspaceRequest) =>
  resource.operations.get(call.head.method);

/** A merged watch or listing asks the shards for a long time, so each of these requests passes the gate. */
const laterAccess = (access: Access): Access => (access === "trusted" ? access : "unchecked");

/** Keeps the status and the code of an answer to `/readyz`. `keepsLead`: also the body of a ready node, which has no name. */
function withoutDetail(answer: OperationAnswer, keepsLead: boolean): OperationAnswer {
  const { status } = answer;
  if (status === 200 && keepsLead && !(answer instanceof Response)) {
    const headers = { "Cache-Control": "no-store", "Content-Type": "application/json" };
    return { status, headers, body: answer.body };
  }
  if (status === 200) return { status, headers: { "Cache-Control": "no-store" }, body: null };
  const isStale = hasCode(answer, "stale");
  const detail = "this node cannot serve the keyspace with this id now";
  return problemAnswer({ ok: false, code: isStale ? "stale" : "no_leader", detail });
}
