/** `kv restore ARCHIVE` and `kv keyspace restore --archive`. */

import { StartError, UsageError, type Report } from "../../../node/process/exit.ts";
import { printStderr } from "../../../node/process/output.ts";
import { must } from "../../../server/base/assert.ts";
import { defaultKeyspace, indexesOfShard } from "../../../server/state/catalog/catalog.ts";
import {
  refusalBeforeUpload,
  refusalOfCut,
  restoreFromFile,
  type KeyspaceUpload,
} from "../../directory/keyspace-upload.ts";
import { requireEmptyNodes, restoreFrom, type RestoreOptions } from "../../directory/restore.ts";
import { refuseTokensIn, tokenRefusal } from "../../directory/restored-tokens.ts";
import { readArchiveKey } from "../key/key-flag.ts";
import { Archive, ArchiveDamaged } from "../read/archive.ts";
import { isoTime } from "../read/heads.ts";
import { openStore } from "../store/open-store.ts";
import { KeyspaceLost } from "./keyspace-lost.ts";
import { firstLoggedToken } from "./logged-tokens.ts";
import { RestorePlanner, type RestoreWish } from "./plan.ts";
import { withRebuiltState, type RebuildOptions, type RebuiltState } from "./rebuild.ts";
import type { RestoreTarget } from "./target.ts";

const warn = (text: string): void => printStderr(`kv: warning: ${text}`);

interface NamedArchive {
  /** The location. */
  readonly file: string;
  /** The value of `--key-file`. */
  readonly keyFile?: string | undefined;
}

async function planned({ file, keyFile }: NamedArchive, wish: Omit<RestoreWish, "warn">) {
  const store = openStore(file, { waitsThroughOutage: true });
  const archive = new Archive(store, await readArchiveKey(keyFile));
  const losses: string[] = [];
  const isNewest = wish.target.kind === "newest";
  const newest = await archive.newest(isNewest ? (text) => void losses.push(text) : warn);
  const plans = await new RestorePlanner(archive, newest).plan({ ...wish, losses, warn });
  const explain = async (error: unknown): Promise<never> => {
    const now = error instanceof ArchiveDamaged ? await archive.newest(() => {}) : newest;
    const isDeleted = plans.some(({ reachedMs }) => reachedMs < now.first.timeMs);
    if (now.first.sequence === newest.first.sequence || !isDeleted) throw error;
    throw new StartError(
      `${archive.store.location}: that time has become older than --keep during the restore; choose a later one, or stop the archiver first`,
    );
  };
  const rebuilt = <T>(
    use: (state: RebuiltState) => Promise<T>,
    more: Pick<RebuildOptions, "below" | "inspect"> = {},
  ): Promise<T> => withRebuiltState({ archive, warn, ...more }, plans, use).catch(explain);
  return { plans, clusterId: newest.clusterId, rebuilt };
}

export async function restoreFromArchive(
  options: RestoreOptions & NamedArchive & { readonly skipsDamaged?: boolean },
  target: RestoreTarget,
): Promise<Report> {
  await requireEmptyNodes(options);
  const losses: KeyspaceLost[] = [];
  const ifLost = (loss: KeyspaceLost): void => {
    if (losses.push(loss) === plans.length) throw loss;
    warn(`keyspace ${loss.keyspace} is left out, because ${loss.detail}`);
  };
  const { plans, rebuilt } = await planned(options, {
    target,
    keyspace: defaultKeyspace,
    withOthers: true,
    acceptsLoss: options.acceptsLoss,
    ifLost: options.skipsDamaged === true ? ifLost : undefined,
  });
  const inspect: RebuildOptions["inspect"] = async (base, plan, place) => {
    if (options.keepsTokens !== undefined || plan.point.group !== 0) return;
    refuseTokensIn(base, "its base has", plan.madeMs);
    const id = await firstLoggedToken(place, plan);
    if (id !== null) throw tokenRefusal(`its log has tokens (the first is ${id})`, plan.madeMs);
  };
  return restoreFrom(options, (below, make) =>
    rebuilt(async ({ lines, source }) => [...lines, ...(await make(source))], { below, inspect }),
  ).catch((error: unknown) => {
    if (!(error instanceof KeyspaceLost) || plans.length === 1 || losses.length > 0) throw error;
    const result =
      error.keyspace === defaultKeyspace
        ? ", with an empty keyspace default and without tokens"
        : "";
    throw new StartError(
      `${error.message}; to restore the other keyspaces${result}, add --skip-damaged`,
    );
  });
}

export async function restoreKeyspaceFromArchive(
  upload: KeyspaceUpload & NamedArchive,
  target: RestoreTarget,
): ReturnType<typeof restoreFromFile> {
  const { values, source: keyspace = values.name } = upload;
  if (values.fromNode !== undefined || values.empty === true)
    throw new UsageError(
      "--archive cannot be combined with --from-node or --empty; use one of them",
    );
  if (keyspace === defaultKeyspace)
    throw new UsageError(
      "only kv restore restores the keyspace default; to get some of its keys back, restore the archive as a cluster of one node, and copy them with kv export and kv import",
    );
  const { plans, clusterId, rebuilt } = await planned(upload, {
    target,
    keyspace,
    withOthers: false,
  });
  if (target.kind === "revision" && plans[0]?.settings?.shardDepth !== undefined) {
    const shard = Math.floor(target.revision / indexesOfShard);
    if (values.shard !== shard)
      throw new UsageError(
        `that revision concerns only shard ${shard} of keyspace ${keyspace}; add --shard ${shard}, or use --at for all shards`,
      );
  }
  const { settings, shards, shardCount } = must(plans[0], "a restore has a keyspace");
  const layout = { shards: shardCount, shardDepth: settings?.shardDepth };
  const selected =
    target.kind === "revision" ? shards : shards.filter((_, at) => at === (values.shard ?? at));
  const revisions = selected.map(({ point, revision }) =>
    target.kind === "revision" ? revision : point.revision,
  );
  if (selected.length === 0)
    throw new UsageError(
      `keyspace ${keyspace} in the archive has no shard ${values.shard}; use 0 to ${shardCount - 1}`,
    );
  const refusal =
    (await refusalBeforeUpload(upload, shards.length)) ??
    (await refusalOfCut({ ...upload, values: { ...values, ...layout } }, revisions));
  if (refusal !== null) return refusal;
  return rebuilt(async ({ lines, toFile }) => {
    const file = await toFile(clusterId);
    lines.forEach((line) => printStderr(line));
    const restored = await restoreFromFile({ ...upload, file });
    if (restored.ok && values.shard !== undefined && plans[0]?.settings?.shardDepth !== undefined)
      warn(
        `only shard ${values.shard} is restored; if others are missing, run the command again without --shard and --revision, with --at ${isoTime(plans[0].reachedMs)}`,
      );
    return restored;
  });
}
