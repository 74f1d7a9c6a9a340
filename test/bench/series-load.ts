/** A program that adds values to series, in requests of 1,000 values. */

import { createHash } from "node:crypto";
import { Agent, request } from "node:http";

export const valuesPerRequest = 1_000;
const agent = new Agent({ keepAlive: true });

/** Resolves if the node at `port` has added the values of `body`, or has done what another `path` asks for. */
export function postSeries(port: number, body: string, path = "/v1/series"): Promise<void> {
  const headers = { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(body) };
  const target = { agent, host: "127.0.0.1", port, path };
  return new Promise((resolve, reject) => {
    const sent = request({ ...target, method: "POST", headers }, (answer) => {
      let text = "";
      answer.setEncoding("utf8").on("data", (part: string) => (text += part));
      answer.on("end", () => {
        if (answer.statusCode === 200) resolve();
        else reject(new Error(`${answer.statusCode}: ${text}`));
      });
    });
    sent.on("error", reject).end(body);
  });
}

/** Each request has the next values in turn, as programs send theirs. */
const bodiesFor = (series: number): string[] =>
  Array.from({ length: series / valuesPerRequest }, (_, part) => {
    const values = Array.from({ length: valuesPerRequest }, (__, at) => ({
      name: `web${part}/requests/${at}`,
      value: createHash("md5").update(`${at}`).digest()[0],
    }));
    return JSON.stringify({ values });
  });

export interface SeriesLoadOptions {
  readonly port: number;
  /** Number of different series, in thousands. */
  readonly series: number;
  /** Requests that are under way at the same time. */
  readonly clients: number;
  readonly seconds: number;
}

export interface AddedValues {
  readonly count: number;
  readonly perSecond: number;
  readonly longestMs: number;
}

export async function addValues(load: SeriesLoadOptions): Promise<AddedValues> {
  const { port, series, clients, seconds } = load;
  const bodies = bodiesFor(series);
  const beginMs = performance.now();
  let count = 0;
  let longestMs = 0;
  const client = async (first: number): Promise<void> => {
    for (let at = first; performance.now() < beginMs + 1_000 * seconds; at++) {
      const startMs = performance.now();
      await postSeries(port, bodies[at % bodies.length] ?? "");
      longestMs = Math.max(longestMs, performance.now() - startMs);
      count += valuesPerRequest;
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, at) => client(at)));
  return { count, perSecond: (1_000 * count) / (performance.now() - beginMs), longestMs };
}
