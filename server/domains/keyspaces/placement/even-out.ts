/**
 * Evens out things on nodes, such as replicas or leaders, if each thing may move to some nodes only. A node that has at
 * least two more than another gives one away. If no such move is allowed, a chain of moves may have the same effect:
 *
 *     node 1 (5) ─► node 2 (4) ─► node 3 (3)        node 2 gives away another thing than it gets
 *
 * Each step lowers the sum of the squares of the counts, so the steps end. Without a chain, no arrangement is more even.
 */

export interface Movables<Place, Thing> {
  readonly places: readonly Place[];
  countOn(place: Place): number;
  /** Undefined if nothing may move between the two. */
  find(from: Place, to: Place): Thing | undefined;
  move(thing: Thing, from: Place, to: Place): void;
}

type Step<Place, Thing> = readonly [thing: Thing, from: Place, to: Place];

export function evenOut<Place, Thing>(things: Movables<Place, Thing>): void {
  const tried = new Map(things.places.map((place) => [place, new Set<Place>()]));
  for (;;) {
    const fullestFirst = things.places.toSorted((a, b) => things.countOn(b) - things.countOn(a));
    const steps = singleStep(things, fullestFirst, tried) ?? shortestChain(things, fullestFirst);
    if (steps === null) return;
    for (const step of steps) things.move(...step);
  }
}

/** `tried` has the pairs without a move. If a move becomes possible later, `shortestChain` finds it. */
function singleStep<Place, Thing>(
  things: Movables<Place, Thing>,
  fullestFirst: readonly Place[],
  tried: ReadonlyMap<Place, Set<Place>>,
): Step<Place, Thing>[] | null {
  const emptiestFirst = things.places.toSorted((a, b) => things.countOn(a) - things.countOn(b));
  for (const from of fullestFirst) {
    const [count, failed] = [things.countOn(from), tried.get(from)];
    for (const to of emptiestFirst) {
      if (failed?.has(to)) continue;
      if (count - things.countOn(to) < 2) break;
      const thing = things.find(from, to);
      if (thing !== undefined) return [[thing, from, to]];
      failed?.add(to);
    }
  }
  return null;
}

/** A place that a fuller one has reached in vain is of no use to an emptier one, so each is visited once. */
function shortestChain<Place, Thing>(
  things: Movables<Place, Thing>,
  fullestFirst: readonly Place[],
): Step<Place, Thing>[] | null {
  const unvisited = new Set(fullestFirst);
  const counts = fullestFirst.map((place) => things.countOn(place));
  for (const count of new Set(counts.filter((each) => each >= Math.min(...counts) + 2))) {
    const starts = [...unvisited].filter((place) => things.countOn(place) === count);
    const chains = new Map(starts.map((place): [Place, Step<Place, Thing>[]] => [place, []]));
    for (const start of starts) unvisited.delete(start);
    for (const [from, before] of chains) {
      for (const to of unvisited) {
        const thing = things.find(from, to);
        if (thing === undefined) continue;
        const chain = [...before, [thing, from, to] as const];
        if (count - things.countOn(to) >= 2) return chain;
        unvisited.delete(to);
        chains.set(to, chain);
      }
    }
  }
  return null;
}
