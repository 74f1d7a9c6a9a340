/**
 * Random numbers that a seed determines (mulberry32), for runs that must be repeatable.
 *
 * Each part of a simulation draws from its own named stream. So one more message on the network does not change the
 * numbers that the clients, the disks or the faults get.
 */

import { must } from "../../server/base/assert.ts";

/** The source of a whole simulation. It gives no numbers, so that no two parts share a stream by accident. */
export type RandomStreams = Pick<SeededRandom, "stream">;

export class SeededRandom {
  readonly #seed: number;
  readonly #streams = new Map<string, SeededRandom>();
  #state: number;

  constructor(seed: number) {
    this.#seed = seed >>> 0;
    this.#state = this.#seed;
  }

  /** The stream of this name. Only the seed and the name decide its numbers. A second call continues the same stream. */
  stream(name: string): SeededRandom {
    let stream = this.#streams.get(name);
    if (stream === undefined) {
      stream = new SeededRandom(seedOfStream(this.#seed, name));
      this.#streams.set(name, stream);
    }
    return stream;
  }

  /** A number from 0 to less than 1. */
  float(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let mixed = this.#state;
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  /** An integer from 0 to less than `limit`. */
  below(limit: number): number {
    return Math.floor(this.float() * limit);
  }

  pick<T>(from: readonly T[]): T {
    return must(from[this.below(from.length)], "there is something to pick from");
  }
}

function seedOfStream(seed: number, name: string): number {
  let hash = seed;
  for (let at = 0; at < name.length; at++) {
    hash = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b) + name.charCodeAt(at);
  }
  return hash;
}
