/**
 * Aimed runs: `npm run sim -- client --aim NAME`. A plain seed draws a few of the programs and faults, so a certain pair
 * of them is rare. An aim names both, and the seed decides everything else.
 */

import type { ClientFault } from "./faults.ts";

const queues = ["job-ids", "job-schedules", "job-gate"];
const turns = ["job-order", "job-turns"];

export const clientAims = {
  workers: { programs: ["workers"], faults: [] },
  "late-workers": { programs: ["workers"], faults: ["stall", "freeze"] },
  "late-calls": { programs: ["keys"], faults: ["stall"] },
  "new-clusters": { programs: ["mirrors", "watches"], faults: ["replace"] },
  "frozen-nodes": { programs: ["waits", "watches"], faults: ["freeze"] },
  "dead-connections": { programs: ["locks", "mirrors"], faults: ["silence"] },
  "queue-crashes": { programs: queues, faults: ["outage", "kill"] },
  "queue-partitions": { programs: queues, faults: ["isolate", "freeze"] },
  "queue-losses": { programs: queues, faults: ["silence", "stall"] },
  "turn-losses": { programs: turns, faults: ["lose"] },
  "turn-crashes": { programs: turns, faults: ["kill", "outage"] },
  "turn-partitions": { programs: turns, faults: ["isolate", "freeze"] },
  "held-crashes": { programs: ["job-handovers"], faults: ["kill", "freeze"] },
  "held-losses": { programs: ["job-handovers"], faults: ["lose", "silence"] },
  "group-crashes": { programs: ["job-groups"], faults: ["kill", "outage"] },
  "group-losses": { programs: ["job-groups"], faults: ["lose", "isolate"] },
  "step-crashes": { programs: ["job-steps"], faults: ["kill", "outage"] },
  "step-losses": { programs: ["job-steps"], faults: ["lose", "isolate"] },
  "job-endings": { programs: ["job-endings"], faults: ["long-outage"] },
  "job-families": { programs: ["job-families"], faults: ["lose", "long-outage"] },
  "job-killers": { programs: ["job-killers"], faults: [] },
  /** The seed adds the programs and faults of one of the `migratingAims`. */
  migration: { programs: ["job-backlog"], faults: [] },
} satisfies Record<string, { programs: string[]; faults: ClientFault[] }>;

export type ClientAim = keyof typeof clientAims;

export const clientAimNames = Object.keys(clientAims) as ClientAim[];

export const migratingAims = clientAimNames.filter((aim) =>
  /^(?:queue|turn|held|group|step)-/.test(aim),
);
