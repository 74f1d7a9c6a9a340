/** `kv health`: checks whether each node is ready, for probes and scripts. */

import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import { clientFlags, endpointsOf, parseMode } from "../../node/config/endpoints.ts";
import { exitCodes, type ExitCode } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { aboutRequests } from "./client-commands.ts";

export const healthCommand = subcommand({
  usage: "health",
  help: "Check whether each node is ready; exit code 1 if one is not",
  group: "cluster",
  flags: clientFlags,
  example: "kv health --endpoints 127.0.0.1:8001",
  footer: aboutRequests,
  async run({ flags }) {
    const mode = parseMode(flags.output);
    process.exit(await runHealth(endpointsOf(flags.endpoints), mode));
  },
});

/** Short enough for the probes of container runtimes. */
const timeoutMs = 3_000;

interface Health {
  readonly endpoint: string;
  readonly ready: boolean;
  readonly tookMs: number;
  /** The reason why the node is not ready. */
  readonly detail?: string;
}

/** Asks all nodes in parallel and prints one line for each. The exit code is 1 if one is not ready. */
async function runHealth(endpoints: readonly string[], mode: Mode): Promise<ExitCode> {
  const found = await Promise.all(endpoints.map(healthOf));
  for (const health of found) {
    const line = mode === "json" ? jsonLine(health) : textOf(health);
    if (health.ready || mode === "json") await write(process.stdout, `${line}\n`);
    else printStderr(line);
  }
  return found.every(({ ready }) => ready) ? exitCodes.done : exitCodes.refused;
}

/** `/readyz` says whether the node has caught up with a leader. An overloaded node answers it too. */
async function healthOf(endpoint: string): Promise<Health> {
  const url = new URL(endpoint);
  const startMs = performance.now();
  const kv = directClient([endpoint], { timeout: timeoutMs });
  const answer = await answered(() => kv.request({ method: "GET", path: "/readyz" }));
  const tookMs = Math.round(10 * (performance.now() - startMs)) / 10;
  const health = { endpoint: url.host, ready: answer.ok, tookMs };
  return answer.ok ? health : { ...health, detail: answer.detail.replace(`${url.host}: `, "") };
}

const textOf = ({ endpoint, ready, tookMs, detail = "" }: Health): string =>
  ready ? `${endpoint} is ready (${tookMs} ms)` : `${endpoint} is not ready: ${renderLine(detail)}`;
