/** `kv health --stop-host` and `--stop-zone`: whether all nodes of a host or zone may stop together. */

import { jsonOf } from "../../client/requests/reply.ts";
import { answered } from "../../node/outbound/answers.ts";
import { exitCodes, UsageError, type ExitCode } from "../../node/process/exit.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { nodesPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import { nodeId } from "../../server/raft/entry.ts";
import type { Result } from "../../server/store/failure.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import type { FailureDomain } from "../../server/store/keyspaces.ts";
import { directClient } from "../remote/direct-client.ts";

interface StopQuestion {
  readonly endpoints: readonly string[];
  readonly mode: Mode;
  readonly timeoutMs: number;
}

/** Each node judges the whole cluster, and counts only the copies that have reported to it. So one consent is enough. */
export async function askAboutStop(
  { kind, name }: FailureDomain,
  { endpoints, mode, timeoutMs }: StopQuestion,
): Promise<ExitCode> {
  // A URL drops a segment of dots.
  if (/^\.*$/.test(name)) throw new UsageError(`--stop-${kind} needs the name of a ${kind}`);
  const path = `/safez/${kind}/${encodeURIComponent(name)}`;
  const answers = await Promise.all(endpoints.map((each) => askNode(each, path, timeoutMs)));
  const { nodes } = answers.find((answer) => answer.ok) ?? {};
  if (nodes !== undefined) {
    const text = renderLine(`${kind} ${name} may stop now (${nodesPhrase(nodes.map(nodeId))})`);
    await write(process.stdout, `${mode === "json" ? jsonLine({ safe: true, nodes }) : text}\n`);
    return exitCodes.done;
  }
  const failures = answers.filter((answer) => !answer.ok);
  const reasons = [...new Set(failures.map(({ detail }) => detail))];
  if (mode === "json") await write(process.stdout, `${jsonLine({ safe: false, reasons })}\n`);
  else for (const reason of reasons) printStderr(renderLine(reason));
  return failures.some(({ code }) => code === "bad_request") ? exitCodes.usage : exitCodes.refused;
}

async function askNode(
  endpoint: string,
  path: string,
  timeout: number,
): Promise<Result<{ readonly nodes: readonly number[] | undefined }>> {
  const { host } = new URL(endpoint);
  const kv = directClient([endpoint], { timeout });
  const answer = await answered(() => kv.request({ method: "GET", path }));
  if (answer.ok) return { ok: true, nodes: (jsonOf(answer) as { nodes?: number[] }).nodes };
  if (answer.code === "stale") return { ...answer, detail: answer.detail.replace(`${host}: `, "") };
  return answer;
}
