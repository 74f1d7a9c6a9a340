/** Directories that are lost while replicas move: all of a node, or that of one replica. */

import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { ClusterNode } from "../../e2e/cluster.ts";
import { groupsOnDisk } from "../../e2e/keyspaces.ts";
import { until } from "../../e2e/wait.ts";
import { type Fault, type FaultKind, type FaultTarget, faultTargets } from "../fault.ts";
import { whyNoVolumes } from "../volume.ts";
import type { World } from "../world.ts";
import type { BusyOperator } from "./operator.ts";

/** How long group 0 may take to give a wiped voter its vote back. */
const healedMs = 30_000;

type Lost = "node" | "replica";

/** No other copy may be lost before this one is replaced, and no shard may have just one. */
class Loss implements Fault {
  readonly name: string;
  readonly #operator: BusyOperator;
  readonly #target: FaultTarget;
  readonly #lost: Lost;
  #victim: ClusterNode | null = null;

  constructor(operator: BusyOperator, target: FaultTarget, lost: Lost) {
    this.#operator = operator;
    this.#target = target;
    this.#lost = lost;
    this.name = `the ${target} loses the directory of a ${lost}`;
  }

  async start(world: World): Promise<string> {
    const victim = await until("a node with a replica", healedMs, async () => {
      const node = await world.claim(this.#target);
      await node.kill();
      if (groupsOnDisk(node).length > 0) return node;
      world.revive(node);
      return null;
    });
    this.#victim = victim;
    const groups = groupsOnDisk(victim);
    const lost = this.#lost === "node" ? [0, ...groups] : groups.slice(0, 1);
    const paths = lost.map((group) => join(victim.directory, `group-${group}`));
    if (this.#lost === "node") world.volumeOf(victim).wipe();
    else for (const path of paths) rmSync(path, { recursive: true });
    assert.equal(paths.filter(existsSync), []);
    return `node ${victim.id} has lost group ${lost.join(", ")}`;
  }

  async heal(world: World): Promise<void> {
    const victim = this.#victim;
    if (victim === null) return;
    world.revive(victim);
    const role = victim.spec === null ? "voter" : "learner";
    await until(`node ${victim.id} is a ${role} again`, healedMs, async () => {
      const { members } = await victim.status();
      return (await victim.isReady()) && members.find(({ id }) => id === victim.id)?.role === role;
    });
    await this.#operator.settle();
    this.#operator.resume();
  }
}

export const losing = (lost: Lost, operator: BusyOperator): FaultKind => ({
  name: `lost ${lost}`,
  isAlone: true,
  whyNot: whyNoVolumes,
  prepare: () => operator.keepThreeCopies(),
  draw: (random) => new Loss(operator, random.pick(faultTargets), lost),
});
