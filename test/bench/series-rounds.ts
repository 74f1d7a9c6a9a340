/** The load of a fleet of machines: in each round, every series gets one value, which begins a bucket of 10 seconds. */

import { SeededRandom } from "../../lab/world/random.ts";
import { postSeries, valuesPerRequest } from "./series-load.ts";

export const roundMs = 10_000;
const seriesPerHost = 500;
/** Requests that are under way at the same time. */
const clients = 2;

export const fleetSeriesName = (number: number): string =>
  `web${Math.floor(number / seriesPerHost)}/requests/route${number % seriesPerHost}`;

export class SeriesRounds {
  /** For each request of a round, the texts between its times. */
  readonly #bodies: string[][] = [];

  /** If `isByHost`, a request has the series of two hosts. Otherwise it has series of all hosts, which costs more. */
  constructor(series: number, isByHost: boolean) {
    const random = new SeededRandom(1);
    const order = Array.from({ length: series }, (_, number) => ({ number, rank: random.float() }));
    if (!isByHost) order.sort((a, b) => a.rank - b.rank);
    for (let first = 0; first < series; first += valuesPerRequest) {
      const values = order.slice(first, first + valuesPerRequest).map(({ number }) => {
        return { name: fleetSeriesName(number), value: random.below(1e6) / 1_000, time: "TIME" };
      });
      this.#bodies.push(JSON.stringify({ values }).split('"TIME"'));
    }
  }

  /** Sends `rounds` rounds. Returns the milliseconds that each request took. */
  async send(port: number, firstMs: number, rounds: number): Promise<number[]> {
    const bodies = this.#bodies;
    const tookMs: number[] = [];
    let next = 0;
    const client = async (): Promise<void> => {
      for (let at = next++; at < rounds * bodies.length; at = next++) {
        const timeMs = firstMs + Math.floor(at / bodies.length) * roundMs;
        const body = bodies[at % bodies.length]?.join(String(timeMs)) ?? "";
        const startMs = performance.now();
        await postSeries(port, body);
        tookMs.push(performance.now() - startMs);
      }
    };
    await Promise.all(Array.from({ length: clients }, client));
    return tookMs;
  }
}
