/**
 * `npm run bench -- series`: how many values a second three nodes add to series, in requests of 1,000 values. The
 * program that sends them uses the same two cores.
 */

import { parseArgs } from "node:util";
import { BenchCluster } from "./cluster.ts";
import { cpuUs } from "./processor-time.ts";
import { addValues, postSeries } from "./series-load.ts";

const { values: flags } = parseArgs({
  options: {
    seconds: { type: "string", default: "25" },
    series: { type: "string", default: "5000" },
    clients: { type: "string", default: "4" },
  },
});

const perSecondMin = 30_000;
const warmUpSeconds = 3;

const cluster = await BenchCluster.start(3);
const { httpPort: port } = await cluster.leader();
await cluster.until(async () => {
  await postSeries(port, '{"values":[{"name":"first","value":1}]}');
  return true;
}, 10_000);
const load = { port, series: Number(flags.series), clients: Number(flags.clients) };
await addValues({ ...load, seconds: warmUpSeconds });
const processIds = cluster.nodes.map(({ process: child }) => child.pid ?? 0);
const usBefore = cpuUs(processIds);
const { count, perSecond, longestMs } = await addValues({
  ...load,
  seconds: Number(flags.seconds),
});
const usPerValue = (cpuUs(processIds) - usBefore) / count;
console.log(`values a second       ${Math.round(perSecond)}, to ${flags.series} series`);
console.log(`processor time        ${usPerValue.toFixed(1)} µs for a value, on all nodes together`);
console.log(`longest request       ${longestMs.toFixed(0)} ms`);
cluster.end();
process.exit(perSecond >= perSecondMin ? 0 : 1);
