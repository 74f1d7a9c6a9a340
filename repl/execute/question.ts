/** Asks the store a parsed question, for the prompt and for the commands of a shell. */

import { assert } from "../../server/base/assert.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { DeclaredQuestion } from "../parse/declared-words.ts";
import { firstFoundPage, listReply } from "./listing.ts";

/** Returns the answer of the store. A listing ends after one page. Aborting `signal` ends the wait. */
export async function ask(
  store: CommandStore,
  { command, values }: DeclaredQuestion,
  signal?: AbortSignal,
  tell?: (line: string) => void,
): Promise<ReplyForms | Failure> {
  const rows = command.listing?.(values);
  if (rows === undefined && command.run !== undefined)
    return command.run(store, values, signal, tell);
  assert(rows !== undefined, "a command has `run`, `listing` or `follow`");
  const answer = await firstFoundPage(store, { ...rows, ...(signal && { signal }) });
  return answer.ok ? listReply(rows, answer) : answer;
}
