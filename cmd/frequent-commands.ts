/**
 * The commands that scripts call most. They start without the list of all commands, and so without the domains, whose load
 * takes longer than the request.
 *
 * A command fits here only if it reads no table of the domains (`server/base/domain-tables.ts`), unlike `txn` and `delrange`.
 */

import { usagesOf } from "../repl/parse/family-usage.ts";
import { sortedDeclarations } from "../server/api/operations/command.ts";
import { inPlaceOperations } from "../server/domains/keys/atomic.ts";
import { inPlaceCommand } from "../server/domains/keys/in-place.ts";
import {
  delCommand,
  getCommand,
  putCommand,
  ttlCommand,
} from "../server/domains/keys/key-commands.ts";
import { countCommand, listCommand } from "../server/domains/keys/range-commands.ts";
import { hasOnlyFlagsOf } from "./command-line/arguments.ts";
import { offeredFlags, type Subcommands } from "./command-line/subcommand.ts";
import { requestCommand } from "./requests/client-commands.ts";

export const frequentUsages = usagesOf(
  sortedDeclarations([
    ...[putCommand, getCommand, delCommand, ttlCommand, listCommand, countCommand].flat(),
    ...inPlaceOperations.flatMap(inPlaceCommand),
  ]),
);

/** The only command that the line needs. Null if it needs all commands: the error for an unknown or repeated flag depends on their flags. */
export function frequentCommandIn(words: readonly string[]): Subcommands | null {
  const usage = frequentUsages.find(({ name }) => name === words[0]);
  if (usage === undefined) return null;
  const command = requestCommand(usage);
  return hasOnlyFlagsOf(words, offeredFlags(command)) ? new Map([[usage.name, command]]) : null;
}
