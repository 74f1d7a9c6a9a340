/**
 * The flags with which a simulator is told its seeds.
 *
 * - `--seed N` replays one, with its last events; `--shrink` leaves out the faults it does not need.
 * - `--seeds A-B` runs a range; `--minutes M` runs random ones (from `--from N` on, if given).
 *   `--first` ends with the first that fails.
 * - `--aim NAME` changes the options of each seed (`aims.ts`).
 */

import { parseArgs } from "node:util";
import { Coverage } from "../../lab/world/trace.ts";

type Seeds =
  | { readonly seed: number; readonly isShrinking: boolean }
  | { readonly seeds: Iterable<number>; readonly endsWithFirst: boolean };

export type SeedChoice<Aim> = Seeds & { readonly aim: Aim | undefined };

interface Abilities<Aim> {
  readonly canShrink: boolean;
  /** The names that `--aim` takes. Default: none. */
  readonly aims?: readonly Aim[];
}

/** Ends the process if the flags are wrong. `simulator` is its name in `npm run sim`. */
export function seedChoice<Aim extends string>(
  simulator: string,
  abilities: Abilities<Aim>,
): SeedChoice<Aim> {
  const { canShrink, aims = [] } = abilities;
  const aimed = aims.length > 0 ? ` [--aim ${aims.join("|")}]` : "";
  const one = canShrink ? "--seed N [--shrink]" : "--seed N";
  const usage = `use: npm run sim -- ${simulator} ${one} | --seeds A-B | --minutes M [--from N] [--first]${aimed}`;
  try {
    const flags = givenFlags();
    const aim = aims.find((name) => name === flags.aim);
    if (aim !== flags.aim) throw new Error(`this simulator has no aim "${flags.aim}"`);
    if (flags.shrink && !canShrink) throw new Error("this simulator has no --shrink");
    return { ...seedsOf(flags), aim };
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}; ${usage}`);
    process.exit(2);
  }
}

function givenFlags() {
  const [text, flag] = [{ type: "string" }, { type: "boolean", default: false }] as const;
  const texts = { seed: text, seeds: text, minutes: text, from: text, aim: text };
  return parseArgs({ options: { ...texts, shrink: flag, first: flag } }).values;
}

function seedsOf(flags: ReturnType<typeof givenFlags>): Seeds {
  const { seed, seeds, minutes, from, shrink, first: endsWithFirst } = flags;
  if (seed !== undefined) return { seed: number(seed, "seed"), isShrinking: shrink };
  if (seeds !== undefined) {
    const [start = "", last = start] = seeds.split("-");
    const through = number(last, "seeds");
    return { seeds: counting(number(start, "seeds"), (each) => each <= through), endsWithFirst };
  }
  if (minutes === undefined) throw new Error("what to run is missing");
  const start = from === undefined ? Math.floor(Math.random() * 2 ** 31) : number(from, "from");
  const endMs = performance.now() + number(minutes, "minutes") * 60_000;
  console.log(`random seeds from ${start} on`);
  return {
    seeds: counting(start, (each) => each === start || performance.now() < endMs),
    endsWithFirst,
  };
}

function number(text: string, name: string): number {
  const value = Number(text);
  if (Number.isFinite(value) && value >= 0 && text.trim() !== "") return value;
  throw new Error(`--${name} "${text}" is no number`);
}

function* counting(from: number, goesOn: (seed: number) => boolean): Generator<number> {
  for (let seed = from; goesOn(seed); seed++) yield seed;
}

/** One line for each name, in their order. */
export const countLines = (counts: ReadonlyMap<string, number>): string =>
  [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, count]) => `  ${String(count).padStart(9)}  ${name}`)
    .join("\n");

/** How often the runs have reached each state, and with how many seeds. */
export function describeCoverage({ counts, runs }: Coverage): string {
  const named = [...counts].map(
    ([name, count]) => [`${name} (seeds: ${runs.get(name)})`, count] as const,
  );
  return `reached:\n${countLines(new Map(named))}`;
}

export const describeSeed = (run: { seed: number; failure: string | null }): string =>
  `seed ${run.seed} ${run.failure === null ? "passes" : `fails: ${run.failure}`}`;

interface SeededRun {
  readonly simulatedMs?: number;
  readonly coverage: Coverage;
  readonly failure: unknown;
}

interface Simulator<Run extends SeededRun, Aim> extends Pick<Abilities<Aim>, "aims"> {
  readonly simulate: (seed: number, aim?: Aim) => Run | Promise<Run>;
  readonly describe: (run: Run, eventCount: number) => string;
}

/** Runs the seeds that the flags name, prints what held, and sets the exit code. */
export async function runChosenSeeds<Run extends SeededRun, Aim extends string = never>(
  name: string,
  { simulate, describe, aims = [] }: Simulator<Run, Aim>,
): Promise<void> {
  const choice = seedChoice(name, { canShrink: false, aims });
  const isReplay = "seed" in choice;
  const coverage = new Coverage();
  let [seeds, failed, simulatedMs] = [0, 0, 0];
  for (const seed of isReplay ? [choice.seed] : choice.seeds) {
    const run = await simulate(seed, choice.aim);
    seeds++;
    simulatedMs += run.simulatedMs ?? 0;
    coverage.merge(run.coverage);
    if (isReplay || run.failure) console.log(describe(run, isReplay ? 400 : 20));
    if (run.failure === null) continue;
    failed++;
    if (!isReplay && choice.endsWithFirst) break;
  }
  if (!isReplay) console.log(describeCoverage(coverage));
  const hours = simulatedMs > 0 ? `${(simulatedMs / 3_600_000).toFixed(2)} simulated hours, ` : "";
  console.log(`${seeds} seeds, ${hours}${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
