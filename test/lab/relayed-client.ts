/** A client of a simulated cluster whose requests pass a function of the test, which may delay or replace them. */

import { AsyncLocalStorage } from "node:async_hooks";
import { Client, KvError, type ConnectOptions, type RawRequest } from "../../client/client.ts";
import type { Lab } from "../../lab/simulate.ts";

export type ClientRelay = (request: RawRequest, send: () => Promise<Response>) => Promise<Response>;

const statuses = Array.from({ length: 300 }, (_, at) => 300 + at);

interface RelayedOptions extends ConnectOptions {
  readonly sharesRequests?: boolean;
  /** The class of another version. */
  readonly ClientClass?: typeof Client;
}

export function relayedClient(
  lab: Pick<Lab, "kv">,
  relay: ClientRelay = (_request, send) => send(),
  { sharesRequests = false, ClientClass = Client, ...given }: RelayedOptions = {},
) {
  const warnings: string[] = [];
  // The paths of a client with a keyspace have their prefix already.
  const nodes = given.keyspace === undefined ? lab.kv : lab.kv.keyspace("default");
  const options: ConnectOptions = {
    discover: false,
    ...given,
    warn: (message) => warnings.push(message),
    fetch: async (url, { signal, ...init }) => {
      const { pathname, search } = new URL(url);
      const request = { ...init, path: pathname + search } as RawRequest;
      const send = async (): Promise<Response> => {
        const call = { ...request, also: statuses, waitMs: 600_000 };
        const asked = { idempotencyKey: false, ...(signal && { signal }) } as const;
        const { bytes, status, headers } = await nodes.request(call, asked);
        return new Response(bytes as BodyInit, { status, headers });
      };
      const response = await relay(request, send);
      // As with `fetch`, an abort cuts off an answer that is on its way.
      signal?.throwIfAborted();
      return response;
    },
  };
  // A client with its own `fetch` shares requests only if it has a way to a node in its process. This one takes none.
  const kv = new ClientClass("relay:80", options, sharesRequests ? { ask: () => null } : null);
  return { kv, warnings };
}

/** Runs `work` as another request of the program would: outside of the function of a transaction. */
export const elsewhere: <R>(work: () => R) => R = AsyncLocalStorage.snapshot();

/** The answer of a node that refuses a request. */
export const refusal = async (status: number, code: string, field?: string): Promise<Response> =>
  Response.json(
    { code, field, detail: `refused with ${code}`, outcome: "not_applied" },
    { status },
  );

export async function rejection(call: Promise<unknown>): Promise<KvError> {
  const error = await call.then(
    () => "the call has resolved",
    (reason: unknown) => reason,
  );
  if (!KvError.is(error)) throw new Error(String(error));
  return error;
}
