/**
 * The check of progress. A *cell* is one sickness of a node in one role. The seeds take the cells in turn.
 *
 * Each seed makes one node sick, as a follower, as the leader, or as the leader of a shard: its disk is slow, hung or full,
 * its network loses packets, or its process starves. From 5 s after the onset, the node must not lead, and writers at the
 * other nodes must reach 0.9 of the offered writes. No writer may pause for more than 2 s. With `--aim client`, the client
 * library writes, and begins at the sick node. A leader that loses packets has wider bounds, except for the pause of the
 * client library. `test/lab/sick-nodes/leaders.long.test.ts` has the control, in which all nodes are equally slow.
 * `KV_CONTROL_MINUTES` sets its length.
 */

import { claim, Coverage } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { putAt, putByClient, runScene, write } from "./scene.ts";
import { sicknesses } from "./sicknesses.ts";

export const cells = (["leader of a shard", "leader", "follower"] as const).flatMap((role) =>
  Object.entries(sicknesses).map(([name, begin]) => ({ name: `${role}, ${name}`, role, begin })),
);

const everyMs = 100;
/** From `graceMs` after the onset and for `judgedMs`, the writers must reach `shareMin` of the offered rate. */
const [judgedMs, shareMin] = [8_000, 0.9];
const usualBounds = { graceMs: 5_000, pauseMsMax: 2_000 };
/**
 * Chance decides how soon a leader that loses packets hands over. A packet that is lost four times stops its connection for 3 s,
 * and with it the writers of one follower. The client library writes at the leader, which needs only one of its connections.
 */
const lossyLeaderBounds = { graceMs: 12_000, pauseMsMax: 7_000 };

function progressOf(writers: readonly number[][], endMs: number) {
  const counted = writers.flat().filter((ms) => ms >= endMs - judgedMs && ms < endMs);
  const pauses = writers.flatMap((times) =>
    [...times, endMs].map((ms, at) => ms - (times[at - 1] ?? 0)),
  );
  const offered = (writers.length * judgedMs) / everyMs;
  return { share: counted.length / offered, pauseMs: Math.round(Math.max(...pauses)) };
}

/** The writers use the healthy nodes. With the aim `client`, the client library has to leave the sick node by itself. */
export async function runCell(seed: number, aim?: "client") {
  const { name, role, begin } = must(cells.at((seed - 1) % cells.length), "a seed has a cell");
  const shards = role === "leader of a shard" ? 1 : 0;
  const isLossy = role !== "follower" && begin === sicknesses["20 % of peer packets lost"];
  const { graceMs } = isLossy ? lossyLeaderBounds : usualBounds;
  const { pauseMsMax } = isLossy && aim !== "client" ? lossyLeaderBounds : usualBounds;
  let [figures, isPrompt] = ["", false];
  const { failure, storyMs } = await runScene({ seed, shards }, async (lab, cluster) => {
    const onsetMs = 200 + Math.floor(1_000 * lab.random());
    const endMs = onsetMs + graceMs + judgedMs;
    const hasRole = ({ id }: { id: number }) => (id === lab.leader.id) === (role !== "follower");
    const machine = must(cluster.machines.find(hasRole), "a node has the role");
    const healthy = cluster.machines.filter((each) => each !== machine);
    const puts =
      aim === "client"
        ? [putByClient(lab, cluster, machine.id)]
        : healthy.map(({ id }) => putAt(cluster, id));
    const writers = write(lab, cluster, { puts, everyMs, endMs });
    await lab.sleep(onsetMs);
    begin(machine, cluster);
    await lab.sleep(graceMs);
    let ledMs = 0;
    for (; lab.now < endMs; await lab.sleep(everyMs))
      if (lab.leader.id === machine.id) ledMs += everyMs;
    const { share, pauseMs } = progressOf(await writers, endMs);
    figures = `${share.toFixed(2)} of the offered writes, longest pause ${pauseMs} ms`;
    isPrompt = pauseMs <= usualBounds.pauseMsMax;
    claim(ledMs === 0, () => `the sick node has led for ${ledMs} ms too long`);
    claim(share >= shareMin && pauseMs <= pauseMsMax, () => "too little progress");
  });
  const verdict = failure === null ? "passes" : `fails: ${String(failure.error)}`;
  const line = `seed ${seed} ${verdict} (${name}: ${figures})`;
  const coverage = new Coverage();
  coverage.add(name);
  return { line, failure, isPrompt, coverage, simulatedMs: storyMs };
}
