/**
 * Requests to the node that has served the page. The page is a client like any other: it uses the routes that every
 * program can use. It has a small client of its own, because it asks one node only and must stay small.
 */

import type { Duplicate } from "../client/values/error.ts";

/** The longest time without a byte. A node holds a request, and is silent on a stream, for a shorter time. */
const silenceMs = 15_000;
/** The longest wait for a scan, which a busy node executes in small steps. */
const scanSilenceMs = 300_000;
/** The pause before a write whose outcome is unknown is sent again, and how often that happens. */
const againMs = 1_000;
const triesMax = 30;

/** An error that the node has answered, or `unreachable`. The message is the node's own sentence. */
export class RequestError extends Error {
  readonly code: string;
  /** It is not known whether a write was executed. */
  readonly isUnsure: boolean;
  /** The error says nothing about an earlier try of the request. */
  readonly isOfOneTry: boolean;
  /** Set if a unique index has rejected the write. */
  readonly duplicate: Duplicate | undefined;

  constructor(code: string, message: string, traits: ErrorTraits) {
    const { isUnsure = false, isOfOneTry = true, duplicate } = traits;
    super(message);
    this.duplicate = duplicate;
    this.code = code;
    this.isUnsure = isUnsure;
    this.isOfOneTry = isOfOneTry;
  }
}

type ErrorTraits = Partial<Pick<RequestError, "isUnsure" | "isOfOneTry" | "duplicate">>;

export const codeOf = (error: unknown): string => (error instanceof RequestError ? error.code : "");

export interface Request {
  readonly method?: "GET" | "POST" | "PUT" | "DELETE";
  readonly headers?: Readonly<Record<string, string>>;
  /** Sent as JSON. */
  readonly body?: unknown;
  /** The node reads a whole range before it responds, and changes nothing. */
  readonly isScan?: boolean;
  /** Sent in place of the token of this tab. If the node rejects it, the tab keeps its own. */
  readonly token?: string;
  readonly signal?: AbortSignal;
}

export type QueryParameters = Readonly<Record<string, string | null | undefined>>;

/** Adds parameters to a path or an address. QueryParameters without a value are left out. Slashes and colons stay readable. */
export function withQuery(path: string, parameters: QueryParameters): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value
      ? `${name}=${encodeURIComponent(value).replaceAll("%2F", "/").replaceAll("%3A", ":")}`
      : [],
  );
  return pairs.length === 0 ? path : `${path}?${pairs.join("&")}`;
}

/** Told after each request whether the node has answered, when it asks for another token, and when a write is retried. */
export interface RequestListener {
  contact(isHeard: boolean): void;
  refused(): void;
  retrying(): void;
}

let listener: RequestListener;

export function listenToRequests(given: RequestListener): void {
  listener = given;
}

const tokenName = "token";
const never = new AbortController().signal;

/** The clock of the node minus that of the browser. It is up to two seconds too small, because `Date` has whole seconds. */
let clockLeadMs = 0;

/** The time on the clock of the node, which runs the alarms. A browser's clock counts if it agrees with that. */
export const nodeTimeMs = (): number =>
  Date.now() + (clockLeadMs > -2_000 && clockLeadMs <= 0 ? 0 : clockLeadMs);

export const tabToken = (): string => sessionStorage.getItem(tokenName) ?? "";

/** An empty text forgets the token. */
export const setToken = (token: string): void => sessionStorage.setItem(tokenName, token);

/** Yields the head of the answer, and then its body in parts. Throws a `RequestError`, or for a read the reason of the signal. */
async function* open(path: string, request: Request): AsyncGenerator<string> {
  const { method = "GET", headers, body, token = tabToken(), signal = never } = request;
  signal.throwIfAborted();
  const isWrite = method !== "GET" && request.isScan !== true;
  const given = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const beginWait = (): void => {
    clearTimeout(timer);
    timer = setTimeout(() => given.abort(), request.isScan ? scanSilenceMs : silenceMs);
  };
  try {
    beginWait();
    const response = await fetch(path, {
      method,
      headers: {
        ...(token && { Authorization: `Bearer ${token}` }),
        ...(body !== undefined && { "Content-Type": "application/json" }),
        ...headers,
      },
      body: JSON.stringify(body),
      signal: AbortSignal.any([signal, given.signal]),
      cache: "no-store",
    });
    if (!response.ok) {
      const problem = problemOf(response.status, await response.text(), isWrite);
      listener.contact(problem.code !== "unreachable");
      // Another request may have led to a new token meanwhile.
      const isOwn = request.token === undefined && token === tabToken();
      if (response.status === 401 && isOwn) listener.refused();
      throw problem;
    }
    listener.contact(true);
    clockLeadMs = Date.parse(response.headers.get("Date") ?? "") - Date.now() || 0;
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    for (;;) {
      const { done = true, value = "" } = (await reader?.read()) ?? {};
      if (done) return;
      beginWait();
      yield value;
    }
  } catch (error) {
    if (error instanceof RequestError) throw error;
    if (signal.aborted && isWrite) throw abandoned();
    signal.throwIfAborted();
    listener.contact(false);
    throw new RequestError("unreachable", "the node did not answer", { isUnsure: isWrite });
  } finally {
    clearTimeout(timer);
    given.abort();
  }
}

const abandoned = (): RequestError =>
  new RequestError("abandoned", "the page has stopped sending it", { isUnsure: true });

interface Problem {
  readonly code?: string;
  readonly detail?: string;
  readonly outcome?: string;
  readonly duplicate?: Duplicate;
}

function problemOf(status: number, body: string, isWrite: boolean): RequestError {
  try {
    const { code, detail, outcome, duplicate } = JSON.parse(body) as Problem;
    if (code === undefined || detail === undefined) throw new Error("no problem of a node");
    const isOfOneTry = status === 401 || status === 429 || status >= 500;
    return new RequestError(code, detail, {
      isUnsure: outcome === "unknown",
      isOfOneTry,
      duplicate,
    });
  } catch {
    // A proxy has answered. With a status from 500 on, it may have passed the request on.
    if (status < 500) return new RequestError("", `a proxy answered with status ${status}`, {});
    const message = `the node did not answer: a proxy answered with status ${status}`;
    return new RequestError("unreachable", message, { isUnsure: isWrite });
  }
}

export async function askText(path: string, request: Request): Promise<string> {
  let text = "";
  for await (const part of open(path, request)) text += part;
  return text;
}

/** The JSON of the answer. Its form is that of the route, because the page comes from the same node. */
export const askNode = async <Answer>(path: string, request: Request): Promise<Answer> =>
  JSON.parse(await askText(path, request)) as Answer;

/** The lines of a stream, in batches as they arrive. Ends when the node ends the stream. */
export async function* stream<Line>(
  path: string,
  signal: AbortSignal,
): AsyncGenerator<readonly Line[]> {
  let rest = "";
  // A node watches several shards only for a reader that keeps a revision for each, as `follow.ts` does.
  const headers = { Accept: "application/x-ndjson; shards=all" };
  for await (const part of open(path, { headers, signal })) {
    const lines = (rest + part).split("\n");
    rest = lines.pop() ?? "";
    yield lines.map((line) => JSON.parse(line) as Line);
  }
}

/**
 * Sends a change that the nodes execute once, however often it arrives. So while its outcome is unknown, the same
 * request is sent again, until the signal aborts.
 */
export async function change<Answer>(path: string, request: Request): Promise<Answer> {
  // 128 random bits, as two numbers.
  const headers = { "Idempotency-Key": crypto.getRandomValues(new BigUint64Array(2)).join() };
  for (let tries = 1; ; tries++) {
    try {
      return await askNode<Answer>(path, { ...request, headers });
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      if (!(error.isUnsure || (tries > 1 && error.isOfOneTry))) throw error;
      if (tries === triesMax || request.signal?.aborted)
        throw new RequestError(error.code, error.message, { isUnsure: true });
    }
    listener.retrying();
    await sleep(againMs, request.signal);
    if (request.signal?.aborted) throw abandoned();
  }
}

/** Ends early when `signal` aborts. */
export const sleep = (ms: number, signal = never): Promise<void> =>
  new Promise((resolve) => {
    const end = (): void => {
      signal.removeEventListener("abort", end);
      resolve();
    };
    signal.addEventListener("abort", end);
    setTimeout(end, ms);
  });
