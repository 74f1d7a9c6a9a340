/** A cluster with rows, and the steps that damage one node and wait until it has healed. */

import { basename } from "node:path";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { NoAnswer } from "./http.ts";
import { shared } from "./scope.ts";
import { until } from "./wait.ts";

export const filledRows = 200;
const damagedExitCode = 4;

export const filledValue = (row: number): string => `value-${row}-${"v".repeat(400)}-end-${row}`;

export let copies = "";

export const filledCluster = shared(async (scope) => {
  copies = scope.temporaryDirectory();
  const started = await Cluster.start(scope);
  for (let row = 0; row < filledRows; row++)
    await started.node(1).mustPut(`row-${row}`, filledValue(row));
  await started.assertSameState();
  return started;
});

/** Whatever the node answers about a row, it is not wrong. */
async function assertNotWrong(node: ClusterNode, row: number): Promise<void> {
  for (const level of [undefined, "local"] as const) {
    try {
      const answer = await node.get(`row-${row}`, level);
      if (answer.status === 200) assert.is(answer.text, filledValue(row), `row ${row}, ${level}`);
      else assert.is.not(answer.status, 404, `row ${row} is not there, ${level}`);
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
    }
  }
}

export function assertRefusal(node: ClusterNode, file: string): void {
  const { process } = node;
  const told = `${JSON.stringify(process.ending)}\n${process.stderr}`;
  assert.is(process.ending?.code, damagedExitCode, told);
  assertTold(node, file);
  assert.not.match(process.stderr, /^\s+at /m);
}

export function assertTold(node: ClusterNode, file: string): void {
  const naming = node.process.errorLines.filter((line) => line.includes(file));
  assert.ok(naming.length > 0, `names ${file}: ${node.process.stderr}`);
}

/** The node that was damaged last. */
let healed: ClusterNode | undefined;

/**
 * Stops a follower, damages it and starts it. It must come back equal to the others without anybody's
 * help, and say what was damaged, which `told` checks. `killed`: stopped by kill -9, and not in order. `before`
 * comes just before it is stopped. `votes`: then another node is killed, so that a leader needs its vote. The next
 * damage meets another node. While that is down, writes need this one.
 */
export async function healsAfter(
  damage: (node: ClusterNode) => string,
  options: {
    told?: (node: ClusterNode) => Promise<unknown>;
    killed?: boolean;
    votes?: boolean;
    before?: (node: ClusterNode) => Promise<unknown>;
  } = {},
): Promise<void> {
  await filledCluster().whole();
  const node = (await filledCluster().followers()).find((follower) => follower !== healed);
  assert.ok(node);
  healed = node;
  await options.before?.(node);
  await (options.killed ? node.kill() : node.stop());
  const file = damage(node);
  node.start();
  const others = filledCluster().nodes.filter((other) => other !== node);
  for (const other of others) await other.mustPut("meanwhile", basename(file));
  await until(`node ${node.id} is whole`, formationMs, async () => {
    assert.ok(node.isRunning, `node ${node.id} has ended: ${node.process.stderr}`);
    await assertNotWrong(node, filledRows / 2);
    return isWhole(node);
  });
  // What is checked in passing must be found in passing: rows are read while it goes on.
  for (let row = 0; row < filledRows; row += 7) await assertNotWrong(node, row);
  await until(`node ${node.id} is whole again`, formationMs, () => isWhole(node));
  if (options.told) await options.told(node);
  else assertTold(node, file);
  for (let row = 0; row < filledRows; row += 7)
    assert.is((await node.get(`row-${row}`)).status, 200);
  await filledCluster().assertSameState();
  if (options.votes) await assertVotes(node);
}

export async function isWhole(node: ClusterNode): Promise<boolean> {
  const { mending, appliedIndex } = await node.status();
  return mending === null && appliedIndex > 0 && (await node.isReady());
}

/** One of the others is killed: there is no leader without the vote of `node`. */
async function assertVotes(node: ClusterNode): Promise<void> {
  const leader = await filledCluster().leader();
  const other = filledCluster().nodes.find((each) => each !== node && each !== leader);
  const killed = leader === node ? other : leader;
  assert.ok(killed);
  await killed.kill();
  await filledCluster().leader(formationMs);
  await node.mustPut("voted", `${node.id}`);
  killed.start();
  await filledCluster().whole();
}
