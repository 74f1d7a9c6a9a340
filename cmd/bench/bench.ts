/**
 * `kv bench`: measures a running cluster.
 *
 *   1. check that a node answers
 *   2. with `--fill`, write every key once
 *   3. run the load (`load.ts`) for the given time, over its own connections (`connection.ts`)
 *   4. print rates, latencies and errors (`report.ts`)
 */

import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import { requireKeyspace } from "../remote/keyspace-store.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { keyBytesMax, valueBytesMax } from "../../server/state/commands/row.ts";
import { UsageError, exitCodeOf, exitCodes, StartError } from "../../node/process/exit.ts";
import { shutdownSignals } from "../process/signals.ts";
import { write } from "../../node/process/output.ts";
import { systemClock, systemRandom } from "../../node/process/system.ts";
import { Load, type LoadOptions } from "./load.ts";
import { benchReport, renderProgress, renderReport } from "./report.ts";
import { dataTargetOf, parseMode, type DataTarget } from "../../node/config/endpoints.ts";
import { benchFlags, type BenchFlags } from "./bench-command.ts";
import type { FlagDeclaration } from "../../node/config/flag.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { addressOfUrl } from "../../client/sockets/origin.ts";

const clientsMax = 16_384;
const keyCountMax = 1_000_000_000;
const secondsMax = 86_400;
const perSecondMax = 1_000_000;
/** Time between two updates of the progress line. */
const progressMs = 500;

function numberOf(
  flags: BenchFlags,
  flag: "clients" | "size" | "keys" | "reads" | "rate" | "duration",
  range: { least: number; most: number; whole?: boolean },
): number {
  const declared: FlagDeclaration = benchFlags[flag];
  const text = flags[flag] ?? String(declared.default);
  const isWhole = range.whole ?? true;
  const form = isWhole ? /^\d{1,15}$/ : /^\d{1,9}(?:\.\d{1,6})?$/;
  const value = form.test(text) ? Number(text) : Number.NaN;
  if (!(value >= range.least && value <= range.most)) {
    const kind = isWhole ? "a whole number" : "a number";
    throw new UsageError(
      `--${flag}: "${text}" is not ${kind} from ${range.least} to ${range.most}`,
    );
  }
  return value;
}

function prefixOf(flags: BenchFlags): string {
  const prefix = flags.prefix ?? benchFlags.prefix.default;
  if (prefix === "")
    throw new UsageError("--prefix is empty, so your own keys could be overwritten; give a prefix");
  const room = keyBytesMax - String(keyCountMax).length;
  if (new TextEncoder().encode(prefix).byteLength > room || prefix.includes("\0")) {
    throw new UsageError(`--prefix must have at most ${room} bytes and no NUL character`);
  }
  return prefix;
}

function loadOptions(flags: BenchFlags, { endpoints, keyspace }: DataTarget): LoadOptions {
  return {
    endpoints: endpoints.map(addressOfUrl),
    ...(keyspace === nameOfDefault ? {} : { basePath: `/keyspaces/${keyspace}` }),
    clients: numberOf(flags, "clients", { least: 1, most: clientsMax }),
    valueBytes: numberOf(flags, "size", { least: 0, most: valueBytesMax }),
    keyCount: numberOf(flags, "keys", { least: 1, most: keyCountMax }),
    keyPrefix: prefixOf(flags),
    readPercent: numberOf(flags, "reads", { least: 0, most: 100 }),
    isLocal: flags.local === true,
    isFill: false,
    perSecond:
      flags.rate === undefined ? null : numberOf(flags, "rate", { least: 1, most: perSecondMax }),
    clock: systemClock,
    random: systemRandom,
  };
}

/** Shows the progress in one line if standard error is a terminal. Returns a function that removes it. */
function showProgress(load: Load, what: string): () => void {
  if (!process.stderr.isTTY) return () => {};
  let shownMs = 0;
  const timer = setInterval(() => {
    const line = renderProgress(load, load.elapsedMs - shownMs);
    shownMs = load.elapsedMs;
    load.recent.clear();
    process.stderr.write(`\r${what} ${line}\x1b[K`);
  }, progressMs);
  return () => {
    clearInterval(timer);
    process.stderr.write("\r\x1b[K");
  };
}

/** Resolves when a signal interrupts the measurement. */
const interrupted = (): Promise<"interrupted"> =>
  new Promise((resolve) => {
    for (const signal of shutdownSignals()) process.once(signal, () => resolve("interrupted"));
  });

/** Runs the load until one of `ends` resolves. Returns its result. */
async function run<T>(load: Load, what: string, ends: readonly Promise<T>[]): Promise<T> {
  load.start();
  const endProgress = showProgress(load, what);
  // Keeps the process alive if there is no open connection.
  const awake = setInterval(() => {}, 60_000);
  const end = await Promise.race(ends);
  clearInterval(awake);
  load.stop();
  endProgress();
  return end;
}

/** Throws if no node answers, or if there is no such keyspace. */
async function assertReachable({ endpoints, keyspace }: DataTarget): Promise<void> {
  const status = await new RemoteStore(endpoints).status();
  if (!status.ok) throw new StartError(status.detail, exitCodeOf(status));
  await requireKeyspace(endpoints, { keyspace });
}

/** Runs the measurement and ends the process. The exit code is 0 if at least one request succeeded. */
export async function runBench(flags: BenchFlags): Promise<void> {
  const target = dataTargetOf(flags);
  const mode = parseMode(flags.output);
  const plan = loadOptions(flags, target);
  const seconds = numberOf(flags, "duration", { least: 0.1, most: secondsMax, whole: false });
  await assertReachable(target);
  const interruption = interrupted();
  if (flags.fill === true) {
    const fill = new Load({ ...plan, isFill: true, perSecond: null });
    const end = await run<unknown>(fill, "filling,", [fill.filled, interruption]);
    if (end === "interrupted") return finish(fill, mode);
  }
  const load = new Load(plan);
  await run<unknown>(load, "measuring,", [load.measured(1000 * seconds), interruption]);
  await finish(load, mode);
}

async function finish(load: Load, mode: Mode): Promise<void> {
  const report = benchReport(load);
  const text = mode === "json" ? JSON.stringify(report) : renderReport(report);
  await write(process.stdout, `${text}\n`);
  process.exit(report.count > 0 ? exitCodes.done : exitCodes.unreachable);
}
