/** `kv health`: checks whether each node is ready, for probes and scripts. */

import { jsonOf } from "../../client/requests/reply.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { showKeyspaceHealth } from "../../server/domains/keyspaces/operations.ts";
import type { Result } from "../../server/store/failure.ts";
import { counted } from "../../server/store/format/counted.ts";
import type { KeyspaceHealth } from "../../server/store/keyspaces.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { clientFlags, endpointsOf, parseMode } from "../../node/config/endpoints.ts";
import { exitCodes, UsageError, type ExitCode } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { aboutRequests } from "./client-commands.ts";
import { findingsText, nodeText, type Health } from "./health-text.ts";
import { askAboutStop } from "./stop-question.ts";

export const healthCommand = subcommand({
  usage: "health",
  help: "Check whether each node is ready; exit code 1 if one is not",
  group: "cluster",
  flags: {
    "ignore-keyspaces": { help: "Check only the keyspace default, as /readyz does" },
    "stop-host": { value: "HOST", help: "Ask only whether all nodes of this host may stop now" },
    "stop-zone": { value: "ZONE", help: "Ask only whether all nodes of this zone may stop now" },
    ...clientFlags,
  },
  example: "kv health --endpoints 127.0.0.1:8001",
  footer: aboutRequests,
  async run({ flags }) {
    const mode = parseMode(flags.output);
    const endpoints = endpointsOf(flags.endpoints);
    const [domain, second] = (["host", "zone"] as const).flatMap((kind) => {
      const name = flags[`stop-${kind}`];
      return name === undefined ? [] : { kind, name };
    });
    if (domain && (second || flags["ignore-keyspaces"]))
      throw new UsageError("use only one of --stop-host, --stop-zone and --ignore-keyspaces");
    if (domain) process.exit(await askAboutStop(domain, { endpoints, mode, timeoutMs }));
    const path = flags["ignore-keyspaces"] ? "/readyz" : withFindingsPath;
    process.exit(await runHealth(endpoints, path, mode));
  },
});

/** Short enough for the probes of container runtimes. */
const timeoutMs = 3_000;

/** A problem such as a full quota outlasts a restart, so a script that waits for this command would never continue. */
const restartAdvice =
  "to wait for a restarted node, ask its /safez, or use kv health --ignore-keyspaces";

/** Asks all nodes in parallel, and prints one line for each, and each finding about keyspaces once. The exit code is 1 if one is not ready. */
async function runHealth(
  endpoints: readonly string[],
  path: string,
  mode: Mode,
): Promise<ExitCode> {
  const found = await Promise.all(endpoints.map((endpoint) => healthOf(endpoint, path)));
  for (const health of found) {
    const { serves: _, down: __, lines: ___, ...json } = health;
    const line = mode === "json" ? jsonLine(json) : nodeText(health);
    if (health.ready || mode === "json") await write(process.stdout, `${line}\n`);
    else printStderr(line);
  }
  if (mode !== "json") for (const line of findingsText(found)) printStderr(renderLine(line));
  return found.every(({ ready }) => ready) ? exitCodes.done : exitCodes.refused;
}

/** `/readyz` says whether the node has caught up with a leader. An overloaded node answers it too. */
async function healthOf(endpoint: string, path: string): Promise<Health> {
  const url = new URL(endpoint);
  const startMs = performance.now();
  const kv = directClient([endpoint], { timeout: timeoutMs });
  const answer = await answered(() => kv.request({ method: "GET", path }));
  const tookMs = Math.round(10 * (performance.now() - startMs)) / 10;
  const health = { endpoint: url.host, ready: answer.ok, serves: answer.ok, tookMs };
  if (!answer.ok) {
    const detail = answer.detail.replace(`${url.host}: `, "");
    const isRunning = answer.code === "no_leader" || answer.code === "stale";
    const sent = isRunning && path === withFindingsPath ? await askForFindings(endpoint) : null;
    return { ...health, detail, ...(sent?.ok && nonEmpty(sent)) };
  }
  const { problems = 0, warnings = 0, notes = 0 } = jsonOf(answer) as Partial<FindingCounts>;
  if (problems + warnings + notes === 0) return health;
  const found = await findingsOf(endpoint, { problems, warnings });
  if (found.problems.length === 0) return { ...health, ...nonEmpty(found) };
  const detail = `${counted(found.problems.length, "problem", "problems")} with keyspaces; ${restartAdvice}`;
  return { ...health, ready: false, detail, ...nonEmpty(found) };
}

const nonEmpty = ({ problems, warnings, notes, down, lines }: KeyspaceHealth): Partial<Health> => ({
  ...(down && { down }),
  ...(lines && { lines }),
  ...(problems.length + warnings.length > 0 && { problems, warnings }),
  ...(notes && { notes }),
});

/** A probe has no token, and gets only the numbers. */
const withFindingsPath = "/readyz?findings=count";

type FindingCounts = Readonly<Record<"problems" | "warnings" | "notes", number>>;

async function askForFindings(endpoint: string): Promise<Result<KeyspaceHealth>> {
  const store = new RemoteStore([endpoint], { timeoutMs });
  const sent = await sendOperation(store, showKeyspaceHealth, {});
  return sent.ok ? { ...sent.answer, ok: true } : sent;
}

async function findingsOf(
  endpoint: string,
  counts: Omit<FindingCounts, "notes">,
): Promise<KeyspaceHealth> {
  const sent = await askForFindings(endpoint);
  if (sent.ok) return sent;
  const isRefused = sent.code === "unauthorized" || sent.code === "forbidden";
  const why = isRefused ? "to see it, set KV_TOKEN to a token with --monitor" : sent.detail;
  const hidden = (count: number) => Array.from({ length: count }, () => `not shown; ${why}`);
  return { problems: hidden(counts.problems), warnings: hidden(counts.warnings) };
}
