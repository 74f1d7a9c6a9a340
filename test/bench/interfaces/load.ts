/** The program that does the works on one runtime, one call at a time. */

import { must } from "../../../server/base/assert.ts";
import { originAt, type Access } from "../deployed/access.ts";
import { connectKv } from "../deployed/library.ts";
import { serveRequests } from "../program/load-process.ts";
import { exitOnSignals } from "../program/processes.ts";
import { summarize } from "../table.ts";
import { Task, type Subject, type Way, type Work } from "./task.ts";
import { works, type Interface } from "./works.ts";

export interface InterfaceLoad {
  /** The port of the leader comes first. */
  readonly ports: readonly number[];
  readonly access: Access | undefined;
}

export interface CellRequest extends Subject {
  readonly work: string;
  readonly through: Interface | "setUp";
  /** The number of the first call. */
  readonly first: number;
  readonly seconds: number;
  readonly callsMin: number;
}

export interface CellFigures {
  /** The median time of a call. */
  readonly ms: number;
  /** The starts of the executable that this time includes. The calls of a script share one. */
  readonly starts: number;
}

const given = JSON.parse(process.argv[2] ?? "") as InterfaceLoad;
const { ports, access } = given;
const connection = { kv: await connectKv(given), origin: originAt(ports[0] ?? 0, access), access };
exitOnSignals();

async function timeCalls(work: Work, way: Way, task: Task, request: CellRequest) {
  const [timesMs, endMs] = [[] as number[], performance.now() + 1_000 * request.seconds];
  for (
    let at = request.first;
    timesMs.length < request.callsMin || performance.now() < endMs;
    at++
  ) {
    await work.before?.(task, at);
    const startMs = performance.now();
    await way(task, at);
    timesMs.push(performance.now() - startMs);
  }
  return summarize(timesMs).median;
}

async function timeScript(work: Work, task: Task, request: CellRequest): Promise<CellFigures> {
  const length = request.callsMin * (work.kind === "bulk" ? 1 : 4);
  let script = "";
  for (let at = request.first; at < request.first + length; at++) {
    await work.before?.(task, at);
    const words = work.words?.(task, at) ?? [];
    // At the prompt, `txn` takes the rest of its line as it is.
    const quote = (word: string) => (word.includes('"') && words[0] !== "txn" ? `'${word}'` : word);
    script += `${words.map(quote).join(" ")}\n`;
  }
  const startMs = performance.now();
  await task.run(["shell"], script);
  return { ms: (performance.now() - startMs) / length, starts: 1 / length };
}

/** Null if the interface lacks the work. */
async function measure(request: CellRequest): Promise<CellFigures | null> {
  const { through } = request;
  const work = must(works[request.work], "the work is known");
  const { words } = work;
  await using task = new Task(connection, request);
  if (through === "setUp") {
    await work.setUp?.(task);
    return null;
  }
  if (through === "prompt") return words ? await timeScript(work, task, request) : null;
  const command: Way | undefined = words && ((_, at) => task.run(words(task, at)));
  const way = through === "commands" ? (work.commands ?? command) : work[through];
  if (way === undefined) return null;
  const ms = await timeCalls(work, way, task, request);
  return { ms, starts: through === "commands" && !task.isOpen ? 1 : 0 };
}

await serveRequests(measure);
