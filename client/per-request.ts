/**
 * One client for each request of a Cloudflare Worker. A Worker serves many requests in one program, but each `fetch` and each
 * timer belongs to one request, and ends with it. A call that waits for the call of another request may therefore wait for ever.
 *
 * So `connect` returns a *handle* there, which passes each call to the client of the current request. A value that a program
 * derives from a client, such as a typed store, is a handle too. Within one request, calls keep their order and share requests.
 *
 * A Worker does not tell which request is running, or when it ends. But only the request that has made a `WebSocketPair` can read
 * its state. A `Response` would not do, because an attempt of another request to clone it locks its body.
 */

/** The methods and properties of a client whose results make calls later. */
const derivingMethods = new Set<unknown>([
  "keyspace",
  "shardOf",
  "typed",
  "jobs",
  "stream",
  "object",
  "remote",
  "objects",
]);
const closingMethods = new Set<unknown>(["close", Symbol.dispose, Symbol.asyncDispose]);
const derivedProperties = new Set<unknown>(["series", "cluster"]);

/** The number of recent clients that are kept although they are idle, because their requests may make further calls. */
const idleMax = 32;
/** The maximum number of clients. Each new request tries the sockets of all of them. */
const clientsMax = 1_024;
/** A call without a promise may still have work, such as sending the values of a series. It counts as running for this time. */
const workMs = 2_000;
/** The calls of a request that was cancelled never end. They count as running for this time. */
const callMsMax = 300_000;

type Members = Readonly<Record<string | symbol, unknown>>;
type Method = (...args: readonly unknown[]) => unknown;

/** One end of a `WebSocketPair` that is never opened. */
interface UnopenedSocket {
  readonly readyState: number;
}

declare const WebSocketPair: new () => { readonly 0: UnopenedSocket };

/** The client of one request. */
interface Owned {
  readonly client: object;
  /** Only the request of the client can read its state. Null outside of all requests. */
  readonly socket: UnopenedSocket | null;
  running: number;
  usedMs: number;
  busyUntilMs: number;
}

class RequestClients {
  readonly #make: () => object;
  /** The most recently used client is the last one. */
  #all: Owned[] = [];
  /** The client for code that runs while the module loads. */
  #outside: Owned | null = null;

  constructor(make: () => object) {
    this.#make = make;
  }

  get current(): Owned {
    const at = this.#all.findLastIndex(isOfThisRequest);
    let [owned] = at < 0 ? [] : this.#all.splice(at, 1);
    if (owned === undefined) {
      const socket = newSocket();
      if (socket === null) return (this.#outside ??= this.#new(null));
      this.#forgetOld();
      owned = this.#new(socket);
    }
    owned.usedMs = Date.now();
    this.#all.push(owned);
    return owned;
  }

  #new(socket: UnopenedSocket | null): Owned {
    return { client: this.#make(), socket, running: 0, usedMs: 0, busyUntilMs: 0 };
  }

  #forgetOld(): void {
    const nowMs = Date.now();
    const isBusy = ({ running, usedMs, busyUntilMs }: Owned): boolean =>
      nowMs < busyUntilMs || (running > 0 && nowMs < usedMs + callMsMax);
    const firstRecent = this.#all.length - idleMax;
    this.#all = this.#all
      .filter((owned, at) => at >= firstRecent || isBusy(owned))
      .slice(-clientsMax);
  }
}

/** Null outside of all requests, where a Worker allows no sockets. */
function newSocket(): UnopenedSocket | null {
  try {
    return new WebSocketPair()[0];
  } catch {
    return null;
  }
}

function isOfThisRequest({ socket }: Owned): boolean {
  try {
    return socket?.readyState !== undefined;
  } catch {
    return false;
  }
}

/** Returns a handle of the clients that `make` returns. It calls `make` at once, so that wrong arguments throw here. */
export const perRequest = <C extends object>(make: () => C): C =>
  handleOf(new RequestClients(make), { derive: (client) => client, isClient: true }) as C;

interface Derivation {
  /** Makes the value of the handle from the client of a request. */
  readonly derive: (client: object) => object;
  readonly isClient: boolean;
  /** Whether the method `index` derives a value. On the stub of an object, it is a method of the program. */
  readonly hasIndexes?: boolean;
}

function handleOf(
  clients: RequestClients,
  { derive, isClient, hasIndexes = false }: Derivation,
): object {
  const values = new WeakMap<object, Members>();
  /** The handles of properties, by name. */
  const derived = new Map<string, object>();
  let isClosed = false;
  const valueFor = (client: object): Members => {
    const value = values.get(client) ?? (derive(client) as Members);
    values.set(client, value);
    // No request may end the connections of another one, so each client is closed by its own request.
    if (isClosed) (value["close"] as Method).call(value);
    return value;
  };
  const invoke = (client: object, name: string | symbol, args: readonly unknown[]): unknown => {
    const value = valueFor(client);
    return (value[name] as Method).apply(value, [...args]);
  };
  const call = (name: string | symbol, args: readonly unknown[]): unknown => {
    if (isClient ? derivingMethods.has(name) : hasIndexes && name === "index") {
      const derivation = {
        derive: (client: object) => invoke(client, name, args) as object,
        isClient: name === "keyspace" || name === "shardOf",
        hasIndexes: name === "typed" || name === "objects",
      };
      return handleOf(clients, derivation);
    }
    if (isClient && closingMethods.has(name)) isClosed = true;
    const owned = clients.current;
    return counted(owned, invoke(owned.client, name, args));
  };
  const first = valueFor(clients.current.client);
  // An empty target, because a proxy must return the frozen properties of its target unchanged.
  return new Proxy(Object.create(Object.getPrototypeOf(first) as object | null) as Members, {
    get(own, name) {
      if (Object.hasOwn(own, name) || name === "constructor") return own[name];
      if (typeof first[name] === "function")
        return (...args: readonly unknown[]) => call(name, args);
      if (!isClient || !derivedProperties.has(name)) return valueFor(clients.current.client)[name];
      const ofProperty = (client: object): object => valueFor(client)[name] as object;
      const handle =
        derived.get(String(name)) ?? handleOf(clients, { derive: ofProperty, isClient: false });
      derived.set(String(name), handle);
      return handle;
    },
  });
}

/** Keeps the client while the call that has returned `result` runs. */
function counted(owned: Owned, result: unknown): unknown {
  if (!(result instanceof Promise)) {
    owned.busyUntilMs = Date.now() + workMs;
    return result;
  }
  owned.running++;
  const ended = result.finally(() => {
    owned.running--;
  });
  // The promise of `work` has methods of its own.
  return "stop" in result ? Object.assign(ended, result) : ended;
}
