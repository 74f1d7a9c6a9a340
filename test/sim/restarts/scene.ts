/** Simulated machines that a user stops, deletes and starts. No cluster may form while a directory has the data of another one. */

import * as assert from "uvu/assert";
import { SeededRandom } from "../../../lab/world/random.ts";
import { SimTime } from "../../../lab/world/time.ts";
import { must } from "../../../server/base/assert.ts";
import type { Formed } from "../../../server/replica/members/formation.ts";
import { encodeCommand } from "../../../server/state/commands/command-codec.ts";
import { RestartedMachine, type MachineWorld } from "./machine.ts";
import { MemorySockets } from "./memory-sockets.ts";

export type UserAction = "stop" | "delete" | "start";

export const founderIds: readonly number[] = [1, 2, 3];

/** Enough for several elections, and for the replacement of a wiped member. */
const settleMs = 15_000;

export class RestartScene implements MachineWorld {
  readonly time = new SimTime();
  readonly sockets = new MemorySockets(this.time);
  readonly random: SeededRandom;
  readonly machines: RestartedMachine[];

  private constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.machines = founderIds.map((id) => new RestartedMachine(this, id, founderIds));
  }

  /** Three nodes that serve, and have the key `old`. */
  static async start(seed: number): Promise<RestartScene> {
    const scene = new RestartScene(seed);
    await scene.do("start", founderIds);
    assert.ok(scene.serves("old"), "the first cluster serves");
    return scene;
  }

  forming({ clusterId }: Formed): void {
    for (const other of this.machines) {
      assert.is(other.clusterId ?? clusterId, clusterId, `node ${other.id} is outvoted`);
    }
  }

  machine(id: number): RestartedMachine {
    return must(this.machines[id - 1], "ids count from 1");
  }

  async do(action: UserAction, ids: readonly number[]): Promise<void> {
    for (const id of ids) await this.machine(id)[action]();
  }

  /** Stops the nodes, deletes their directories, and then starts them. */
  async wipe(ids: readonly number[]): Promise<void> {
    for (const action of ["stop", "delete", "start"] as const) await this.do(action, ids);
  }

  /** Returns whether the condition holds within `ms`. */
  reaches(condition: () => boolean, ms = settleMs): boolean {
    const endMs = this.time.nowMs + ms;
    while (!condition()) if (!this.time.step(endMs)) return false;
    return true;
  }

  pass(ms: number): void {
    this.reaches(() => false, ms);
  }

  /** Whether the three founders become ready, and then all store a write of `key`. */
  serves(key = "new"): boolean {
    if (!this.reaches(() => founderIds.every((id) => this.machine(id).isReady))) return false;
    const put = encodeCommand({ op: "put", key, value: Uint8Array.of(1), contentType: null });
    this.machine(1).replica?.write(put, () => {});
    return this.reaches(() => this.has(key));
  }

  has(key: string): boolean {
    return founderIds.every((id) => {
      const found = this.machine(id).replica?.machine.lookup({ type: "get", key });
      return found?.type === "get" && found.row !== null;
    });
  }
}
