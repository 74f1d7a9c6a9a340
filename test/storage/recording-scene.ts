/** Gives a store all features, watches and a history, as a running node has them. */

import { SimDisk } from "../../lab/world/disk.ts";
import { defaultLimits } from "../../server/limits.ts";
import { Watches } from "../../server/replica/watch/watches.ts";
import { HistoryFiles } from "../../storage/history/history-files.ts";
import { keyedFeatures } from "../server/state/earlier-features.ts";
import { Random } from "../raft/random.ts";
import type { Scene } from "./store-scene.ts";
import "../../server/app/domains.ts";

const noTimer = () => ({ cancel() {} });
const clock = {
  monotonicMs: () => 0,
  wallMs: () => 1e12,
  soon() {},
  after: noTimer,
  every: noTimer,
};

export function recordChanges(scene: Scene): HistoryFiles {
  scene.bringIntoForce([
    ...keyedFeatures.filter((name) => name !== "job-groups" && name !== "step-records"),
    "keyspaces",
    "shards",
  ]);
  const machine = scene.store;
  const limits = { ...defaultLimits, historySegmentChanges: 500 };
  const place = { disk: new SimDisk(new Random(1)), directory: "group/history" };
  const stored = new HistoryFiles({ ...place, machine, limits, wallMs: clock.wallMs, warn() {} });
  machine.watch(new Watches({ clock, limits, appliedIndex: machine.applied.appliedIndex, stored }));
  return stored;
}
