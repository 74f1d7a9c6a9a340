/** What everybody in a simulated world works with. */

import type { Random } from "../raft/random.ts";
import type { CommittedChanges } from "../../lab/state/changes.ts";
import type { Checks } from "../../lab/checks/checks.ts";
import type { SimOptions } from "./options.ts";
import type { SimProcess } from "../../lab/process/process.ts";
import type { SimTime } from "../../lab/world/time.ts";
import type { Coverage, Trace } from "../../lab/world/trace.ts";

export interface SimWorld {
  readonly options: SimOptions;
  readonly time: SimTime;
  /** The stream of the part that has got this world. */
  readonly random: Random;
  readonly trace: Trace;
  readonly coverage: Coverage;
  readonly checks: Checks;
  /** Null where nobody watches. */
  readonly changes: CommittedChanges | null;
  readonly processes: readonly SimProcess[];
}

/** How long something is on its way between a client and a node: half of what is usual to half as much again. */
export const latencyMs = ({ options, random }: Pick<SimWorld, "options" | "random">): number =>
  options.latencyMs * (0.5 + random.float());
