/**
 * `kv keyspace restore NAME --file FILE --shards N`: makes a new keyspace with more shards from a backup. The nodes see an
 * ordinary restore, and the source is only read.
 *
 * A shard of the backup is a *parent*, and a new shard is a *child*. N is a multiple of the old number, and each shard owns an
 * equal range of hashes. So a child has exactly one parent, and continues its clock: deadlines and jobs need no conversion.
 *
 *   1. plan      check the flags against the backup                          split-plan.ts
 *   2. split     verify each parent, and write a backup for each child       parent-split.ts
 *   3. judge     stop if data would be unreachable; a dry run ends here      split-survey.ts
 *   4. restore   check the cluster, send each child, wait for the copies     split-target.ts
 *   5. compare   look for writes to the source after the backup              source-writes.ts
 *
 * Each kind of hidden rows declares where its rows go (`server/store/row-transfer.ts`).
 *
 * Until the command ends, the keyspace has *progress keys*, whose names have a hash of the backup and the flags. A repeated command
 * continues only a keyspace with the progress key of its run. It succeeds only if each shard has its progress key,
 * so no other source has filled one.
 */

import { dirname, join } from "node:path";
import type { DiskPlace } from "../../node/directory/group-directory.ts";
import { inDirectory } from "../../node/directory/node-directory.ts";
import { StartError } from "../../node/process/exit.ts";
import { deadlineLines } from "../../server/domains/keyspaces/held-dates.ts";
import { layoutPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import { restoreConflict } from "../../server/domains/keyspaces/placement/restoring.ts";
import { notApplied, type Failure } from "../../server/store/failure.ts";
import { counted } from "../../server/store/format/counted.ts";
import { reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { isFullDatabase } from "../../storage/sqlite/port.ts";
import { restoringFrom, type BackupParts } from "../directory/backup-parts.ts";
import type { KeyspaceUpload } from "../directory/keyspace-upload.ts";
import { pausesForSignals } from "../process/interruption.ts";
import { withTemporaryFile } from "../process/temporary-file.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import { splitParent, type ChildFile } from "./parent-split.ts";
import { sourceWrites } from "./source-writes.ts";
import { splitPlanOf, type SplitPlan } from "./split-plan.ts";
import {
  countPhrases,
  dryRunReply,
  firstLines,
  SplitSurvey,
  type SplitReport,
} from "./split-survey.ts";
import { SplitTarget } from "./split-target.ts";

export interface SplitBackup {
  readonly children: readonly ChildFile[];
  /** The last entry of each parent. */
  readonly revisions: readonly number[];
  readonly report: SplitReport;
}

export function restoreSplit(options: KeyspaceUpload): Promise<ReplyForms | Failure> {
  const { file, values, tell } = options;
  return inDirectory(file, (place) =>
    restoringFrom(place, async (backup) => {
      const plan = splitPlanOf(backup, place, options);
      if (values.acceptLoss !== true) backup.refuseCuts(plan.source.name);
      return withTemporaryFile(async (path) => {
        const split = () => splitBackup(backup, plan, { ...place, path: dirname(path), tell });
        const target = new SplitTarget(plan, options);
        const run = values.dryRun === true ? rehearse : restoreInto;
        return run(target, split, options).finally(() => target.close());
      });
    }),
  );
}

/** Writes the children into the directory `path`. */
export async function splitBackup(
  backup: BackupParts,
  plan: SplitPlan,
  { driver, path, tell }: DiskPlace & Pick<KeyspaceUpload, "tell">,
): Promise<SplitBackup> {
  const survey = new SplitSurvey(plan);
  const [pause, progress] = [pausesForSignals(), new TransferProgress(tell !== undefined)];
  const pathOf = (shard: number): string => join(path, `${shard}.sqlite`);
  const children: ChildFile[] = [];
  const revisions: number[] = [];
  for (const [parent, part] of plan.parts.entries()) {
    tell?.(`verifying and splitting part ${parent + 1} of ${plan.parts.length} of the backup`);
    await backup.read(part, async (source, rowCount) => {
      revisions.push(source.head.applied.appliedIndex);
      const afterStep = (count: number): Promise<void> => {
        progress.show(() => `${Math.floor((100 * count) / Math.max(1, rowCount))} % …`);
        return pause();
      };
      try {
        children.push(
          ...(await splitParent(source, { plan, parent, survey, driver, pathOf, afterStep })),
        );
      } catch (error) {
        if (!isFullDatabase(error)) throw error;
        throw new StartError(
          `${dirname(path)} has no room for the new shards; set TMPDIR to a directory with more space`,
        );
      } finally {
        progress.end();
      }
    });
  }
  return { children, revisions, report: survey.report(children) };
}

/** A dry run also works without a cluster. */
async function rehearse(
  target: SplitTarget,
  split: () => Promise<SplitBackup>,
): Promise<ReplyForms | Failure> {
  const { children, report } = await split();
  const checked = await target.check(children);
  if (!checked.ok && (checked.code === "conflict" || checked.code === "no_space"))
    return dryRunReply({ ...report, problems: [checked.detail, ...report.problems] });
  const ofCluster = checked.ok
    ? [...checked.warnings, ...checked.roomWarnings]
    : [`the cluster is not checked: ${checked.detail}`];
  const doubts = checked.ok && checked.doubt !== null ? [checked.doubt] : [];
  return dryRunReply({
    ...report,
    problems: [...doubts, ...report.problems],
    warnings: [...ofCluster, ...report.warnings],
  });
}

async function restoreInto(
  target: SplitTarget,
  split: () => Promise<SplitBackup>,
  { endpoints, tell, values: { name } }: KeyspaceUpload,
): Promise<ReplyForms | Failure> {
  const { plan } = target;
  // The split takes long, so all checks that need no sizes come first.
  const early = await target.check([]);
  if (!early.ok) return notApplied(early);
  const { children, revisions, report } = await split();
  if (report.problems.length > 0)
    return notApplied(restoreConflict(firstLines(report.problems).join("; ")));
  const checked = await target.check(children);
  if (!checked.ok) return notApplied(checked);
  for (const text of [checked.doubt ?? [], checked.roomWarnings].flat()) tell?.(`warning: ${text}`);
  const done = await target.restore(children, checked.replicas);
  if (!done.ok) return done;
  const source = await sourceWrites(endpoints, plan.source, revisions);
  const unfinished = await target.removeProgressKeys();
  if (unfinished !== null) return unfinished;
  const keys = counted(
    report.shards.reduce((sum, shard) => sum + shard.keys, 0),
    "key",
    "keys",
  );
  const warnings = [
    ...new Set([...firstLines(report.warnings), ...checked.warnings, ...done.warnings]),
  ];
  const lines = [
    `keyspace ${name} has ${[keys, ...countPhrases(report)].join(" and ")}, in ${layoutPhrase(plan.layout)}`,
    ...deadlineLines(done.restored),
    ...warnings.map((text) => `warning: ${text}`),
    source.text,
  ];
  return reply(lines.join("\n"), { name, shards: report.shards, warnings, source: source.verdict });
}
