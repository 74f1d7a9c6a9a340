/**
 * A file named `NAME.seeds.test.ts` shares the numbers that it goes through (seeds, places of a fault) among the
 * runtimes: `KV_SHARE=2/3` takes the second of three shares. Without the variable, as in `npm run unit`, a run takes all.
 */

const [, part = "1", parts = "1"] = /^(\d+)\/(\d+)$/.exec(process.env["KV_SHARE"] ?? "") ?? [];

export const sharesSeeds = (path: string): boolean => path.endsWith(".seeds.test.ts");

/** The environment of the run on the runtime at `position` of `count`. */
export const shareOf = (position: number, count: number): { KV_SHARE: string } => ({
  KV_SHARE: `${position + 1}/${count}`,
});

/** Of `count` whole numbers those of this run. Shares are of one size, give or take one. */
export function* sharedNumbers(count: number, first = 0): Generator<number> {
  for (let at = Number(part) - 1; at < count; at += Number(parts)) yield first + at;
}

/** Of the places 0, `step`, twice `step` and so on below `end` those of this run. */
export function* sharedPlaces(end: number, step: number): Generator<number> {
  for (const count of sharedNumbers(Math.ceil(end / step))) yield count * step;
}
