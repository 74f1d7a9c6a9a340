/**
 * Tells whether a function of the program reads the time of day. While the function runs, `Date` and `Temporal` are proxies that
 * count such reads. They return the true time, because a program may keep it, as a generator of ordered ids does.
 */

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
  const places: [owner: object, name: string][] = [[globalThis, "Date"]];
  if ("Temporal" in globalThis) places.push([globalThis, "Temporal"]);
  // A function may compare the constructor of a date with `Date`.
  if (Date.prototype.constructor === Date) places.push([Date.prototype, "constructor"]);
  const clocks = places.map(([owner, name]) => ({ owner, name, clock: Reflect.get(owner, name) }));
  const before = reads;
  for (const { owner, name, clock } of clocks) Reflect.set(owner, name, proxyOf(clock));
  try {
    return run();
  } finally {
    for (const { owner, name, clock } of clocks) Reflect.set(owner, name, clock);
    if (reads > before) onRead();
  }
}
