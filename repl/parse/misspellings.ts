/** Finds the command that a user probably meant by an unknown word. */

import { editDistance } from "../../server/store/format/edit-distance.ts";
import { commandNames } from "./usage.ts";

/** Commands of other systems, and the command that does the same here. */
const synonyms: ReadonlyMap<string, string> = new Map([
  ["set", "put"],
  ["write", "put"],
  ["read", "get"],
  ["show", "get"],
  ["delete", "del"],
  ["rm", "del"],
  ["remove", "del"],
  ["ls", "list"],
  ["keys", "list"],
  ["scan", "list"],
  ["decr", "incr"],
  ["pop", "getdel"],
  ["expire", "touch"],
  ["ttl", "get"],
  ["select", "use"],
  ["mode", ".mode"],
  ["timing", ".timing"],
  ["multi", "txn"],
  ["enqueue", "job"],
  ["queue", "job"],
  ["push", "job"],
  ["exists", "get"],
  ["subscribe", "watch"],
  ["info", "status"],
  ["unlock", "lock"],
  ["acquire", "lock"],
  ["mutex", "lock"],
  ["campaign", "election"],
  ["elect", "election"],
  ["leader", "election"],
  ["resign", "election"],
  ["session", "lease"],
  ["keepalive", "lease"],
  ["?", "help"],
  ["q", "exit"],
  ["bye", "exit"],
]);

/** Maximum length of a word that is compared with the commands. */
const misspelledLengthMax = 12;

/** The command that `word` probably stands for; null if no command is similar. */
export function nearestCommand(word: string): string | null {
  if (word.length > misspelledLengthMax) return null;
  const lower = word.toLowerCase();
  const synonym = synonyms.get(lower);
  if (synonym !== undefined) return synonym;
  let nearest: string | null = null;
  let least = 3;
  for (const name of commandNames) {
    const distance = editDistance(lower, name);
    // Two wrong letters of three would match almost any word.
    if (distance < least && distance < Math.max(name.length, lower.length) - 1) {
      nearest = name;
      least = distance;
    }
  }
  return nearest;
}
