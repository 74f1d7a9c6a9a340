/** `--part K/N` divides a run among N machines. Each computes the same division from the checkout alone. */

export interface RunPart {
  /** From 1 to `count`. */
  readonly number: number;
  readonly count: number;
}

export const wholeRun: RunPart = { number: 1, count: 1 };

/** Null unless the arguments are empty or `--part K/N`, with K from 1 to N. */
export function parsePart(args: readonly string[]): RunPart | null {
  if (args.length === 0) return wholeRun;
  const found = /^--part ([1-9]\d{0,2})\/([1-9]\d{0,2})$/.exec(args.join(" "));
  const [number, count] = [Number(found?.[1]), Number(found?.[2])];
  return number <= count ? { number, count } : null;
}

/** Deals the items out in turn. If they are sorted by their duration, the parts take about the same time. */
export const itemsOfPart = <T>(items: readonly T[], { number, count }: RunPart): T[] =>
  items.filter((_, position) => position % count === number - 1);
