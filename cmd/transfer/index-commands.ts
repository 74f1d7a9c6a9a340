/** An export has no indexes, so it prints the commands that create them. */

import { Buffer } from "node:buffer";
import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { listIndexes } from "../../server/features/indexes/operations.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";

/** The lines about all indexes that can have keys with the prefix `exported`. */
export async function indexCommands(
  store: Pick<CommandStore, "send">,
  exported: string,
  keyspace: string = nameOfDefault,
): Promise<string[]> {
  const sent = await sendOperation(store, listIndexes, {});
  if (!sent.ok)
    return [`kv: left out: any indexes; they cannot be listed: ${renderLine(sent.detail)}`];
  const commands = sent.answer.indexes
    .filter(({ state }) => state !== "dropping")
    .filter(({ prefix }) => prefix.startsWith(exported) || exported.startsWith(prefix))
    .map(({ prefix, fields, flat }) => {
      const words = [prefix, fields.join()];
      const flags = [
        ...(flat ? ["--flat"] : []),
        ...(keyspace === nameOfDefault ? [] : ["--keyspace", keyspace]),
      ];
      const hasDash = words.some((word) => word.startsWith("-"));
      const all = hasDash ? [...flags, "--", ...words] : [...words, ...flags];
      return `  kv index create ${all.map(shellWord).join(" ")}`;
    });
  return commands.length === 0
    ? []
    : ["kv: left out: indexes; create them after the import:", ...commands];
}

function shellWord(text: string): string {
  if (/^[\w/.,:-]+$/.test(text)) return text;
  const escaped = (controls: string): string =>
    `'$'${Buffer.from(controls).toString("hex").replace(/../g, "\\x$&")}''`;
  return `'${text.replaceAll("'", "'\\''").replace(/\p{C}+/gu, escaped)}'`;
}
