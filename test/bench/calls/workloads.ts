/** The cases of `compare.ts`, for each store that has them. Values have 100 bytes. */

import { connectKv, loadLibrary, type Target } from "../deployed/library.ts";
import { bullQueue, kvQueue, type MeasuredQueue } from "../jobs/queues.ts";
import { dbosWorkflows, kvWorkflows, restateWorkflows, type Workflows } from "../jobs/workflows.ts";
import {
  below,
  connectPostgres,
  createAccounts,
  transferOfKv,
  transferOfPostgres,
  type PgClient,
} from "../transfers.ts";

/**
 * - `job`: loops add jobs while one worker does them. The time ends when the last handler has begun.
 * - `idle`: from `add` to the handler of a worker that has had no job for 0.3 s.
 * - `steps`, `parallel`: from `add` to the result of a job with ten steps, in sequence or in parallel.
 */
export const casesOf = {
  kv: ["put", "get", "transfer", "job", "idle", "steps", "parallel", "put-signal", "get-signal"],
  PostgreSQL: ["put", "transfer"],
  BullMQ: ["job", "idle"],
  DBOS: ["steps", "parallel"],
  Restate: ["steps", "parallel"],
} as const;

export type Store = keyof typeof casesOf;
export type CaseName = (typeof casesOf.kv)[number];

export interface Workload {
  readonly call: (caller: number) => Promise<unknown>;
  /** Resolves when the work that the calls have begun is done. */
  readonly settle?: () => Promise<void>;
  readonly stop?: (() => Promise<void>) | undefined;
}

type Open = (inFlight: number) => Workload | Promise<Workload>;
type Workloads<Of extends Store> = Record<(typeof casesOf)[Of][number], Open>;

const value = "x".repeat(100);

function queueCases(queueOf: (concurrency: number) => MeasuredQueue | Promise<MeasuredQueue>) {
  const job = async (concurrency: number) => {
    const queue = await queueOf(concurrency);
    let [left, onEmpty] = [0, (): void => {}];
    const stop = queue.work(() => void (--left === 0 && onEmpty()));
    const call = (): Promise<unknown> => {
      left++;
      return queue.add({ value });
    };
    const settle = (): Promise<void> =>
      left === 0 ? Promise.resolve() : new Promise((resolve) => (onEmpty = resolve));
    return { call, settle, stop };
  };
  const idle: Open = async () => {
    const { call, settle, stop } = await job(1);
    // The handler may begin before the response to the add arrives.
    return { call: () => Promise.race([call().then(settle), settle()]), stop };
  };
  return { job, idle };
}

function stepCases(workflowsOf: (concurrency: number) => Workflows) {
  const open =
    (isParallel: boolean): Open =>
    (concurrency) => {
      const { run, stop } = workflowsOf(concurrency);
      return { call: () => run({ steps: 10, isParallel }), stop };
    };
  return { steps: open(false), parallel: open(true) };
}

async function ofKv(target: Target, keyCount: number): Promise<Workloads<"kv">> {
  const [kv, { json }] = [await connectKv(target), await loadLibrary(target.client)];
  const accounts = kv.typed(json<{ cents: number }>(), "account/");
  for (let first = 0; first < keyCount; first += 500) {
    const keys = Array.from({ length: Math.min(500, keyCount - first) }, (_, at) => first + at);
    await Promise.all(keys.map((key) => kv.put(`key/${key}`, value)));
    await Promise.all(keys.map((key) => accounts.put(String(key), { cents: 1e6 })));
  }
  const key = (): string => `key/${below(keyCount)}`;
  const withSignal = () => ({ signal: new AbortController().signal });
  const get = async (options?: { signal: AbortSignal }): Promise<void> => {
    if ((await kv.get(key(), options))?.text() !== value) throw new Error("a get has no value");
  };
  return {
    put: () => ({ call: () => kv.put(key(), value) }),
    get: () => ({ call: () => get() }),
    "put-signal": () => ({ call: () => kv.put(key(), value, withSignal()) }),
    "get-signal": () => ({ call: () => get(withSignal()) }),
    transfer: () => ({ call: () => transferOfKv(kv, accounts, keyCount) }),
    ...queueCases((concurrency) => kvQueue(kv, { name: "bench", concurrency })),
    ...stepCases((concurrency) => kvWorkflows(kv, concurrency)),
  };
}

/** Each caller has its own connection. */
async function ofPostgres(target: Target, keyCount: number): Promise<Workloads<"PostgreSQL">> {
  const first = await connectPostgres(target);
  await createAccounts(first, keyCount);
  await first.query(`CREATE TABLE keys (key text PRIMARY KEY, value text);
    INSERT INTO keys SELECT 'key/' || id, '${value}' FROM generate_series(0, ${keyCount - 1}) id`);
  const connections = [first];
  const open =
    (call: (db: PgClient) => Promise<unknown>): Open =>
    async (inFlight) => {
      while (connections.length < inFlight) connections.push(await connectPostgres(target));
      return { call: (caller) => call(connections[caller] as PgClient) };
    };
  const text = "INSERT INTO keys VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2";
  return {
    put: open((db) => db.query({ name: "put", text, values: [`key/${below(keyCount)}`, value] })),
    transfer: open((db) => transferOfPostgres(db, keyCount)),
  };
}

/** Connects, and stores `keyCount` keys and as many accounts. */
export async function workloadsOf(
  store: Store,
  target: Target,
  keyCount: number,
): Promise<Partial<Workloads<"kv">>> {
  if (store === "kv") return ofKv(target, keyCount);
  if (store === "PostgreSQL") return ofPostgres(target, keyCount);
  if (store === "BullMQ")
    return queueCases((concurrency) => bullQueue(target, { name: "bench", concurrency }));
  const workflows = await (store === "DBOS" ? dbosWorkflows : restateWorkflows)(target);
  return stepCases(() => workflows);
}
