/**
 * The examples `seats.ts` and `transfers.ts` under faults, with and without shards. The stories in this folder use only what a
 * user has: `kv/testing`, and the kinds of the examples.
 *
 * Faults begin while alarms and messages are under way. No money may appear or vanish, every hold has to end, never before
 * its time, and no seat is sold twice. The program prints how many faults, alarms and deliveries each story saw.
 */

import type { Lab, SimulateOptions } from "kv/testing";
import { show } from "../../../examples/seats.ts";
import { account } from "../../../examples/transfers.ts";
import type { Saw } from "./faults.ts";
import { seatsStory } from "./seats.ts";
import { transfersStory } from "./transfers.ts";

export interface ExampleStory {
  readonly name: string;
  readonly options: SimulateOptions;
  readonly tell: (lab: Lab, saw: Saw) => Promise<void>;
  /** The story tests nothing unless it sees this event. */
  readonly needs: string;
}

/** Each shard has one node without a replica. */
const sharded = { keyspace: { shards: 2 }, nodes: 4 };

export const exampleStories: readonly ExampleStory[] = [
  {
    name: "transfers without shards",
    options: { objects: [account] },
    tell: transfersStory,
    needs: "deliveries within a shard",
  },
  {
    name: "transfers with shards",
    options: { objects: [account], ...sharded },
    tell: transfersStory,
    needs: "deliveries to another shard",
  },
  { name: "seats without shards", options: { objects: [show] }, tell: seatsStory, needs: "alarms" },
  {
    name: "seats with shards",
    options: { objects: [show], ...sharded },
    tell: seatsStory,
    needs: "alarms",
  },
];
