/** The faults of the simulation. The seeds take the themes in turn. */

import type { SeededRandom } from "../../../../lab/world/random.ts";
import { spoolPath, type ArchiverMachine, type World } from "./machine.ts";

export interface Stage extends World {
  readonly random: SeededRandom;
  readonly first: ArchiverMachine;
  readonly second: ArchiverMachine;
  /** Tells the checks that objects are gone, which no archiver can know at once. */
  readonly lost: () => void;
}

const between = ({ random }: Stage, leastMs: number, mostMs: number): number =>
  leastMs + random.below(mostMs - leastMs);

function restartCluster(stage: Stage, lostMs: number): void {
  if (!stage.cluster.isUp) return;
  stage.cluster.stop(lostMs);
  stage.time.after(between(stage, 300, 6_000), () => stage.cluster.start());
}

export const faults = {
  kill: ({ first }) => first.kill(),
  "power loss": ({ first }) => first.kill(true),
  stop: ({ first }) => first.stop(),
  "cluster restart": (stage) => restartCluster(stage, 0),
  rollback: (stage) => restartCluster(stage, between(stage, 100, 4_000)),
  /** The new history has passed the old one when the archiver returns. */
  "unseen rollback"(stage) {
    const { first, time } = stage;
    first.isSupervised = false;
    first.kill();
    restartCluster(stage, between(stage, 500, 2_000));
    time.after(12_000, () => {
      first.isSupervised = true;
      first.start();
    });
  },
  refusal(stage) {
    const { random, store, time } = stage;
    store.refuses = random.pick(["writes", "everything"] as const);
    time.after(between(stage, 2_000, 25_000), () => (store.refuses = "nothing"));
  },
  "slow store": ({ random, store }) => void (store.writeMs = random.pick([20, 500, 2_000])),
  "lost responses": ({ random, store }) => void (store.lostResponses = random.pick([0, 0.3])),
  "clock jump"({ first, random }) {
    first.skewMs = random.pick([0, 0, 10_000, -10_000, 3_600_000, -3_600_000]);
  },
  "second archiver"(stage) {
    stage.second.start();
    stage.time.after(between(stage, 2_000, 15_000), () => stage.second.kill());
  },
  /** Another machine continues the archive for some time. */
  "other machine"({ first, second, time }) {
    first.kill();
    second.start();
    time.after(2_900, () => second.stop());
  },
  "deleted spool": ({ first }) => first.disk.remove(spoolPath),
  "damaged spool"({ first: { disk }, random }) {
    const parts = disk.list(spoolPath).filter((name) => name.endsWith(".kva"));
    if (parts.length > 0) disk.rot(`${spoolPath}/${random.pick(parts)}`, 100, 0);
  },
  "deleted objects"({ lost, store }) {
    for (const name of [...store.objects.keys()]) store.remove(name);
    lost();
  },
} satisfies Record<string, (stage: Stage) => void>;

export type Fault = keyof typeof faults;

const all = Object.keys(faults) as Fault[];

export const themes = {
  rollbacks: ["unseen rollback", "rollback", "kill", "cluster restart"],
  /** The store refuses for most of the run, while the cluster deletes its log. No gap may follow. */
  outage: ["kill", "power loss", "stop"],
  /** The store refuses from the first write on. */
  "wrong rights": ["kill"],
  /** Each write takes 2 s. The lag must stay below 10 s. */
  "slow store": [],
  "wrong clock": ["clock jump", "clock jump", "kill"],
  "lost files": ["deleted objects", "deleted spool"],
  "two archivers": ["second archiver", "other machine"],
  "small spool": ["refusal", "refusal", "kill", "damaged spool"],
  mixed: all.filter((name) => name !== "deleted objects"),
} satisfies Record<string, Fault[]>;

export type Theme = keyof typeof themes;
