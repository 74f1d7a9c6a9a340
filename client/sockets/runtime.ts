/**
 * The sockets of the runtime, and whether a request may use them instead of `fetch`.
 *
 * `fetch` does some things that a program may rely on. It follows the proxy variables, it can be replaced, and
 * Node.js lets a program replace what `fetch` connects with. Requests then go over `fetch`.
 */

import { isOfRuntime } from "../values/event-loop.ts";
import { addressOfUrl } from "./origin.ts";

/** The parts of `node:net` that the client uses. Its types are not imported, because browsers do not have them. */
export interface Net {
  readonly connect: (options: {
    readonly host: string;
    readonly port: number;
    readonly noDelay: boolean;
    readonly keepAlive: boolean;
    readonly keepAliveInitialDelay: number;
  }) => NetSocket;
  /** The options of `node:tls` for a program that has certificates of its own, and does not use the runtime's `fetch`. */
  readonly certificates?: () => object;
}

/** The parts of `node:tls` that the client uses. */
interface Tls {
  connect(options: {
    readonly host: string;
    readonly port: number;
    readonly servername: string | undefined;
    readonly ALPNProtocols: readonly string[];
  }): NetSocket & {
    setNoDelay(isOn: boolean): unknown;
    setKeepAlive(isOn: boolean, delayMs: number): unknown;
  };
}

export interface NetSocket {
  on(event: "connect" | "secureConnect" | "end" | "close", listener: () => void): this;
  on(event: "data", listener: (bytes: Uint8Array) => void): this;
  on(event: "error", listener: (error: Error) => void): this;
  write(bytes: Uint8Array): boolean;
  ref(): unknown;
  unref(): unknown;
  destroy(): unknown;
}

interface Runtime {
  readonly process?: {
    readonly getBuiltinModule?: (name: string) => unknown;
    readonly env?: Readonly<Record<string, string | undefined>>;
  };
  readonly navigator?: { readonly userAgent?: string };
  readonly Deno?: {
    readonly createHttpClient?: (options: object) => { close(): void };
    readonly permissions: {
      querySync(of: { readonly name: "env"; readonly variable: string }): {
        readonly state: string;
      };
    };
  };
  readonly Bun?: unknown;
}

const runtime = globalThis as Runtime;
/**
 * Null if the program has replaced the global `fetch` before it imports the client. The `fetch` of Next.js has the same name
 * in its source, and has to see each read, or the page would keep the values of its build.
 */
const ownFetch =
  isOfRuntime(globalThis.fetch, "fetch") && !("__nextPatched" in globalThis.fetch)
    ? globalThis.fetch
    : null;
/**
 * The names under which Node.js keeps what `fetch` connects with, and under which the package `undici` replaces it.
 * Since version 26 it is under the second name, and a wrapper of it is under the first.
 */
const dispatcherSymbols = ["undici.globalDispatcher.1", "undici.globalDispatcher.2"].map((name) =>
  Symbol.for(name),
);

export const isCloudflareWorker = (): boolean =>
  runtime.navigator?.userAgent === "Cloudflare-Workers";

/** Null in browsers. */
export function netOfRuntime(): Net | null {
  // A Cloudflare Worker must not use a connection for two requests that it serves.
  if (isCloudflareWorker()) return null;
  return (runtime.process?.getBuiltinModule?.("node:net") as Net | undefined) ?? null;
}

/** TCP probes a connection that has been silent for this time, so that a firewall does not forget a long wait. */
const keepAliveMs = 60_000;

/**
 * Connects as the `fetch` of Node.js does, so both trust the same CAs and check the same name. `onOpen` is called after the
 * TLS handshake. Nothing may be written before it, so that a write to a node with a wrong certificate is `not_applied`.
 */
export function openSocket(net: Net, origin: string, onOpen: () => void): NetSocket {
  const { host, port, isSecure } = addressOfUrl(origin);
  if (!isSecure) {
    const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs };
    return net.connect({ host, port, ...options }).on("connect", onOpen);
  }
  const tls = runtime.process?.getBuiltinModule?.("node:tls") as Tls;
  // RFC 6066, section 3: an IP address is no server name.
  const servername = /^[\d.]+$|:/.test(host) ? undefined : host;
  const own = net.certificates?.();
  const socket = tls.connect({ ...own, host, port, servername, ALPNProtocols: ["http/1.1"] });
  socket.setNoDelay(true);
  socket.setKeepAlive(true, keepAliveMs);
  return socket.on("secureConnect", onOpen);
}

/**
 * Whether requests to `https://` may use sockets. On Bun they are slower than `fetch`. On Deno, `node:tls` and `fetch` can
 * trust different certificates. A dispatcher other than the default one may have its own CAs, a client certificate or a proxy.
 */
export const mayUseTls = (net: Net): boolean =>
  net.certificates !== undefined || (isNode && connectorOfFetch() === "Agent");

/** The program has given the global `fetch` another meaning, as tests do. */
export const isFetchReplaced = (): boolean => globalThis.fetch !== ownFetch;

/**
 * The global `fetch`. Bun and Deno keep free connections for minutes, and each has its own way around them. Node.js closes
 * them after a few seconds.
 */
export function fetchOfRuntime(
  url: string,
  init: RequestInit & { readonly needsNewConnection?: boolean },
): Promise<Response> {
  if (init.needsNewConnection !== true || isFetchReplaced()) return fetch(url, init);
  const client = runtime.Deno?.createHttpClient?.({});
  if (client === undefined) return fetch(url, { ...init, keepalive: false });
  // The body of the answer still arrives after `close`.
  return fetch(url, { ...init, client } as RequestInit).finally(() => client.close());
}

/** Tells for which hosts of `http://` the runtime's `fetch` connects as a socket does: to the host itself, without a proxy. */
export class FetchRoutes {
  readonly #hasProxy: boolean;
  /** Hosts that need no proxy. */
  readonly #exempt: readonly string[];

  /** `variable` returns null if the program may not read the environment variable. */
  constructor(variable: (name: string) => string | null = variableOf) {
    const proxies = ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"].map(variable);
    this.#hasProxy = proxies.some((value) => value !== "");
    const exempt = variable("no_proxy") || variable("NO_PROXY") || "";
    this.#exempt = exempt.toLowerCase().split(/[\s,]+/);
  }

  /** `host`: with or without a port. */
  isDirect(host: string): boolean {
    const connector = connectorOfFetch();
    const readsVariables = connector === "EnvHttpProxyAgent";
    // Node.js reads the variables only if it is told to. It then has a dispatcher that does so.
    const isPlain = connector === "Agent" && (isNode || !this.#hasProxy);
    return isPlain || ((readsVariables || connector === "Agent") && this.#isExempt(host));
  }

  /** The runtimes know more forms than these. With any other form, requests go over `fetch`. */
  #isExempt(host: string): boolean {
    const name = host.replace(/:\d+$/, "");
    const isFor = (entry: string): boolean =>
      entry === "*" || entry === name || (entry.startsWith(".") && name.endsWith(entry));
    return this.#exempt.some(isFor);
  }
}

/** The class with which `fetch` connects. `Agent` is the one that it has from the start, without options. */
function connectorOfFetch(): string {
  let connector = "Agent";
  for (const symbol of dispatcherSymbols) {
    const dispatcher = (globalThis as unknown as Record<symbol, object | undefined>)[symbol];
    const name = dispatcher?.constructor.name ?? "Agent";
    if (name !== "Agent" && name !== "Dispatcher1Wrapper") connector = name;
    else if (name === "Agent" && dispatcher !== undefined && isConfigured(dispatcher)) return "own";
  }
  return connector;
}

const configured = new WeakMap<object, boolean>();

/** Whether a program has made this `Agent` with options, or has added interceptors. It keeps both under symbols. */
function isConfigured(agent: object): boolean {
  const known = configured.get(agent);
  if (known !== undefined) return known;
  const fields = agent as Readonly<Record<symbol | "dispatch", unknown>>;
  const field = (name: string): unknown => {
    const symbol = Object.getOwnPropertySymbols(agent).find(
      ({ description }) => description === name,
    );
    return symbol === undefined ? undefined : fields[symbol];
  };
  const options = Object.values(field("options") ?? {});
  const { name: factory = "defaultFactory" } = (field("factory") ?? {}) as { name?: string };
  const is =
    options.some((value) => value !== undefined && value !== Infinity) ||
    factory !== "defaultFactory" ||
    fields.dispatch !== (Object.getPrototypeOf(agent) as typeof fields).dispatch;
  configured.set(agent, is);
  return is;
}

const isNode = runtime.Bun === undefined && runtime.Deno === undefined;

/** Empty if the variable is not set. */
function variableOf(name: string): string | null {
  const state = runtime.Deno?.permissions.querySync({ name: "env", variable: name }).state;
  // Deno would ask the user, or throw.
  if (state !== undefined && state !== "granted") return null;
  return runtime.process?.env?.[name] ?? "";
}
