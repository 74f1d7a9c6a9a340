/**
 * The case `--arrivals` of the benchmark `etcd`: the latency of puts and gets that arrive at the leader at a fixed mean rate.
 * Clients that wait for each response hide a node that holds requests back, because they then send less.
 *
 *     npm run bench -- etcd --beside FILE --only none --arrivals 200,1000 --delays 0,5
 *
 * In a round, one cluster after another gets the same seeded arrivals for a minute without a pause, so that its flushes and
 * collections count. With `--arrival-seconds 1 --arrival-rounds 20`, all meet the same drift of the machine instead.
 * Latencies count from the planned start, and include the lateness of the generator, which the table also shows.
 */

import { getPriority, setPriority } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { SeededRandom } from "../../../lab/world/random.ts";
import { GrpcCaller } from "../disks/grpc-caller.ts";
import { openCaller } from "../http-connection.ts";
import { profiledLoad } from "../own.ts";
import { printColumns } from "../program/columns.ts";
import type { StoreSubject } from "../subject.ts";
import { arrivalRows, arrivalsHead, type ArrivalRound } from "./figures.ts";
import { offer, planRound } from "./load.ts";
import { PeerDelay } from "./peer-delay.ts";

export const arrivalFlags = {
  /** Rates in requests a second, such as `200,1000`. */
  arrivals: { type: "string" },
  /** Milliseconds between the nodes, in each direction, such as `0,5`. */
  delays: { type: "string", default: "0" },
  /** The rounds for each rate and delay. */
  "arrival-rounds": { type: "string", default: "1" },
  "arrival-seconds": { type: "string", default: "60" },
  /** The percentage of gets among the arrivals. */
  reads: { type: "string", default: "25" },
  seed: { type: "string", default: "1" },
} as const;

type Flags = { readonly [Name in keyof typeof arrivalFlags]?: string };

/** The checkpoints and compactions that follow the earlier load run in this time. */
const settleMs = 8_000;
const connectionCount = 128;
/** Two builds differ less than kv and etcd, and need more samples. Beside them, etcd takes part in one of this many rounds. */
const roundsPerEtcdRound = 3;

export class Arrivals {
  readonly #rates: readonly number[];
  readonly #delaysMs: readonly number[];
  readonly #roundCount: number;
  readonly #seconds: number;
  readonly #readShare: number;
  readonly #random: SeededRandom;
  readonly #delay: PeerDelay | null;

  /** Call it before nodes start, because a delay restarts this program. */
  constructor(flags: Flags) {
    const numberOf = (name: keyof Flags, least: number, text = flags[name]): number => {
      if (Number.isFinite(Number(text)) && Number(text) >= least) return Number(text);
      throw new Error(`--${name} needs a number of at least ${least}, not "${text}"`);
    };
    this.#rates = flags.arrivals?.split(",").map((text) => numberOf("arrivals", 1, text)) ?? [];
    this.#delaysMs = flags.delays?.split(",").map((text) => numberOf("delays", 0, text)) ?? [];
    this.#roundCount = numberOf("arrival-rounds", 1);
    this.#seconds = numberOf("arrival-seconds", 1);
    this.#readShare = numberOf("reads", 0) / 100;
    this.#random = new SeededRandom(numberOf("seed", 0));
    this.#delay = this.#delaysMs.some((ms) => ms > 0) ? new PeerDelay() : null;
  }

  /** Returns a table, and prints the rows of each case as soon as it has them. The subjects must have the keys of `profiledLoad`. */
  async measure(subjects: readonly StoreSubject[]): Promise<string[][]> {
    await pause(settleMs);
    // Real clients and networks do not wait for the cores of the nodes. The pacer and the delay inherit the priority.
    const priority = getPriority();
    try {
      setPriority(-15);
    } catch {
      console.error(
        "cannot raise the priority of the generator; run as root for more precise arrivals",
      );
    }
    const pacer = new Worker(new URL("pacer.ts", import.meta.url));
    const ports = subjects.flatMap(({ peerPorts }) => peerPorts);
    const table = [arrivalsHead];
    for (const delayMs of this.#delaysMs) {
      const work = async (): Promise<void> => {
        for (const rate of this.#rates) {
          const title = `${rate}/s, ${delayMs === 0 ? "loopback" : `${delayMs} ms each way`}`;
          console.error(`arrivals: ${title}`);
          const rows = arrivalRows(title, await this.#rounds(subjects, rate, pacer));
          printColumns([arrivalsHead, ...rows]);
          table.push(...rows);
        }
      };
      await (delayMs === 0 ? work() : this.#delay?.during(delayMs, ports, work));
    }
    await pacer.terminate();
    setPriority(priority);
    return table;
  }

  async #rounds(
    subjects: readonly StoreSubject[],
    rate: number,
    pacer: Worker,
  ): Promise<ArrivalRound[]> {
    const clients = await Promise.all(
      subjects.map(async (subject) => {
        const port = await subject.port("leader");
        const connect = subject.name === "etcd" ? GrpcCaller.open.bind(GrpcCaller) : openCaller;
        const opening = Array.from({ length: connectionCount }, () =>
          connect(port, profiledLoad.valueBytes),
        );
        return { subject, port, callers: await Promise.all(opening) };
      }),
    );
    const hasOther = subjects.some(({ name }) => name === "other");
    const rounds: ArrivalRound[] = [];
    for (let at = 0; at <= this.#roundCount; at++) {
      const seconds = at === 0 ? 1 : this.#seconds;
      const plan = planRound(this.#random, {
        perSecond: rate,
        readShare: this.#readShare,
        seconds,
      });
      const round: ArrivalRound[] = [];
      for (const { subject, callers } of at % 2 === 0 ? clients : clients.toReversed()) {
        if (subject.name === "etcd" && hasOther && at > 1 && at % roundsPerEtcdRound !== 1)
          continue;
        for (const [second, samples] of (await offer(plan, callers, pacer)).entries())
          (round[second] ??= {})[subject.name] = samples;
      }
      // Round 0 warms up the generator and the connections.
      if (at > 0) rounds.push(...round);
    }
    for (const { subject, port, callers } of clients) {
      for (const caller of callers) caller.close();
      if ((await subject.port("leader")) !== port)
        console.log(`the leader of ${subject.name} changed at ${rate}/s; repeat the run`);
    }
    return rounds;
  }
}
