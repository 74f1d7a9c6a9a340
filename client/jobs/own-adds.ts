/**
 * Sends concurrent calls of `add` that need revisions of their own.
 *
 * Many jobs of one queue go to `POST QUEUE/add?revisions=own`. They become a chain of log entries with one idempotency key, so the
 * nodes store few results. The other jobs share a request in which each has its own key (`keys/keyed-writes.ts`). So do the jobs of
 * a rejected chain, which then get their own errors.
 */

import { roomForItems } from "../keys/batch.ts";
import { apart, type SharedResult } from "../keys/call-queue.ts";
import {
  KeyedWrites,
  sendAlone,
  type KeyedWrite,
  type KeyedWritesPort,
} from "../keys/keyed-writes.ts";
import { ShardQueues } from "../keys/shard-queues.ts";
import { BatchSupport } from "../requests/batch-support.ts";
import { likelyShardOf } from "../requests/likely-shard.ts";
import { isPassing, KvError } from "../values/error.ts";
import type { AddTerms } from "./add-order.ts";
import {
  addCall,
  addedJobIn,
  addedJobsIn,
  jobsBody,
  jobsPerRequestMax,
  restShareMax,
  type AddedJob,
} from "./batch-forms.ts";
import type { JobPort } from "./job-port.ts";

/** Fewer jobs of a queue are not worth a request of their own. */
const chainJobsMin = 8;
/** More than the method and the headers of a job need in a batch. */
const headBytes = 512;

type AddPort = Pick<JobPort, "add" | "newKey"> & { readonly addBatch: JobPort["write"] };

interface Adding {
  /** The path of the queue. */
  readonly path: string;
  readonly body: string;
  readonly signal: AbortSignal | undefined;
  /** Set once the job has an idempotency key of its own. It then joins no chain. */
  keyed: KeyedWrite | null;
}

type Results = SharedResult<AddedJob>[];

export class OwnAdds {
  readonly #port: AddPort;
  readonly #keyed: KeyedWrites;
  readonly #queues: ShardQueues<Adding, AddedJob>;
  readonly #support = new BatchSupport();

  constructor(port: AddPort, keys: KeyedWritesPort) {
    this.#port = port;
    this.#keyed = new KeyedWrites(keys);
    this.#queues = new ShardQueues(keys.layout, {
      shardOf: (add, layout) => likelyShardOf(add, layout) ?? 0,
      isWrite: true,
      timeoutMs: keys.timeoutMs,
      restShareMax,
      newRequest: roomForAdds,
      together: (adds, shard) => this.#send(adds, shard),
      alone: ({ path, body, signal, keyed }) =>
        (keyed === null ? port.add(addCall(path, body), signal) : sendAlone(keyed)).then(
          addedJobIn,
        ),
    });
  }

  canShare(path: string): boolean {
    return this.#keyed.canShare({ path });
  }

  /** The jobs of one `strand` are added in their order. */
  add(path: string, body: string, { strand, signal }: AddTerms): Promise<AddedJob> {
    return this.#queues.current.call({ path, body, signal, keyed: null }, signal, strand);
  }

  async #send(adds: readonly Adding[], shard: number | undefined): Promise<Results> {
    const chains = chainsOf(this.#support.isRefused ? [] : adds);
    const others = adds.filter(({ path }) => !chains.has(path));
    const requests = new Map<string | null, Promise<Results>>();
    for (const [path, chain] of chains) requests.set(path, this.#sendChain(path, chain, shard));
    if (others.length > 0) requests.set(null, this.#sendKeyed(others, shard));
    const ends = await Promise.all([...requests.values()].map((each) => each.catch(asResult)));
    const [first] = ends;
    // The queue must learn of an outage, to reject the calls that wait.
    if (KvError.is(first) && ends.every((end) => isAlike(first, end))) throw first;
    const names = [...requests.keys()];
    return adds.map(({ path }) => {
      const end = ends[names.indexOf(chains.has(path) ? path : null)];
      return KvError.is(end) ? end.withOutcome(end.outcome) : (end?.shift() as Results[number]);
    });
  }

  async #sendChain(
    path: string,
    adds: readonly Adding[],
    shard: number | undefined,
  ): Promise<Results> {
    const call = addCall(`${path}/add?revisions=own`, jobsBody(adds.map(({ body }) => body)));
    try {
      return addedJobsIn(await this.#port.addBatch(call), adds);
    } catch (error) {
      if (!this.#support.isForSome(error)) throw error;
      return this.#sendKeyed(adds, shard);
    }
  }

  #keyedWriteOf({ path, body, signal }: Adding): KeyedWrite {
    const idempotencyKey = this.#port.newKey();
    const options = { idempotencyKey, signal };
    return this.#keyed.writeOf(addCall(path, body), idempotencyKey, options);
  }

  async #sendKeyed(adds: readonly Adding[], shard: number | undefined): Promise<Results> {
    const writes = adds.map((add) => (add.keyed ??= this.#keyedWriteOf(add)));
    const results = (await this.#keyed.send(writes, shard)) ?? adds.map((): typeof apart => apart);
    return results.map((each) =>
      typeof each === "symbol" || KvError.is(each) ? each : addedJobIn(each),
    );
  }
}

/** The jobs of each queue that can be a chain, by its path. */
function chainsOf(adds: readonly Adding[]): Map<string, Adding[]> {
  const chains = new Map<string, Adding[]>();
  for (const add of adds) {
    const chain = chains.get(add.path);
    if (chain === undefined) chains.set(add.path, [add]);
    else chain.push(add);
  }
  for (const [path, chain] of chains) {
    if (chain.length < chainJobsMin || chain.some(({ keyed }) => keyed !== null))
      chains.delete(path);
  }
  return chains;
}

/** The jobs of a request must fit into both forms. A code unit has at most three bytes. */
function roomForAdds(): (add: Adding) => boolean {
  const fits = roomForItems();
  const counts = new Map<string, number>();
  return ({ path, body }) => {
    const count = (counts.get(path) ?? 0) + 1;
    counts.set(path, count);
    return count <= jobsPerRequestMax && fits(headBytes + path.length + 3 * body.length);
  };
}

function asResult(error: unknown): KvError {
  if (KvError.is(error)) return error;
  throw error;
}

const isAlike = ({ code, outcome }: KvError, other: unknown): boolean =>
  isPassing(other) && KvError.is(other, code) && other.outcome === outcome;
