/** Percentiles of the pooled samples of all rounds, and how far their ratios can be trusted. */

import { SeededRandom } from "../../../lab/world/random.ts";
import { percentile } from "../disk-sync.ts";
import type { Subject } from "../subject.ts";
import type { Samples } from "./load.ts";

/** The samples of each subject, for one second of the same arrivals. */
export type ArrivalRound = Partial<Record<Subject["name"], Samples>>;
type Ratio = (rounds: readonly ArrivalRound[]) => number;

const resampleCount = 200;
const shown = (value: number): string => (Number.isNaN(value) ? "-" : value.toFixed(2));

/** A bootstrap interval of 90 %. It draws whole seconds, because one stall delays many requests. */
function intervalOf(ratio: Ratio, rounds: readonly ArrivalRound[]): string {
  if (Number.isNaN(ratio(rounds))) return "-";
  const random = new SeededRandom(1);
  const draw = (): number => ratio(rounds.map(() => random.pick(rounds)));
  const ratios = Float64Array.from({ length: resampleCount }, draw).sort();
  return [0.05, 0.95].map((share) => shown(percentile(ratios, share))).join("-");
}

export const arrivalsHead = [
  ...["arrivals", "from the planned start", "kv samples", "kv ms", "other ms", "etcd ms"],
  ...["× other", "90 % interval", "× etcd"],
];

export function arrivalRows(title: string, all: readonly ArrivalRound[]): string[][] {
  const rowOf = (kind: keyof Samples, percent: number): string[] => {
    const pooled = (name: Subject["name"], rounds = all): Float64Array =>
      new Float64Array(rounds.flatMap((round) => round[name]?.[kind] ?? [])).sort();
    const ms = (name: Subject["name"], rounds = all): number =>
      percentile(pooled(name, rounds), percent / 100);
    const ratio: Ratio = (rounds) => ms("kv", rounds) / ms("other", rounds);
    const times = [ms("kv"), ms("other"), ms("etcd")].map(shown);
    const row = [title, `${kind} p${percent}`, String(pooled("kv").length), ...times];
    if (kind === "generator") return row;
    // Too few seconds decide the highest percentiles.
    const interval = percent > 99 ? "-" : intervalOf(ratio, all);
    return [...row, shown(ratio(all)), interval, shown(ms("kv") / ms("etcd"))];
  };
  return (["put", "get", "generator"] as const).flatMap((kind) =>
    [50, 99, 99.9, 100].map((percent) => rowOf(kind, percent)),
  );
}
