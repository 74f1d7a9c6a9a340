/**
 * `kv export`: prints all keys with a prefix as lines of JSON. Rows are read in pages, so memory is bounded.
 * All pages of a shard are of one instant (`export-pages.ts`). Several shards are printed one after the other, and their
 * instants are a consistent cut (`export-cut.ts`).
 */

import { shardOfKey, shardOfSelection } from "../../client/wire/shard-key.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { readSeriesNames } from "../../server/features/series/commands.ts";
import { counted } from "../../server/store/format/counted.ts";
import type { Status } from "../../server/store/store.ts";
import { wholeNumber } from "../../node/config/flag-parsers.ts";
import { exitCodeOf, exitCodes, StartError, UsageError } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { ReadProgress } from "../remote/read-progress.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { patientStore } from "./patient-store.ts";
import { StoreRefused } from "./batches.ts";
import { entryOfRow, lineOf, type Exported } from "./entry.ts";
import { cutOf } from "./export-cut.ts";
import { ExportPages } from "./export-pages.ts";
import { JobClock } from "./jobs.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import {
  connectionFlags,
  dataTargetOf,
  keyspaceFlags,
  type DataTarget,
} from "../../node/config/endpoints.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { failureReason } from "../../server/store/failure.ts";
import { indexCommands } from "./index-commands.ts";

/** The last line of an export that cannot be completed. It is not JSON, so that no program takes the file for a whole one. */
const incompleteLine = "kv export has failed here, and this file is incomplete\n";

export const exportCommand = subcommand({
  usage: "export [prefix]",
  help: "Print all keys with a prefix as lines of JSON, for kv import",
  group: "data",
  flags: {
    after: { value: "KEY", help: "Continue an export after this key" },
    revision: {
      value: "REVISION",
      help: "Export the keys as they were at this revision, or at one for each shard",
    },
    ...keyspaceFlags,
    ...connectionFlags,
  },
  example: "kv export user/ > users.ndjson",
  run({ words: [prefix = ""], flags: { after, revision: text, ...flags } }) {
    const parse = (each: string): number => wholeNumber(0)({ text: each, from: "--revision" });
    return runExport(
      prefix,
      { after, revisions: text?.split(",").map(parse) },
      dataTargetOf(flags),
    );
  },
});

interface Start {
  readonly after: string | undefined;
  /** The revision of the first shard that is read, or that of each shard. */
  readonly revisions: readonly number[] | undefined;
}

async function runExport(
  prefix: string,
  { after, revisions }: Start,
  target: DataTarget,
): Promise<never> {
  if (after !== undefined && !after.startsWith(prefix)) {
    throw new UsageError("--after does not begin with the prefix; use the last key of the export");
  }
  const { store, statuses } = await patientStore(target);
  const hasHistory = statuses.some(keepsHistory);
  const stores = await storesToExport(store, prefix, { after, revisions });
  const needsCut = stores.length > 1 && after === undefined && revisions === undefined;
  const cut = needsCut ? await cutOf(stores, prefix) : undefined;
  const isOfEach = revisions !== undefined && revisions.length > 1;
  // `--after` leaves out the first shards.
  const asked = isOfEach ? revisions.slice(-stores.length) : revisions;
  const shards = stores.map(
    (shard, at) =>
      new ExportPages({
        store: shard,
        prefix,
        hasHistory,
        revision: asked?.[at],
        chosen: cut?.[at],
      }),
  );
  const progress = new TransferProgress(!process.stdout.isTTY);
  const search = new ReadProgress("text");
  let last = after ?? null;
  let count = 0;
  let leased = 0;
  const clock = new JobClock(store);
  /** The pages of the shard that has the key `last`. */
  let ofLast = shards[0];
  try {
    for (const [at, pages] of shards.entries()) {
      let start = at === 0 ? last : null;
      do {
        const page = await pages.pageAfter(start);
        start = page.more ? page.last : null;
        if (page.rows.length === 0) {
          if (start !== null) search.showSearch(start);
          continue;
        }
        search.clear();
        const rows: Exported[] = [];
        for (const row of page.rows) rows.push(await clock.exported(entryOfRow(row)));
        if (!(await write(process.stdout, rows.map(lineOf).join("")))) process.exit();
        count += rows.length;
        leased += rows.filter(({ lease }) => lease !== undefined).length;
        [last, ofLast] = [rows.at(-1)?.key ?? last, pages];
        progress.show(() => `${counted(count, "key", "keys")} …`);
      } while (start !== null);
    }
  } catch (error) {
    search.clear();
    progress.end();
    if (!(error instanceof StoreRefused)) throw error;
    const revision = ofLast?.revision;
    const ofAll = revision === undefined ? undefined : isOfEach ? revisions : cut;
    throw await stopped(error, { last, count, revision: ofAll?.join() ?? revision });
  }
  search.clear();
  progress.end();
  if (shards.some(({ isMixed }) => isMixed)) {
    printStderr(
      "kv: the export is not of one instant, because the nodes keep no history: they are of an older version, or run with --history off",
    );
  }
  if (leased > 0) {
    const belong = counted(leased, "key belongs to a lease", "keys belong to leases");
    printStderr(`kv: ${belong}; an import stores such keys without a time to live`);
  }
  const left = await leftOut(store, prefix, statuses);
  if (left.length > 0) printStderr(`kv: left out: ${left.join(", ")}; kv backup has all data`);
  if (statuses.some(({ features }) => features?.includes("indexes")))
    for (const line of await indexCommands(store, prefix)) printStderr(line);
  printStderr(`(${counted(count, "key", "keys")})`);
  process.exit(exitCodes.done);
}

/** The shards that can have keys of the export. `after` lies on the first one. */
async function storesToExport(
  store: RemoteStore,
  prefix: string,
  { after, revisions = [] }: Start,
): Promise<readonly RemoteStore[]> {
  const { layout } = store;
  const isOfOne = layout === null || shardOfSelection({ prefix }, layout) !== null;
  if (revisions.length > 1 && (isOfOne || revisions.length !== layout.shards)) {
    const shards = counted(isOfOne ? 1 : layout.shards, "shard", "shards");
    throw new UsageError(
      `--revision has ${revisions.length} revisions, but the export reads ${shards}; give one for each shard`,
    );
  }
  if (isOfOne) return [store];
  if (revisions.length === 1 && after === undefined)
    throw new UsageError(
      `--revision concerns one shard; give a revision for each of the ${layout.shards} shards, separated by commas, or use a prefix with a whole shard key`,
    );
  const found = await store.shards();
  if (!found.ok) throw new StartError(found.detail, exitCodeOf(found));
  return found.stores.slice(after === undefined ? 0 : shardOfKey(after, layout));
}

const keepsHistory = ({ limits }: Partial<Status>): boolean =>
  (limits?.["historyBytesMax"] ?? 0) > 0;

/** The error for an export that has printed `count` keys, up to the key `last`. */
async function stopped(
  { failure, message }: StoreRefused,
  {
    last,
    count,
    revision,
  }: {
    readonly last: string | null;
    readonly count: number;
    /** The value of `--revision` with which the export continues. */
    readonly revision: number | string | undefined;
  },
): Promise<StartError> {
  const code = exitCodeOf(failure);
  const done = `${counted(count, "key was", "keys were")} exported`;
  if (failure.code === "compacted" && count > 0) {
    await write(process.stdout, incompleteLine);
    const nodes =
      failure[failureReason]?.kind === "silentNodes" ? "no node that answered" : "no node";
    const gone = `the export is incomplete, because ${nodes} has revision ${revision} in its history any more`;
    const advice = "export again with a faster reader, or give the nodes a longer --history";
    return new StartError(`${gone}; ${done}; ${advice}`, code);
  }
  if (failure.code === "compacted" || (count === 0 && code !== exitCodes.unreachable)) {
    return new StartError(message, code);
  }
  const at = revision === undefined ? "" : ` --revision ${revision}`;
  const advice =
    last === null ? "try again" : `continue with --after '${last.replaceAll("'", "'\\''")}'${at}`;
  return new StartError(`${message}; ${done}; ${advice}`, code);
}

/** The data below `prefix` that is not in keys. A node does not tell which databases of Deno KV it has. */
async function leftOut(
  store: RemoteStore,
  prefix: string,
  statuses: readonly Status[],
): Promise<string[]> {
  const has = (feature: string): boolean =>
    statuses.some(({ features }) => features?.includes(feature) === true);
  const firstName = { names: true, prefix, limit: 1 };
  const series = has("series") ? await sendOperation(store, readSeriesNames, firstName) : null;
  const isOfDeno =
    store.layout === null && (prefix.startsWith("deno/") || "deno/".startsWith(prefix));
  return [
    ...(series?.ok === true && series.answer.names.length > 0 ? ["series"] : []),
    ...(has("deno-kv") && isOfDeno ? ["any databases of Deno KV (except their queues)"] : []),
    ...(has("tokens") && prefix === ""
      ? ["any tokens, leases, locks and results for idempotency keys"]
      : []),
  ];
}
