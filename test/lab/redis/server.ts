/** A real Redis whose clock stands still until a test sets it, and `redis-cli` as its client. */

import { spawn, spawnSync } from "node:child_process";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { KvProcess } from "../../e2e/process.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { stoppedClock, whyNoFakeTime } from "../../faults/clock-faults.ts";

const startMs = 60_000;

/** The result of a call that either store rejects. */
export const rejected = "(rejected)";

export interface Redis {
  /** Takes a command as it is typed. */
  send(command: string): Promise<string | number | null>;
  /** Sets the time of day, in milliseconds since 1970. */
  setClock(ms: number): void;
}

export function whyNoRedisServer(): string | null {
  const { stdout } = spawnSync("redis-server", ["--version"], { encoding: "utf8" });
  const major = Number(/ v=(\d+)/.exec(stdout)?.[1]);
  return major >= 7 ? null : "no Redis 7 or later (Debian package redis-server)";
}

export const whyNoRedis = (): string | null => whyNoRedisServer() ?? whyNoFakeTime();

/** Resolves to the path of the server's socket. Without `environment`, the server has the real clock. */
export async function startRedisServer(
  scope: Scope,
  environment: Readonly<Record<string, string>> = {},
): Promise<string> {
  const directory = scope.temporaryDirectory();
  const socket = join(directory, "socket");
  const server = new KvProcess(scope, {
    name: "redis-server",
    command: ["redis-server", "--port", "0", "--unixsocket", socket, "--save", ""],
    directory,
    environment,
  });
  await until("Redis listens", startMs, () => /ready to accept/i.test(server.stdout));
  return socket;
}

export async function startRedis(scope: Scope): Promise<Redis> {
  const clock = join(scope.temporaryDirectory(), "clock");
  const setClock = (ms: number): void => {
    // libfaketime rounds the fraction down, so half a millisecond is added. Redis must never read half a file.
    writeFileSync(`${clock}.new`, new Date(ms).toISOString().replace("T", " ").replace("Z", "5\n"));
    renameSync(`${clock}.new`, clock);
  };
  setClock(Date.now());
  const socket = await startRedisServer(scope, stoppedClock(scope, clock));

  const client = spawn("redis-cli", ["-s", socket, "--json"], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  scope.onEnd(() => void client.kill());
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
  return {
    setClock,
    async send(command) {
      client.stdin.write(`${command}\n`);
      const { done, value } = await lines.next();
      if (done === true) throw new Error(`redis-cli has ended before ${command}`);
      return value.startsWith("error:") ? rejected : (JSON.parse(value) as string | number | null);
    },
  };
}
