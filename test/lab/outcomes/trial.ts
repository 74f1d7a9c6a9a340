/**
 * Runs one call that writes under every fault, and compares its outcome with the store.
 *
 *   1. The call runs without a fault. It has to change the store, or the comparison would prove nothing.
 *   2. For each of its requests, it runs again. The nodes execute that request, and the response is lost or arrives.
 *      All later requests meet one of the `laterFaults`.
 *   3. An error needs an outcome. After `not_applied`, the store has to stay as it was, also when the fault is over.
 */

import { KvError, type Client } from "../../../client/client.ts";
import type { Lab } from "../../../lab/simulate.ts";
import { refusal, relayedClient, type ClientRelay } from "../relayed-client.ts";

export interface WriteScene {
  /** The client under test. The faults begin with the call. */
  readonly kv: Client;
  /** Its client has no faults. */
  readonly lab: Lab;
  /** A name that no earlier trial has used. */
  readonly name: string;
}

export interface PreparedWrite {
  readonly call: () => Promise<unknown>;
  /** Reads what the call changes. Default: all keys. */
  readonly state?: () => Promise<unknown>;
  /** Stands between the faults and the nodes. */
  readonly relay?: ClientRelay;
  /** The client keeps the write after an error, and sends it within this time. */
  readonly resendsMs?: number;
}

/** Prepares a call. The store has the key `k` with the value 1, and no other. */
export type WriteCase = (scene: WriteScene) => PreparedWrite | Promise<PreparedWrite>;

type ClientOptions = NonNullable<Parameters<typeof relayedClient>[2]>;

const noConnection = (): Promise<Response> => Promise.reject(new TypeError("connect ECONNREFUSED"));

/** `nth` counts the later requests from 1. Null passes the request on. */
const laterFaults = {
  "no fault": () => null,
  "no connection": noConnection,
  "a closed client": noConnection,
  "one response, and no connection": (nth) => (nth === 1 ? null : noConnection()),
  "an expired token": (nth) => (nth === 1 ? refusal(401, "unauthorized") : noConnection()),
  "a lost right": () => refusal(403, "forbidden"),
  overload: () => refusal(429, "overloaded"),
  "an older node": () => refusal(404, "not_found"),
} satisfies Record<string, (nth: number) => Promise<Response> | null>;

interface RequestFault {
  /** The number of requests that reach the nodes before `later` begins. */
  readonly after: number;
  /** Whether the response to the last of these requests is lost. */
  readonly isLost: boolean;
  readonly later: keyof typeof laterFaults;
}

/** Returns a line for each fault after which the outcome is wrong. */
export async function wrongOutcomes(
  lab: Lab,
  write: WriteCase,
  options: ClientOptions = {},
): Promise<string[]> {
  const run = (fault: RequestFault) => runTrial(lab, write, { fault, options });
  const healthy = await run({ after: 0, isLost: false, later: "no fault" });
  if (healthy.ending !== "done") return [`without a fault: ${healthy.ending}, ${healthy.message}`];
  if (!healthy.hasChanged) return ["without a fault: the store has not changed"];
  const wrong: string[] = [];
  const rejected = await run({ after: 0, isLost: false, later: "a lost right" });
  if (rejected.ending === "unknown") wrong.push("unknown, although every request was rejected");
  for (const fault of faultsFor(healthy.requests)) {
    const { ending, hasChanged, message } = await run(fault);
    if (ending !== "no outcome" && !(ending === "not_applied" && hasChanged)) continue;
    const response = `response ${fault.after} ${fault.isLost ? "is lost" : "arrives"}`;
    wrong.push(`${response}, then ${fault.later}: ${ending}, ${message}`);
  }
  return wrong;
}

function* faultsFor(requests: number): Generator<RequestFault> {
  yield { after: 0, isLost: false, later: "no connection" };
  for (let after = 1; after <= requests; after++) {
    for (const later of Object.keys(laterFaults) as RequestFault["later"][]) {
      yield { after, isLost: true, later };
      if (after < requests && later !== "no fault") yield { after, isLost: false, later };
    }
  }
}

let trials = 0;

async function runTrial(
  lab: Lab,
  write: WriteCase,
  { fault, options }: { readonly fault: RequestFault; readonly options: ClientOptions },
) {
  await lab.kv.deleteRange({ all: true });
  await lab.kv.put("k", "1");
  let [isCalling, requests, tokens] = [false, 0, 0];
  const faulty: ClientRelay = async (request, send) => {
    // The simulated cluster has no tokens.
    Reflect.deleteProperty(request.headers ?? {}, "Authorization");
    if (!isCalling || request.path.endsWith("/readyz")) return send();
    const nth = ++requests - fault.after;
    const failure = nth > 0 ? laterFaults[fault.later](nth) : null;
    const response = await (failure ?? relay?.(request, send) ?? send());
    if (nth === 0 && fault.later === "a closed client") kv[Symbol.dispose]();
    if (nth === 0 && fault.isLost) throw new TypeError("read ECONNRESET");
    return response;
  };
  const token = (): string => `token-${tokens++}`;
  const { kv } = relayedClient(lab, faulty, { ...options, token, timeout: 200 });
  const prepared: PreparedWrite = await write({ kv, lab, name: `trial-${trials++}` });
  const { call, relay, state = () => storedKeys(lab), resendsMs = 5 } = prepared;
  const before = JSON.stringify(await state());
  isCalling = true;
  const ended = await call().then(() => ({ ending: "done", message: "" }), endingOf);
  isCalling = false;
  await lab.sleep(resendsMs);
  const hasChanged = JSON.stringify(await state()) !== before;
  kv[Symbol.dispose]();
  return { ...ended, hasChanged, requests };
}

const endingOf = (error: unknown) => ({
  ending: (KvError.is(error) ? error.outcome : undefined) ?? "no outcome",
  message: String(error),
});

/** With the key form of jobs. */
async function storedKeys(lab: Lab): Promise<unknown> {
  const { bytes } = await lab.kv.request({ method: "GET", path: "/v1/kv?jobs&limit=10000" });
  const { rows, more } = JSON.parse(new TextDecoder().decode(bytes)) as {
    rows: { key: string; revision: number; ttlMs?: number }[];
    more?: boolean;
  };
  if (more) throw new Error("the keys need more than one page");
  return rows.map(({ key, revision, ttlMs }) => [key, revision, ttlMs === undefined]);
}
