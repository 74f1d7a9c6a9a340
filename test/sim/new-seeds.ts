/**
 * `npm run sim -- all --minutes M [--jobs N]`: runs every simulator and every fuzz target with new seeds, N at a time.
 * They share the M minutes. A failure prints its whole output, which has the seed that repeats it.
 */

import { execFile } from "node:child_process";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runtimeCommand } from "../harness/run-file.ts";
import { closingLine } from "../harness/run-files.ts";
import { runTasks } from "../harness/schedule.ts";
import { type Program, sim } from "../programs.ts";

/** A program that exceeds its time by this much hangs. */
const overtimeMinutes = 10;

const fuzz: Program = { summary: "", command: ["node", "test/fuzz/fuzz.ts"], seedShares: 4 };

/** The longest first, so that the jobs end together. */
export const seededPrograms = Object.entries({ fuzz, ...sim })
  .filter(([, { seedShares }]) => seedShares !== 0)
  .map(([name, program]) => ({ name, seedShares: 1, ...program }))
  .sort((a, b) => b.seedShares - a.seedShares);

type SeededProgram = (typeof seededPrograms)[number];

/** Returns whether all seeds have passed, and the text to print. */
export function drawSeeds(program: SeededProgram, minutes: number) {
  const [runtime, ...words] = program.command;
  const [file, ...args] = [...runtimeCommand(runtime), ...words, "--minutes", String(minutes)];
  const env = { ...process.env, ...program.environment };
  const timeout = Math.ceil((minutes + overtimeMinutes) * 60_000);
  const options = { env, timeout, killSignal: "SIGKILL", maxBuffer: Infinity } as const;
  return new Promise<{ hasPassed: boolean; text: string }>((resolve) => {
    execFile(file, args, options, (error, stdout, stderr) => {
      const lines = stdout.trimEnd().split("\n");
      const text =
        error === null
          ? `ok   ${program.name}: ${lines[0]}: ${lines.at(-1)}`
          : `FAIL ${program.name}${error.killed === true ? " hangs" : ""}\n${stdout}${stderr}`;
      resolve({ hasPassed: error === null, text });
    });
  });
}

function givenFlags(): { minutes: number; jobs: number } {
  try {
    const text = { type: "string" } as const;
    const { values } = parseArgs({ options: { minutes: text, jobs: text } });
    const [minutes, jobs] = [Number(values.minutes), Number(values.jobs ?? availableParallelism())];
    if (!(minutes > 0 && minutes <= 10_000))
      throw new Error("--minutes needs a number above 0, at most 10000");
    if (!Number.isInteger(jobs) || jobs < 1) throw new Error("--jobs needs a whole number from 1");
    return { minutes, jobs };
  } catch (error) {
    console.error(`${(error as Error).message}; use: npm run sim -- all --minutes M [--jobs N]`);
    process.exit(2);
  }
}

async function main(): Promise<void> {
  const { minutes, jobs } = givenFlags();
  const shares = seededPrograms.reduce((sum, { seedShares }) => sum + seedShares, 0);
  const shareMinutes = minutes / Math.ceil(shares / jobs);
  const tally = { passed: 0, failed: 0, skipped: 0 };
  const computing = seededPrograms.map((program) => async () => {
    const ownMinutes = Math.min(minutes, program.seedShares * shareMinutes);
    const { hasPassed, text } = await drawSeeds(program, ownMinutes);
    console.log(text);
    tally[hasPassed ? "passed" : "failed"] += 1;
  });
  await runTasks({ computing, waiting: [], alone: [] }, jobs);
  console.log(closingLine(tally));
  process.exitCode = tally.failed === 0 ? 0 : 1;
}

if (import.meta.main) await main();
