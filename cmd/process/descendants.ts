/** The processes that a process has started, directly or not. */

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { readSystemFile } from "../../node/process/system-file.ts";

export interface RunningProcess {
  readonly pid: number;
  readonly parent: number;
  /** The start time tells a process from a later process with the same id. */
  readonly start: string;
}

/** Empty if the system has neither /proc nor `ps`. Zombies do not count. */
function runningProcesses(): RunningProcess[] {
  const rows = existsSync("/proc/self/stat") ? rowsByProc() : rowsByPs();
  return rows
    .filter(([, state]) => state !== undefined && !state.startsWith("Z"))
    .map(([pid, , parent, ...start]) => ({
      pid: Number(pid),
      parent: Number(parent),
      start: start.join(" "),
    }));
}

/** A row has the id, the state, the parent and the start time. */
type Row = readonly (string | undefined)[];

function rowsByProc(): Row[] {
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  return pids.map((pid) => {
    // The name of the program is in parentheses, and may contain any character.
    const fields =
      readSystemFile(`/proc/${pid}/stat`)
        ?.replace(/^.*\) /s, "")
        .split(" ") ?? [];
    return [pid, fields[0], fields[1], fields[19]];
  });
}

function rowsByPs(): Row[] {
  const columns = ["pid=", "state=", "ppid=", "lstart="].flatMap((column) => ["-o", column]);
  const { stdout, status } = spawnSync("ps", ["-A", ...columns], { encoding: "utf8" });
  return status === 0 ? stdout.split("\n").map((line) => line.trim().split(/\s+/)) : [];
}

/** The processes of `known` that still run, and all descendants of these processes and of `root`. */
export function descendants(known: readonly RunningProcess[], root?: number): RunningProcess[] {
  let all: RunningProcess[];
  try {
    all = runningProcesses();
  } catch {
    // The runtime may lack a permission.
    return [];
  }
  const isKnown = ({ pid, start }: RunningProcess): boolean =>
    known.some((each) => each.pid === pid && each.start === start);
  const found = new Set(all.filter((each) => each.parent === root || isKnown(each)));
  // The loop also visits the processes that it adds.
  for (const { pid } of found) for (const each of all) if (each.parent === pid) found.add(each);
  return [...found];
}

export function signalEach(processes: readonly RunningProcess[], signal: NodeJS.Signals): void {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal);
    } catch {
      // The process has ended, or belongs to another user.
    }
  }
}
