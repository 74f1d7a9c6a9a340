/**
 * Tells whether a function of the program reads the time of day. While the function runs, `Date` and `Temporal` are proxies that
 * count such reads. They return the true time, because a program may keep it, as a generator of ordered ids does.
 */

const clockNames = ["Date", "Temporal"];

let reads = 0;

const counting: ProxyHandler<DateConstructor> = {
  get(clock, name) {
    if (name === "now" || name === "Now") reads++;
    return Reflect.get(clock, name);
  },
  apply: (clock) => (reads++, clock()),
  construct(clock, args, subclass) {
    if (args.length === 0) reads++;
    return Reflect.construct(clock, args, subclass);
  },
};

/** The proxy of each clock. A proxy is its own proxy, because it stays in place if a node ends the function at its timeout. */
const proxies = new WeakMap<object, object>();

function proxyOf(clock: DateConstructor): object {
  const proxy = proxies.get(clock) ?? new Proxy(clock, counting);
  proxies.set(clock, proxy).set(proxy, proxy);
  return proxy;
}

/** Calls `onRead` after `run` if that has read the time. */
export function watchingClock<T>(run: () => T, onRead: () => void): T {
  const clocks = clockNames
    .filter((name) => name in globalThis)
    .map((name) => [name, Reflect.get(globalThis, name) as DateConstructor] as const);
  const before = reads;
  for (const [name, clock] of clocks) Reflect.set(globalThis, name, proxyOf(clock));
  try {
    return run();
  } finally {
    for (const [name, clock] of clocks) Reflect.set(globalThis, name, clock);
    if (reads > before) onRead();
  }
}
