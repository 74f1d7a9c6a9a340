/**
 * `kv export`: prints all streams and keys with a prefix as lines of JSON, and each job as two keys. Rows are read in pages, so memory is bounded.
 * All pages of a shard are of one instant (`export-pages.ts`). Several shards are printed one after the other, and their
 * instants are a consistent cut (`export-cut.ts`). Boundaries in the first and the last line tell an import that the export is
 * whole (`export-boundaries.ts`).
 */

import { fstatSync } from "node:fs";
import { shardOfKey, shardOfSelection } from "../../client/wire/shard-key.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import {
  jobHistoryRenewalMs,
  keepJobHistory,
} from "../../server/domains/jobs/routes/history-operation.ts";
import { counted } from "../../server/store/format/counted.ts";
import { rowKinds } from "../../server/store/row-transfer.ts";
import type { FlagValues } from "../../node/config/flag.ts";
import type { Status } from "../../server/store/store.ts";
import { wholeNumber } from "../../node/config/flag-parsers.ts";
import { exitCodeOf, exitCodes, StartError, UsageError } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { ReadProgress } from "../remote/read-progress.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import { patientStore } from "./patient-store.ts";
import { StoreRefused } from "./batches.ts";
import { entryOfRow, keysAndStreams } from "./entry.ts";
import type { ExportFlags } from "./export-command.ts";
import { cutOf } from "./export-cut.ts";
import { ExportPages } from "./export-pages.ts";
import { streamParts } from "./export-streams.ts";
import { JobClock, SkippedJobs } from "./jobs.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import { dataTargetOf, type DataTarget } from "../../node/config/endpoints.ts";
import { failureReason } from "../../server/store/failure.ts";
import { requireValues } from "./flag-values.ts";
import { ExportLines } from "./export-lines.ts";
import { incompleteLine } from "./export-boundaries.ts";
import { indexesOf } from "./indexes.ts";
import { LeaseTimes } from "./lease-times.ts";
import { leftOut } from "./left-out.ts";
import { isReceipt } from "./receipts.ts";

export async function runExport(
  prefix: string | undefined,
  { after, revision: text, ...flags }: ExportFlags,
): Promise<never> {
  if (prefix === "") throw new UsageError("the prefix is empty; omit it to export all keys");
  requireValues({ after, revision: text });
  const parse = (each: string): number => wholeNumber(0)({ text: each, from: "--revision" });
  const revisions = text?.split(",").map(parse);
  const skipped = {
    isGiven: (flag: string) => (flags as FlagValues)[flag] === true,
    jobs: flags["skip-jobs"] === true,
    streams: flags["skip-streams"] === true,
  };
  const target = dataTargetOf(flags);
  let hasKeys = false;
  try {
    return await printExport(
      prefix ?? "",
      { after, revisions, skipped, onKeys: () => (hasKeys = true) },
      target,
    );
  } catch (error) {
    // In a file with several exports, no output would go unnoticed. The file of a continued export lacks its end, and may be continued again.
    const isUsage =
      error instanceof UsageError ||
      (error instanceof StartError && error.exitCode === exitCodes.usage);
    const isContinued = after !== undefined && fstatSync(1).isFile();
    if (!hasKeys && !isUsage && !isContinued && !process.stdout.isTTY)
      await write(process.stdout, incompleteLine);
    throw ofStandby(error) ?? error;
  }
}

/** A standby advises a local read, which an export does not have. Null for all other errors. */
function ofStandby(error: unknown): StartError | null {
  if (!(error instanceof StartError)) return null;
  const [, source] = /this node is a standby of (.+?): /.exec(error.message) ?? [];
  if (source === undefined) return null;
  return new StartError(
    `an export cannot read a standby, because a standby may lack the newest writes; use --endpoints of its source (${source}), or save the data of the standby with kv backup --level local`,
    error.exitCode,
  );
}

interface Skipped {
  readonly jobs: boolean;
  readonly streams: boolean;
  /** Whether the flag for other data is given (`left-out.ts`). */
  readonly isGiven: (flag: string) => boolean;
}

interface Start {
  readonly after: string | undefined;
  /** The revision of the first shard that is read, or that of each shard. */
  readonly revisions: readonly number[] | undefined;
}

async function printExport(
  prefix: string,
  {
    after,
    revisions,
    skipped,
    onKeys,
  }: Start & { readonly skipped: Skipped; readonly onKeys: () => void },
  target: DataTarget,
): Promise<never> {
  if (after !== undefined && !after.startsWith(prefix)) {
    throw new UsageError("--after does not begin with the prefix; use the last key of the export");
  }
  const { store, statuses } = await patientStore(target);
  const hasHistory = statuses.some(keepsHistory);
  const stores = await storesToExport(store, prefix, { after, revisions });
  const has = (feature: string): boolean =>
    statuses.some(({ features }) => features?.includes(feature) === true);
  const source = { store, prefix, hasShards: store.layout !== null };
  const left = await leftOut(rowKinds(), source, skipped.isGiven);
  const indexes = has("indexes") ? await indexesOf(store, prefix) : [];
  if (hasHistory && !skipped.jobs) await keepJobs(stores, prefix);
  const needsCut = stores.length > 1 && revisions === undefined;
  const chosen = needsCut && after === undefined ? await cutOf(stores, prefix) : undefined;
  const cut = chosen?.revisions;
  const lacksCut = needsCut && chosen?.isConsistent !== true;
  const isOfEach = revisions !== undefined && revisions.length > 1;
  // `--after` leaves out the first shards.
  const asked = isOfEach ? revisions.slice(-stores.length) : revisions;
  const shards = stores.map(
    (shard, at) =>
      new ExportPages({
        store: shard,
        prefix,
        hasHistory,
        withJobs: !skipped.jobs,
        revision: asked?.[at],
        chosen: cut?.[at],
      }),
  );
  const progress = new TransferProgress(!process.stdout.isTTY);
  const search = new ReadProgress("text");
  const lines = new ExportLines({ after, isInconsistent: lacksCut || undefined });
  const [clock, leases] = [new JobClock(store), new LeaseTimes(store)];
  const skippedJobs = skipped.jobs ? new SkippedJobs() : null;
  /** The pages of the shards that have the last printed key, and the key that is held back. */
  let [ofLast, ofHeld] = [shards[0], shards[0]];
  let [streams, endedOutputs] = [0, 0];
  const ofStreams = {
    hasQueue: (queue: string) => !skipped.jobs && `${queue}/`.startsWith(prefix),
    onOutputEnded: () => void endedOutputs++,
  };
  const summary = (): string => keysAndStreams(lines.count, streams);
  const print = async (text: string): Promise<void> => {
    if (text !== "") onKeys();
    if (!(await write(process.stdout, text))) process.exit();
    progress.show(() => `${summary()} …`);
  };
  try {
    // The streams come first, so an export that continues after a key has printed them.
    const hasStreams = has("streams") && !skipped.streams && after === undefined;
    for (const pages of hasStreams ? shards : []) {
      for await (const parts of streamParts(pages, ofStreams)) {
        streams += parts.filter((part) => "first" in part).length;
        await print(parts.map((part) => lines.add(part)).join(""));
      }
    }
    for (const [at, pages] of shards.entries()) {
      let start = at === 0 ? (after ?? null) : null;
      do {
        const page = await pages.pageAfter(start);
        start = page.more ? page.last : null;
        if (page.rows.length === 0) {
          if (start !== null) search.showSearch(start);
          continue;
        }
        search.clear();
        const entries = [];
        for (const row of page.rows.filter((each) => !isReceipt(each) && !skippedJobs?.skips(each)))
          entries.push(await leases.exported(await clock.exported(entryOfRow(row))));
        let text = "";
        for (const entry of entries) {
          text += lines.add(entry);
          [ofLast, ofHeld] = [ofHeld, pages];
        }
        await print(text);
      } while (start !== null);
    }
  } catch (error) {
    search.clear();
    progress.end();
    if (!(error instanceof StoreRefused)) throw error;
    const revision = ofLast?.revision;
    const ofAll = revision === undefined ? undefined : isOfEach ? revisions : cut;
    const [last, count] = [lines.last ?? after ?? null, lines.count];
    throw await stopped(error, {
      last,
      count,
      hasLines: count + streams > 0,
      revision: ofAll?.join() ?? revision,
    });
  }
  search.clear();
  progress.end();
  const isMixed = shards.some((pages) => pages.isMixed);
  const end = lines.end({
    indexes: indexes.length > 0 ? indexes : undefined,
    isInconsistent: lacksCut || isMixed || undefined,
  });
  const isBlank = end === "\n" && process.stdout.isTTY;
  if (!isBlank && !(await write(process.stdout, end))) process.exit();
  if (isMixed) {
    printStderr(
      "kv: the export is not of one instant, because the nodes run with --history off; its import needs --accept-loss",
    );
  }
  if (endedOutputs > 0) {
    printStderr(
      `kv: the export lacks the jobs of ${counted(endedOutputs, "output", "outputs")}; such an output is exported as if its job were cancelled`,
    );
  }
  if (left.length > 0) printStderr(`kv: left out: ${left.join(", ")}; kv backup has all data`);
  printStderr(`(${summary()})`);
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

/** Lets the history keep the changes of jobs until this process ends. A failure matters only if a queue changes, and a page reports it then. */
async function keepJobs(stores: readonly RemoteStore[], prefix: string): Promise<void> {
  const ask = () =>
    Promise.all(stores.map((store) => sendOperation(store, keepJobHistory, { prefix })));
  setInterval(() => void ask(), jobHistoryRenewalMs).unref();
  await ask();
}

const keepsHistory = ({ limits }: Partial<Status>): boolean =>
  (limits?.["historyBytesMax"] ?? 0) > 0;

/** The error for an export that has printed `count` keys, up to the key `last`. */
async function stopped(
  { failure, message }: StoreRefused,
  {
    last,
    count,
    hasLines,
    revision,
  }: {
    readonly last: string | null;
    readonly count: number;
    readonly hasLines: boolean;
    /** The value of `--revision` with which the export continues. */
    readonly revision: number | string | undefined;
  },
): Promise<StartError> {
  const code = exitCodeOf(failure);
  const done = `${counted(count, "key was", "keys were")} exported`;
  if (failure.field === "jobs") {
    if (hasLines) await write(process.stdout, incompleteLine);
    const advice =
      "export the present state, without --revision and --after, or only the keys, with --skip-jobs";
    return new StartError(`${message.replace(/; [^;]*$/, "")}; ${advice}`, exitCodes.refused);
  }
  if (failure.code === "compacted" && hasLines) {
    await write(process.stdout, incompleteLine);
    const nodes =
      failure[failureReason]?.kind === "silentNodes" ? "no node that answered" : "no node";
    const gone = `the export is incomplete, because ${nodes} has ${revision === undefined ? "its revision" : `revision ${revision}`} in its history any more`;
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
