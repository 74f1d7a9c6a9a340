/** The new keyspace of a split: checks the cluster, restores the children, and waits until they are whole. */

import { createReadStream, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { showNodes } from "../../server/domains/cluster/status-operations.ts";
import { listKeyspaces } from "../../server/domains/keyspaces/operations.ts";
import { defaultReplicas } from "../../server/domains/keyspaces/placement/decisions.ts";
import { replicasOnNodeMax } from "../../server/domains/keyspaces/placement/placement.ts";
import { isIntact, restoreConflict } from "../../server/domains/keyspaces/placement/restoring.ts";
import { untilMoved } from "../../server/domains/keyspaces/progress.ts";
import { uploadPieceBytesMax } from "../../server/domains/keyspaces/restore-operations.ts";
import type { RestoredShard } from "../../server/store/backup.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import { byteSizeText } from "../../server/store/format/byte-size.ts";
import { rowKinds } from "../../server/store/row-transfer.ts";
import { restorePart, type KeyspaceUpload } from "../directory/keyspace-upload.ts";
import { cleanOnSignal } from "../process/interruption.ts";
import { currentNodes, isTightFor, nodeIn } from "../remote/node-disks.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import type { ChildFile } from "./parent-split.ts";
import type { SplitPlan } from "./split-plan.ts";
import { roomVerdict, sumOf, type SplitPlaces } from "./split-room.ts";

type Warned<T> = Promise<Result<T & { readonly warnings: readonly string[] }>>;

/** A shard that has just been restored may be in an election. */
const patience = { eachNodeOnce: false, timeoutMs: 30_000 };
const askAgainMs = 250;
const fewReplicas =
  "too few nodes can have the replicas of a shard; start or add nodes, and run kv rebalance";

interface CheckedTarget {
  readonly replicas: number;
  /** Set if the children may not fit. It fails a rehearsal, but the real run tries. */
  readonly doubt: string | null;
  /** The effects of the split on the disks. */
  readonly roomWarnings: readonly string[];
}

export class SplitTarget {
  readonly plan: SplitPlan;
  readonly #options: KeyspaceUpload;
  readonly #name: string;
  readonly #cluster: RemoteStore;
  readonly #keyspace: RemoteStore;
  /** The disks may have room for the temporary files of only one shard. */
  #isTight = false;

  constructor(plan: SplitPlan, options: KeyspaceUpload) {
    this.plan = plan;
    this.#options = options;
    this.#name = options.values.name;
    this.#cluster = new RemoteStore(options.endpoints);
    this.#keyspace = new RemoteStore(options.endpoints, { ...patience, keyspace: this.#name });
  }

  close(): void {
    this.#cluster.close();
    this.#keyspace.close();
  }

  /** Fails if another keyspace has the name, or if the nodes cannot hold the children. */
  async check(children: readonly ChildFile[]): Warned<CheckedTarget> {
    const listed = await sendOperation(this.#cluster, listKeyspaces, { details: true });
    if (!listed.ok) return listed;
    const { keyspaces, nodes = [] } = listed.answer;
    const own = keyspaces.find(
      ({ name, state }) => name === this.#name && !state.startsWith("delet"),
    );
    const { layout, shardCount, source } = this.plan;
    if (own !== undefined) {
      const hasLayout = own.shardCount === layout?.shards && own.shardDepth === layout?.depth;
      const obstacle = hasLayout ? await this.#unlessOfThisRun() : this.#taken;
      if (obstacle !== null) return obstacle;
    }
    const { replicas = nodes.length < defaultReplicas ? 1 : defaultReplicas, zones } =
      own ?? source.keyspace ?? {};
    const holders = nodes.filter(
      ({ isUp, isDrained, zone }) => isUp && !isDrained && (zones?.includes(zone ?? "") ?? true),
    );
    const copies = Math.min(replicas, holders.length);
    if (own !== undefined) {
      const left = children.filter(({ shard }) => !own.shards?.[shard]?.replicas.length);
      const room = await this.#checkRoom({ children: left, copies, holders });
      return room.ok ? { ...room, replicas, warnings: [] } : room;
    }
    const shards = keyspaces.flatMap((each) => each.shards ?? []);
    const places = holders.map(({ id }) => {
      const used = shards.filter((shard) => shard.replicas.some(({ node }) => node === id)).length;
      return Math.min(shardCount, replicasOnNodeMax - used);
    });
    if (sumOf(places) < copies * shardCount)
      return restoreConflict(
        `the new shards need ${copies * shardCount} replicas, but only ${sumOf(places)} fit, because a node has at most ${replicasOnNodeMax}; add nodes, or use fewer shards`,
      );
    const warnings: string[] = [];
    if (copies < replicas) warnings.push(fewReplicas);
    if (shards.length + shardCount > replicasOnNodeMax)
      warnings.push(
        `a standby follows at most ${replicasOnNodeMax} shards, and the cluster now has ${shards.length + shardCount}`,
      );
    const room = await this.#checkRoom({ children, copies, holders });
    return room.ok ? { ...room, replicas, warnings } : room;
  }

  async #checkRoom(
    places: Omit<SplitPlaces, "shown">,
  ): Promise<Result<Omit<CheckedTarget, "replicas">>> {
    if (places.children.length === 0) return { ok: true, doubt: null, roomWarnings: [] };
    const bytes = sumOf(places.children.map((each) => 2 * each.bytes + each.replicaBytes));
    const shown = await this.#nodesOfUploader(bytes);
    if (!shown.ok) return shown;
    this.#isTight = isTightFor(shown.answer, bytes);
    const { problem, isHopeless, warnings } = roomVerdict({ ...places, shown: shown.answer });
    if (isHopeless && problem !== null) return { ok: false, code: "no_space", detail: problem };
    return { ok: true, doubt: problem, roomWarnings: warnings };
  }

  /** Asks the node that gets the uploads: the first endpoint whose disk is not low. */
  async #nodesOfUploader(bytes: number): ReturnType<typeof currentNodes> {
    for (const endpoint of this.#options.endpoints) {
      const node = new RemoteStore([endpoint]);
      const shown = await currentNodes(node, (found) => isTightFor(found, bytes));
      node.close();
      if (shown.ok && nodeIn(shown.answer)?.disk?.state === "ok") return shown;
    }
    return sendOperation(this.#cluster, showNodes, {});
  }

  async #unlessOfThisRun(): Promise<Failure | null> {
    const progress = await this.#keyspace.get(this.plan.runProgressKey);
    if (!progress.ok)
      return {
        ...progress,
        detail: `keyspace ${this.#name} cannot be continued: ${progress.detail}`,
      };
    return progress.row === null ? this.#taken : null;
  }

  get #taken(): Failure {
    return restoreConflict(
      `keyspace ${this.#name} exists, and is no unfinished restore of this backup with these flags; if an earlier run has not completed it, use another name`,
    );
  }

  /** The progress key of shard 0 is removed first. If it is gone, an earlier run has passed this check. */
  async #unlessAllOfThisRun(): Promise<Failure | null> {
    for (const [shard, key] of this.plan.shardProgressKeys.entries()) {
      const progress = await this.#keyspace.get(key);
      if (!progress.ok) return this.#unfinished(progress);
      if (progress.row !== null) continue;
      if (shard === 0) break;
      return restoreConflict(
        `shard ${shard} of keyspace ${this.#name} was not filled from this backup, so do not use that keyspace; repeat the command with another name`,
      );
    }
    return null;
  }

  async restore(
    children: readonly ChildFile[],
    replicas: number,
  ): Warned<{ readonly restored: readonly RestoredShard[] }> {
    const { tell } = this.#options;
    const restored: RestoredShard[] = [];
    const selects = ({ keyspace }: { readonly keyspace: string }) => keyspace === this.#name;
    const untilCopied = () => untilMoved(this.#cluster, { selects, signal: undefined, tell });
    const keep = cleanOnSignal(() => tell?.(this.#howToGoOn));
    try {
      for (const child of children) {
        const { shard, bytes, path } = child;
        tell?.(
          `restoring shard ${shard} (${shard + 1} of ${children.length}, ${byteSizeText(bytes)})`,
        );
        // The keyspace may have been deleted meanwhile, and the next shard would create it again.
        const replaced = shard === 0 ? null : await this.#unlessOfThisRun();
        if (replaced?.code === "conflict") return { ...replaced, outcome: "unknown" };
        const sent = replaced ?? (await this.#send(child, replicas));
        if (sent.ok) restored.push(sent.answer);
        else if (!isIntact(sent))
          return shard === 0 && sent.outcome !== "unknown" ? sent : this.#unfinished(sent);
        rmSync(path);
        // The last wait reports a copy that is stuck.
        if (this.#isTight) this.#isTight = (await untilCopied()) === null;
      }
      const mixed = (await this.#unlessOfThisRun()) ?? (await this.#unlessAllOfThisRun());
      if (mixed !== null) return { ...mixed, outcome: "unknown" };
      const built = (await untilCopied()) ?? (await this.#untilRebuilt());
      if (!built.ok) return this.#unfinished(built);
      const areFew = restored.some(({ wanted }) => wanted.length < replicas);
      return {
        ok: true,
        restored,
        warnings: [...built.warnings, ...(areFew ? [fewReplicas] : [])],
      };
    } finally {
      keep();
    }
  }

  #send({ shard, path, revision }: ChildFile, replicas: number): ReturnType<typeof restorePart> {
    const { layout, source } = this.plan;
    const { maxBytes, zones } = source.keyspace ?? {};
    const settings = { replicas, maxBytes, zones, shardDepth: layout?.depth };
    const bytes = () => createReadStream(path, { highWaterMark: uploadPieceBytesMax });
    return restorePart(
      this.#options,
      { ...this.#options.values, ...settings, shard, wholeCut: true },
      { bytes, revision },
    );
  }

  async #untilRebuilt(): Warned<object> {
    const { tell } = this.#options;
    const target = {
      name: this.#name,
      store: this.#keyspace,
      tell,
      pause: () => sleep(askAgainMs),
    };
    const warnings: string[] = [];
    for (const { untilRebuilt } of rowKinds()) {
      const built = await untilRebuilt?.(target);
      if (built?.ok === false) return built;
      warnings.push(...(built?.warnings ?? []));
    }
    return { ok: true, warnings };
  }

  async removeProgressKeys(): Promise<Failure | null> {
    for (const key of [...this.plan.shardProgressKeys, this.plan.runProgressKey]) {
      const removed = await this.#keyspace.delete(key);
      if (!removed.ok) return this.#unfinished(removed);
    }
    return null;
  }

  get #howToGoOn(): string {
    return `keyspace ${this.#name} may be unfinished; repeat the command to continue`;
  }

  #unfinished(failure: Failure): Failure {
    return { ...failure, detail: `${failure.detail}; ${this.#howToGoOn}`, outcome: "unknown" };
  }
}
