/** Finds the command that a user probably meant by an unknown word. */

import { editDistance } from "../../server/store/format/edit-distance.ts";

/** Commands of other systems, and the command that does the same here. */
const synonyms: ReadonlyMap<string, string> = new Map([
  ["set", "put"],
  ["write", "put"],
  ["read", "get"],
  ["show", "get"],
  ["delete", "del"],
  ["unlink", "del"],
  ["rm", "del"],
  ["remove", "del"],
  ["ls", "list"],
  ["pop", "getdel"],
  ["pttl", "ttl"],
  ["incrby", "incr"],
  ["dbsize", "count"],
  ["publish", "put"],
  ["ping", "status"],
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

/** Commands of Redis that need other arguments here, each with a line that does the same. */
export const equivalentLines: ReadonlyMap<string, string> = new Map([
  ["keys", "list user/ --keys-only"],
  ["scan", "list user/ --keys-only"],
  ["decr", "incr stock -1"],
  ["decrby", "incr stock -5"],
  ["expire", "touch code 60s"],
  ["persist", "touch code none"],
  ["setex", "put code 4938 --ttl 60s"],
  ["setnx", "put owner Ada --if-none-match '*'"],
  ["select", "use default"],
  ["mget", 'txn {"then":[{"op":"get","key":"a"},{"op":"get","key":"b"}]}'],
  ["mset", 'txn {"then":[{"op":"put","key":"a","value":"1"},{"op":"put","key":"b","value":"2"}]}'],
  ["hset", "put user/7/name Ada"],
  ["hget", "get user/7/name"],
  ["hdel", "del user/7/name"],
  ["hgetall", "list user/7/"],
  ["psetex", "put code 4938 --ttl 60000ms"],
  ["pexpire", "touch code 60000ms"],
  ["expireat", "touch code --expires-at 2100-01-31T12:00Z"],
  ["pexpireat", "touch code --expires-at 2100-01-31T12:00Z"],
  ["flushdb", "delrange --all"],
  ["lpush", "job add mail hello"],
  ["rpush", "job add mail hello"],
  ["lpop", "job take mail"],
  ["rpop", "job take mail"],
  ["sadd", "put tags/red 1"],
  ["srem", "del tags/red"],
  ["sismember", "get tags/red"],
  ["smembers", "list tags/ --keys-only"],
  ["scard", "count tags/"],
  ["zadd", "put top/000042/ada 1"],
  ["zrem", "del top/000042/ada"],
  ["zrange", "list top/ --keys-only"],
]);

/** The options of `SET` in Redis, each with a flag of `put` that does the same. */
const equivalentFlags: ReadonlyMap<string, string> = new Map([
  ["ex", "--ttl 60s"],
  ["px", "--ttl 60000ms"],
  ["exat", "--expires-at 2100-01-31T12:00Z"],
  ["pxat", "--expires-at 2100-01-31T12:00Z"],
  ["keepttl", "--ttl keep"],
  ["nx", "--if-none-match '*'"],
  ["xx", "--if-match '*'"],
]);

/** The advice for an extra argument that is an option of Redis. Otherwise null. */
export function flagAdvice(command: string, word: string): string | null {
  const flag = command === "put" ? equivalentFlags.get(word.toLowerCase()) : undefined;
  return flag === undefined ? null : `use a flag such as ${flag}`;
}

/** Commands for data types of Redis that kv lacks. A command with a similar name does something else. */
const ofOtherType = /^(?:hm|[hlsxz])(?:set|get|del|len|count)$/;

/** Maximum length of a word that is compared with the commands. */
const misspelledLengthMax = 12;

/** The command that `word` probably stands for; null if no command is similar. */
export function nearestCommand(word: string, commandNames: readonly string[]): string | null {
  if (word.length > misspelledLengthMax) return null;
  const lower = word.toLowerCase();
  const synonym = synonyms.get(lower) ?? equivalentLines.get(lower)?.split(" ")[0];
  if (synonym !== undefined) return synonym;
  if (ofOtherType.test(lower)) return null;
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
