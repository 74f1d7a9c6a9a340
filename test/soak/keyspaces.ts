/**
 * `npm run soak -- keyspaces [--minutes M] [--seed N]`: rounds of kills, power losses, partitions and lost directories on one
 * cluster, while its replicas move (`test/faults/keyspaces/moving-world.ts`). It needs root and loop devices. The seed
 * determines the order of the faults, but not which moves they meet.
 */

import { randomInt } from "node:crypto";
import * as assert from "uvu/assert";
import { losing } from "../faults/keyspaces/losses.ts";
import { MovingWorld } from "../faults/keyspaces/moving-world.ts";
import { cutting, cuttingOneWay, resetting, slowing } from "../faults/network-faults.ts";
import { killing, killingAll, stopping } from "../faults/process-faults.ts";
import { timedLog } from "../faults/round.ts";
import { losingAllPower, losingPower } from "../faults/volume-faults.ts";
import { whyNoVolumes } from "../faults/volume.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { minutes, seed } = numbers({ minutes: 20, seed: randomInt(1, 2 ** 30) });

await run(async (scope) => {
  assert.is(whyNoVolumes(), null);
  const tell = timedLog(scope, { seed, tell: console.log });
  const world = await MovingWorld.start(scope, seed);
  const often = [killing, losingPower, cutting];
  const once = [killingAll, losingAllPower, cuttingOneWay, stopping, resetting, slowing];
  const startMs = performance.now();
  for (let round = 0; performance.now() < startMs + minutes * 60_000; round++) {
    tell(`--- round ${round + 1}, seed ${seed + round}`);
    const loss = losing(round % 2 === 0 ? "node" : "replica", world.operator);
    const kinds = [...often, ...often, ...often, ...often, ...once, loss];
    await world.playRound({ seed: seed + round, kinds, tell });
  }
  const took = secondsSince(startMs);
  await world.assertNothingLost();
  console.log(world.summary());
  console.log(`${took} from seed ${seed}: linearizable, and nothing acknowledged is lost`);
});
