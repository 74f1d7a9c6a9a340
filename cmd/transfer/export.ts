/**
 * `kv export`: prints all keys with a prefix as lines of JSON. Rows are read in pages, so memory is bounded,
 * and keys that are written in the meantime may be missing.
 */

import { sendOperation } from "../../server/api/operations/sending.ts";
import { readSeriesNames } from "../../server/features/series/commands.ts";
import { counted } from "../../server/store/format/counted.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { exitCodeOf, exitCodes, StartError, UsageError } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { patientStore } from "./patient-store.ts";
import { StoreRefused } from "./batches.ts";
import { lineOf, type Exported } from "./entry.ts";
import { JobClock } from "./jobs.ts";
import { TransferProgress } from "./progress.ts";
import { connectionFlags, endpointsOf } from "../../node/config/endpoints.ts";
import { subcommand } from "../command-line/subcommand.ts";

const pageRowsMax = 1_000;

export const exportCommand = subcommand({
  usage: "export [prefix]",
  help: "Print all keys with a prefix as lines of JSON, for kv import",
  group: "data",
  flags: { after: { value: "KEY", help: "Continue an export after this key" }, ...connectionFlags },
  example: "kv export user/ > users.ndjson",
  run: ({ words: [prefix = ""], flags }) =>
    runExport(prefix, flags.after, endpointsOf(flags.endpoints)),
});

async function runExport(
  prefix: string,
  after: string | undefined,
  endpoints: readonly string[],
): Promise<never> {
  if (after !== undefined && !after.startsWith(prefix)) {
    throw new UsageError("--after does not begin with the prefix; use the last key of the export");
  }
  const store = await patientStore(endpoints);
  const progress = new TransferProgress(!process.stdout.isTTY);
  let last = after ?? null;
  let count = 0;
  let leased = 0;
  const clock = new JobClock(store);
  try {
    do {
      const page = await store.list({ prefix, after: last, limit: pageRowsMax });
      if (!page.ok) throw new StoreRefused(page);
      const rows: Exported[] = [];
      for (const row of page.rows) rows.push(await clock.exported(row));
      if (!(await write(process.stdout, rows.map(lineOf).join("")))) process.exit();
      count += rows.length;
      leased += rows.filter(({ lease }) => lease !== undefined).length;
      last = page.more ? page.last : null;
      progress.show(() => `${counted(count, "key", "keys")} …`);
    } while (last !== null);
  } catch (error) {
    progress.end();
    if (!(error instanceof StoreRefused)) throw error;
    const code = exitCodeOf(error.failure);
    if (last === null && code !== exitCodes.unreachable) throw new StartError(error.message, code);
    const advice =
      last === null ? "try again" : `continue with --after '${last.replaceAll("'", "'\\''")}'`;
    const done = `${counted(count, "key was", "keys were")} exported`;
    throw new StartError(`${error.message}; ${done}; ${advice}`, code);
  }
  progress.end();
  if (leased > 0) {
    const belong = counted(leased, "key belongs to a lease", "keys belong to leases");
    printStderr(`kv: ${belong}; an import stores such keys without a time to live`);
  }
  const left = await leftOut(store, prefix);
  if (left.length > 0) printStderr(`kv: left out: ${left.join(", ")}; kv backup has all data`);
  printStderr(`(${counted(count, "key", "keys")})`);
  process.exit(exitCodes.done);
}

/** The data below `prefix` that is not in keys. A node does not tell which databases of Deno KV it has. */
async function leftOut(store: CommandStore, prefix: string): Promise<string[]> {
  const answer = await store.status();
  const has = (feature: string): boolean =>
    !answer.ok || answer.status.features?.includes(feature) === true;
  const firstName = { names: true, prefix, limit: 1 };
  const series = has("series") ? await sendOperation(store, readSeriesNames, firstName) : null;
  const isOfDeno = prefix.startsWith("deno/") || "deno/".startsWith(prefix);
  return [
    ...(series?.ok === true && series.answer.names.length > 0 ? ["series"] : []),
    ...(has("deno-kv") && isOfDeno ? ["any databases of Deno KV (except their queues)"] : []),
    ...(has("tokens") && prefix === "" ? ["any tokens, leases and locks"] : []),
  ];
}
