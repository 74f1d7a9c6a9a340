/** The two rules of an archive: a restore gives a state that the cluster had, and the reported lag is never below the true one. */

import { dirname } from "node:path";
import { Archive } from "../../../../cmd/archive/read/archive.ts";
import { openSegment } from "../../../../cmd/archive/read/encrypted-segments.ts";
import { nameOfSegment, type ArchiveSegment } from "../../../../cmd/archive/read/format.ts";
import { recordedId } from "../../../../cmd/archive/read/heads.ts";
import { RestorePlanner } from "../../../../cmd/archive/restore/plan.ts";
import { withRebuiltState } from "../../../../cmd/archive/restore/rebuild.ts";
import type { RestoreTarget } from "../../../../cmd/archive/restore/target.ts";
import { claim } from "../../../../lab/world/trace.ts";
import { must } from "../../../../server/base/assert.ts";
import { lagOf } from "../../../../server/domains/standby/archives.ts";
import { hashesText } from "../../../../server/store/archive.ts";
import { NodeDisk } from "../../../../storage/disk/node-disk.ts";
import { BackupParts } from "../../../../cmd/directory/backup-parts.ts";
import { driver } from "../../../storage/store-scene.ts";
import { clusterId, keyOfEntry, type HadState } from "./cluster.ts";
import type { World } from "./machine.ts";

/** A time that the archiver takes from a node is as old as the response. */
const toleranceMs = 20;

export class ArchiveChecks {
  readonly #world: World;
  readonly #decoded = new WeakMap<Uint8Array, ArchiveSegment>();
  #restorable = { version: -1, states: [] as (HadState | null)[] };

  constructor(world: World) {
    this.#world = world;
  }

  /** The lag as a node shows it. Null without a report. */
  get shown() {
    const { cluster } = this.#world;
    const { report } = cluster.group(0).newest;
    return report && lagOf(report, cluster.logMs - report.logMs);
  }

  checkLag(): void {
    const [{ shown }, trueMs] = [this, this.trueLagMs];
    claim(
      shown === null || shown.lagMs + toleranceMs >= trueMs,
      () => `the archive is ${trueMs} ms behind, but the nodes say: ${shown?.text}`,
    );
  }

  /** The age of the oldest write that a restore of the newest state would lack, in the time of the log. */
  get trueLagMs(): number {
    const { cluster, store } = this.#world;
    if (this.#restorable.version !== store.version) {
      const states = cluster.groups.map((_, group) => this.#newestRestorable(group));
      this.#restorable = { version: store.version, states };
    }
    const agesMs = cluster.groups.map(({ history }, group) => {
      let common = this.#restorable.states[group] ?? null;
      while (common !== null && history[common.entry.index - 1] !== common) common = common.parent;
      const missing = history.slice(common?.entry.index).find(({ isWrite }) => isWrite);
      return missing === undefined ? 0 : cluster.logMs - missing.entry.timeMs;
    });
    return Math.max(...agesMs);
  }

  /** Follows the entries from the base, without the code of a restore. Null if they do not lead to the newest point. */
  #newestRestorable(group: number): HadState | null {
    const { cluster, store } = this.#world;
    const { byBackup, byEntry } = cluster.group(group);
    const last = [...store.objects.keys()].filter((name) => name.startsWith("log/")).sort();
    const { point } =
      this.#segment(last.at(-1) ?? "")?.head.keyspaces.find((each) => recordedId(each) === group) ??
      {};
    if (!point) return null;
    const { base, revision, hashes } = must(point.shards[0], "a point has a shard");
    if (!store.objects.has(base.name)) return null;
    let state = must(byBackup.get(base.sha256), "a base is a backup");
    for (let sequence = base.logFrom; state.entry.index < revision; sequence++) {
      const runs = this.#segment(nameOfSegment(sequence))?.runs;
      if (runs === undefined) return null;
      for (const entry of runs.flatMap((run) => (run.group === group ? run.entries : []))) {
        if (entry.index <= state.entry.index || entry.index > revision) continue;
        const next = byEntry.get(keyOfEntry(entry));
        if (next?.parent !== state) return null;
        state = next;
      }
    }
    return state.hashes === hashes ? state : null;
  }

  #segment(name: string): ArchiveSegment | undefined {
    const bytes = this.#world.store.objects.get(name);
    return bytes && must(this.#decoded.get(bytes), "the segment was opened");
  }

  /** Call it before the checks of the lag. */
  async openNewSegments(): Promise<void> {
    const { keys, store } = this.#world;
    for (const [name, bytes] of store.objects) {
      if (!name.startsWith("log/") || this.#decoded.has(bytes)) continue;
      const segment = await openSegment(bytes, keys?.reader ?? null);
      claim(typeof segment === "object", () => `${name} cannot be opened`);
      this.#decoded.set(bytes, segment);
    }
  }

  /** Restores one keyspace with the code of `kv restore`, and returns the state. */
  async checkRestore(
    keyspace: string,
    target: RestoreTarget,
    warn: (text: string) => void = () => {},
  ): Promise<HadState> {
    const { cluster, keys, store } = this.#world;
    const archive = new Archive(store.direct, keys?.reader);
    const planner = new RestorePlanner(archive, await archive.newest(warn));
    const plans = await planner.plan({ target, keyspace, withOthers: false, warn });
    const hashes = await withRebuiltState({ archive, warn }, plans, async ({ toFile }) => {
      const path = await toFile(clusterId);
      const file = new BackupParts({ disk: new NodeDisk(), driver, path, unpackIn: dirname(path) });
      return file.read(must(file.parts[0], "it has a part"), ({ head }) => hashesText(head.digest));
    });
    const plan = must(plans[0], "there is a plan");
    const state = cluster.group(recordedId(plan)).byHashes.get(hashes);
    const subject = `the restore of ${keyspace} to ${JSON.stringify(target)}`;
    claim(state !== undefined, () => `${subject} gives a state that never existed`);
    const lateMs = target.kind === "time" ? state.sinceMs - target.ms : 0;
    claim(lateMs <= toleranceMs, () => `${subject} has a write from ${lateMs} ms later`);
    const earlyMs = plan.reachedMs - state.untilMs;
    claim(
      earlyMs <= toleranceMs,
      () => `${subject} lacks a write from ${earlyMs} ms before its time`,
    );
    return state;
  }
}
