/**
 * The processor time that the trace of a put costs on three nodes, beside the time that the nodes need for a
 * put under 64 clients. Each entry is traced alone here. Under load, entries share the readings of the clock,
 * so the real cost is lower.
 */

import "../../server/app/domains.ts";
import { systemClock, systemRandom } from "../../node/process/system.ts";
import { defaultLimits } from "../../server/limits.ts";
import type { LogStore, Network } from "../../server/ports.ts";
import { index, nodeId, term, type LogEntry, type NodeId } from "../../server/raft/entry.ts";
import { Tracer } from "../../server/replica/trace/tracer.ts";
import { BenchCluster } from "./cluster.ts";
import { drive } from "./driven.ts";

/** Part of a put's processor time that its trace may cost. */
const shareMax = 0.02;
const clients = 64;
const [warmUpSeconds, seconds] = [5, 5];
const putsPerRound = 20_000;
const rounds = 40;

const [leader, ...followers] = [1, 2, 3].map(nodeId) as [NodeId, ...NodeId[]];
const network: Network = {
  send: () => true,
  flush: () => {},
  isConnected: () => true,
  identityOf: () => null,
};

/** The tracer of a node whose log ends where the entries of the measurement do. */
const tracerOf = (self: NodeId): Tracer =>
  new Tracer({
    ...{ self, network, log: {} as LogStore, limits: defaultLimits },
    ...{ clock: systemClock, random: systemRandom },
  });

const tracers = new Map([leader, ...followers].map((id) => [id, tracerOf(id)]));
const inTerm = term(1);
const data = new Uint8Array(140);
const write = { startMs: 1, forwardedMs: 0 };

/** What the nodes tell their tracers about one put. */
function tracePut(at: number): void {
  const entry: LogEntry = { index: index(at), term: inTerm, kind: "command", timeMs: 1, data };
  const entries = [entry];
  const place = { term: inTerm, previousIndex: index(at - 1), previousTerm: inTerm };
  const append = { type: "append", ...place, commitIndex: index(at - 1), entries } as const;
  const accepted = { type: "appendAccepted", term: inTerm, matchIndex: entry.index } as const;
  const first = tracers.get(leader);
  for (const id of followers) first?.send(id, append);
  first?.flush();
  for (const id of followers) {
    const tracer = tracers.get(id);
    tracer?.received(leader, append);
    tracer?.stored(entries, 1, 2);
    tracer?.send(leader, accepted);
    tracer?.flush();
    tracer?.applied(entries, 3);
  }
  first?.stored(entries, 1, 2);
  for (const id of followers) first?.received(id, accepted);
  first?.applied(entries, 2);
  first?.answered(entry.index, write, 2);
}

/** Microseconds for one put, in the fastest round. */
function traceUs(): number {
  let fastest = Infinity;
  let at = 1;
  for (let round = 0; round < rounds; round++) {
    const start = performance.now();
    for (let put = 0; put < putsPerRound; put++) tracePut(at++);
    fastest = Math.min(fastest, performance.now() - start);
  }
  return (1_000 * fastest) / putsPerRound;
}

const cluster = await BenchCluster.start(3);
const { cpuUs } = await drive(cluster, await cluster.leader(), { clients, warmUpSeconds, seconds });
cluster.end();
const tracedUs = traceUs();
const share = tracedUs / cpuUs;
console.log(`a put with ${clients} clients   ${cpuUs.toFixed(1)} µs on three nodes`);
console.log(`its trace             ${tracedUs.toFixed(2)} µs: ${(100 * share).toFixed(2)} %`);
if (!(share <= shareMax)) {
  console.error(`the trace of a put may cost ${100 * shareMax} %`);
  process.exitCode = 1;
}
