/** What a line about keys asks of the store. */

import { parseLine, type ReplCommand } from "../../repl/parse/parser.ts";
import type { CommandStore } from "../../server/store/command-store.ts";

/** The properties that tests read. Only some calls have a key and a value. */
type Call = { readonly name: string; readonly key: string; readonly value: Uint8Array };

const { signal } = new AbortController();

/** The first call of the command, by the name of the command. Other commands stay as they are parsed. */
function storeCallOf(question: ReplCommand | null): object | null {
  if (question?.name !== "declared") return question;
  const { command, values } = question;
  if (command.listing !== undefined) return { name: "list", options: command.listing(values) };
  let call: object = question;
  const never = (made: object) => {
    call = made;
    return new Promise<never>(() => {});
  };
  const store: Partial<CommandStore> = {
    put: (key, value, options) => never({ name: "put", key, value, options }),
    get: (key, options) => never({ name: "get", key, options }),
    delete: (key, options) => never({ name: "del", key, options }),
    send: (request) => never({ name: "send", request }),
    signalAfter: () => signal,
    watch(given) {
      const { signal: _, ...options } = given;
      return never({ name: "watch", options });
    },
  };
  if (["put", "get", "del", "append", "incr", "txn"].includes(command.name)) {
    void command.run?.(store as CommandStore, values);
  }
  if (command.name === "watch") void command.follow?.(store as CommandStore, values, signal);
  return call;
}

/** `parseLine`, with the call in place of the command. */
export function parseToCall(line: string) {
  const parsed = parseLine(line);
  return parsed.ok ? { ...parsed, command: storeCallOf(parsed.command) as Call | null } : parsed;
}
