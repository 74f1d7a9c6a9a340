/** `kv call KIND/ID METHOD [ARGUMENT …]`: calls a method of a replicated object. */

import { renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import { pathOfObject } from "../../server/store/format/key-path.ts";
import type { Result } from "../../server/store/failure.ts";
import { answered } from "../../node/outbound/answers.ts";
import { directClient } from "../remote/direct-client.ts";
import { UsageError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";

/** The JSON of the result. */
export async function runCall(
  endpoints: readonly string[],
  [object = "", method = "", ...words]: readonly string[],
): Promise<Result<{ readonly json: string }>> {
  const [kind = "", id = "", ...more] = object.split("/");
  if (kind === "" || id === "" || more.length > 0) {
    throw new UsageError(`"${object}" is not KIND/ID, such as counter/visits`);
  }
  const path = pathOfObject({ kind, id, method });
  const body = JSON.stringify(words.map(argumentOf));
  const headers = { "Content-Type": "application/json" };
  const answer = await answered(() =>
    directClient(endpoints).request({ method: "POST", path, headers, body }),
  );
  return answer.ok ? { ok: true, json: new TextDecoder().decode(answer.bytes) } : answer;
}

/** A word that is JSON stands for its value, and any other word for itself. */
function argumentOf(word: string): unknown {
  const warn = (text: string): void => printStderr(`kv: ${renderLine(shorten(word))} ${text}`);
  try {
    return JSON.parse(word, (_name, value: unknown) => {
      if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) {
        warn(
          `has a number that is sent as ${JSON.stringify(value)}; a string in double quotes keeps its digits`,
        );
      }
      return value;
    }) as unknown;
  } catch {
    if (/^\s*[[{]/.test(word)) warn("is not valid JSON, and is sent as text");
    return word;
  }
}
