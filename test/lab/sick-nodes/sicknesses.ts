/** The ways in which a simulated node is sick but connected. Each lasts to the end of the story. */

import type { SimProcess } from "../../../lab/process/process.ts";
import type { StoryCluster } from "../../../lab/story-cluster.ts";

export type Sickness = (machine: SimProcess, cluster: StoryCluster) => void;

const foreverMs = 3_600_000;

const every =
  (periodMs: number, attack: Sickness): Sickness =>
  (machine, cluster) => {
    attack(machine, cluster);
    cluster.waits.time.after(periodMs, () => every(periodMs, attack)(machine, cluster));
  };

export const deafFor =
  (ms: number): Sickness =>
  ({ id }, { machines, network, waits }) => {
    for (const peer of machines) network.link(peer.id, id).heldUntilMs = waits.time.nowMs + ms;
  };

export const sicknesses = {
  "syncs take 200 ms": (machine) => void (machine.slowSyncMs = 200),
  "syncs take 700 ms": (machine) => void (machine.slowSyncMs = 700),
  "syncs hang": (machine) => machine.hangDisk(foreverMs, "syncs"),
  "syncs stall 4 s of every 6": every(6_000, (machine) => machine.hangDisk(4_000, "syncs")),
  "reads and writes hang": (machine) => machine.hangDisk(foreverMs, "everything"),
  "disk full": (machine) => machine.fullDisk(),
  "20 % of peer packets lost": ({ id }, { machines, network }) => {
    for (const peer of machines) {
      network.link(peer.id, id).packetLoss = 0.2;
      network.link(id, peer.id).packetLoss = 0.2;
    }
  },
  "receives nothing from peers": deafFor(foreverMs),
  "receives nothing 3 s of every 6": every(6_000, deafFor(3_000)),
  "runs 20 ms of every 400": every(400, (machine) => machine.pause(380)),
} satisfies Record<string, Sickness>;
