/** `kv call KIND/ID METHOD [ARGUMENT …]`: calls a method of a replicated object. */

import { parseExactJson } from "../../client/wire/users-json.ts";
import { renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import { jsonContent, sentRequestOf } from "../../server/api/operations/sending.ts";
import { callObject } from "../../server/domains/objects/routes/operations.ts";
import type { Result } from "../../server/store/failure.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import {
  clientFlags,
  dataTargetOf,
  keyspaceFlags,
  parseMode,
  type DataTarget,
} from "../../node/config/endpoints.ts";
import { UsageError, exitCodes } from "../../node/process/exit.ts";
import { write } from "../../node/process/output.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { aboutRequests, refuse } from "./client-commands.ts";

export const callCommand = subcommand({
  usage: "call <object> <method> [...arguments]",
  help: "Call a method of a replicated object, KIND/ID",
  group: "coordination",
  flags: { ...keyspaceFlags, ...clientFlags },
  example: "kv call counter/visits add 5",
  footer: aboutRequests,
  async run({ words, flags }) {
    const mode = parseMode(flags.output);
    const answer = await runCall(dataTargetOf(flags), words);
    if (!answer.ok) refuse(answer, mode);
    const value: unknown = mode === "json" ? answer.json : JSON.parse(answer.json);
    const line = typeof value === "string" ? value : answer.json;
    await write(process.stdout, `${mode === "json" ? line : renderLine(line)}\n`);
    process.exit(exitCodes.done);
  },
});

/** The JSON of the result. */
export async function runCall(
  { endpoints, keyspace }: DataTarget,
  [object = "", method = "", ...words]: readonly string[],
): Promise<Result<{ readonly json: string }>> {
  const [kind = "", id = "", ...more] = object.split("/");
  if (kind === "" || id === "" || more.length > 0) {
    throw new UsageError(`"${object}" is not KIND/ID, such as counter/visits`);
  }
  const content = jsonContent(words.map(argumentOf));
  const request = { ...sentRequestOf(callObject, { kind, id, method }), ...content };
  const answer = await answered(() => directClient(endpoints, { keyspace }).request(request));
  return answer.ok ? { ok: true, json: new TextDecoder().decode(answer.bytes) } : answer;
}

/** An object or an array that has lost its quotes in the shell, or its end. */
const brokenJson = /^\s*(?:\{.*:.*\}|\[.*\]|[[{]+\s*".*)\s*$/s;

/** A word that is JSON stands for its value, and any other word for itself. */
function argumentOf(word: string): unknown {
  try {
    return parseExactJson(word);
  } catch {
    if (!brokenJson.test(word)) return word;
    const advice = `put JSON in single quotes, and write such text as a JSON string: '"[text]"'`;
    throw new UsageError(`${renderLine(shorten(word))} is not valid JSON; ${advice}`);
  }
}
