/**
 * The processor time of stories that skip 30 days on four shards: `npm run bench -- skip`. It includes the start of the
 * simulated cluster and all threads of the runtime. The first story also pays for the compilation of the code.
 */

import { simulate, type Story } from "../../lab/simulate.ts";
import { dailyAlarm, diary } from "../lab/skip-stories.ts";

const oneAlarmSecondsMax = 5;

const oneAlarm: Story = async (lab) => {
  await lab.get(diary, "auction").once(30 * 86_400_000);
  await lab.skip("31d");
  const { length } = await lab.get(diary, "auction").times();
  if (length !== 1) throw new Error(`the alarm has run ${length} times`);
};

async function measure(name: string, story: Story): Promise<number> {
  const before = process.cpuUsage();
  await simulate({ objects: [diary], keyspace: { shards: 4 }, seeds: 1 }, story);
  const { user, system } = process.cpuUsage(before);
  const seconds = (user + system) / 1e6;
  console.log(`${name}: ${seconds.toFixed(1)} s of processor time`);
  return seconds;
}

const seconds = await measure("one alarm after 30 days", oneAlarm);
await measure("a daily alarm with a message, for 30 days", dailyAlarm);
if (seconds >= oneAlarmSecondsMax) {
  console.error(`one alarm must take less than ${oneAlarmSecondsMax} s`);
  process.exitCode = 1;
}
