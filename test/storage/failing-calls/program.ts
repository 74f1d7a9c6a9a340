/** Tries one scene with each fault, and prints the outcomes as lines of JSON. */

import { rmSync } from "node:fs";
import { relative } from "node:path";
import * as assert from "uvu/assert";
import { must } from "../../../server/base/assert.ts";
import { arm, disarm, failedPath, type Fault } from "./faults.ts";
import { pass, TestNode, until } from "./nodes.ts";
import { backUp, has, makeImages, put, scenes } from "./scenes.ts";

export interface Outcome extends Fault {
  /** The file of the failed call, from the data directory on. */
  readonly file: string;
  /** Null if the node has continued. */
  readonly lastLine: string | null;
  readonly log: string;
}

const scene = must(scenes[process.argv[2] ?? ""], "the scene exists");
const [leaderImage, learnerImage] = await makeImages(scene);

const work = ([leader, learner]: readonly TestNode[]): Promise<boolean> =>
  scene.work(must(leader, "node 1 runs"), learner);

/** The work succeeds, no acknowledged write is missing, and the node takes further writes. */
async function expectWhole(nodes: readonly TestNode[]): Promise<void> {
  await put(must(nodes[0], "node 1 runs"), "later");
  await until("the work succeeds", () => work(nodes));
  const last = must(nodes.at(-1), "a node runs");
  await until("the write arrives", () => has(last, "later"));
  assert.ok(await has(last, "changed", "new"), "the acknowledged write is there");
  if (scene.rewritesState === true) await until("a backup succeeds", () => backUp(last));
  for (const node of nodes) {
    assert.is(node.lastLine, null);
    assert.not.match(node.log.join("\n"), /\bbug\b|repaired/);
  }
}

/** Null if the work has fewer than n such calls. */
async function attempt(fault: Fault): Promise<Outcome | null> {
  const leader = await TestNode.start(1, leaderImage);
  await put(leader, "changed", "new");
  const nodes = scene.hasLearner ? [leader, await TestNode.start(2, learnerImage)] : [leader];
  const victim = must(nodes[scene.victim - 1], "the victim runs");
  arm(victim.dataDir, fault);
  await until("the work ends", async () => (await work(nodes)) || failedPath() !== "");
  if (failedPath() !== "") {
    // The error of a background sync is handled at a later tick.
    await pass(fault.call === "sync" ? 500 : 150);
    const isRight = scene.victim === 1 ? has(victim, "changed", "new") : true;
    assert.ok((await isRight) || victim.lastLine !== null, "the node serves the newest value");
  }
  disarm();
  const path = failedPath();
  const { lastLine } = victim;
  if (lastLine !== null) {
    const image = await victim.kill();
    nodes[scene.victim - 1] = await TestNode.start(scene.victim, image);
    rmSync(image, { recursive: true });
  }
  await expectWhole(nodes);
  if (path === "") return null;
  return { ...fault, file: relative(victim.dataDir, path), lastLine, log: victim.log.join("\n") };
}

for (const [call, code] of [
  ["write", "ENOSPC"],
  ["write", "EIO"],
  ["sync", "ENOSPC"],
  ["sync", "EIO"],
  ["growth", "ENOSPC"],
] as const) {
  // A disk that stays full begins like a single failed write, so some values of n are enough.
  for (let n = 1; ; n += call === "growth" ? n : 1) {
    const outcome = await attempt({ call, code, n }).catch((error: unknown) => {
      console.error(`${code} in ${call} ${n}, of ${failedPath()}`);
      for (const { log, lastLine } of TestNode.open) console.error(log, lastLine);
      throw error;
    });
    for (const node of TestNode.open) await node.discard();
    if (outcome === null) break;
    console.log(JSON.stringify(outcome));
  }
}
