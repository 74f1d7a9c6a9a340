/**
 * Finds the queues whose names begin with a prefix. No list of them is stored: a queue exists while it has a job, a schedule, a part
 * or the recap of an ended job. The search reads a few rows of each queue, however many it has.
 */

import { afterKey, afterPrefix, compareKeys } from "../../../state/commands/key-range.ts";
import { conflict, notImplemented, type Failure, type Result } from "../../../store/failure.ts";
import type { ListedPart } from "../../../store/options.ts";
import { migrationKey } from "../state/job-migration.ts";
import { recordPrefix } from "../state/job-record.ts";
import { partKeyOf, partPrefix, queueOfAddress } from "../state/part-addresses.ts";
import { partMigrationKey } from "../state/part-migration.ts";
import { recapHeadPrefix } from "../state/sheet-codec.ts";
import type { JobReplica } from "./job-surroundings.ts";
import { localRows } from "./local-rows.ts";
import { local } from "./queue-lanes.ts";

type Names = string[] | Failure;

async function withJobs(replica: JobReplica, { prefix, after, limit }: ListedPart): Promise<Names> {
  const place = { prefix: recordPrefix + prefix, after: after && `${recordPrefix}${after}\0` };
  const page = await replica.list({ ...place, delimiter: "\0", limit, keysOnly: true, ...local });
  if (!page.ok) return page;
  const names = page.prefixes.map((key) => key.slice(recordPrefix.length, -1));
  return withRest(withJobs, replica, { prefix, limit, names, more: page.more });
}

async function withRecaps(
  replica: JobReplica,
  { prefix, after, limit }: ListedPart,
): Promise<Names> {
  const place = { prefix: recapHeadPrefix + prefix, after: after && recapHeadPrefix + after };
  const page = await replica.list({ ...place, limit, keysOnly: true, ...local });
  if (!page.ok) return page;
  const names = page.rows.map(({ key }) => key.slice(recapHeadPrefix.length));
  return withRest(withRecaps, replica, { prefix, limit, names, more: page.more });
}

/** A page may end before its limit. */
async function withRest(
  source: (replica: JobReplica, part: ListedPart) => Promise<Names>,
  replica: JobReplica,
  { prefix, limit, names, more }: Omit<ListedPart, "after"> & { names: string[]; more: boolean },
): Promise<Names> {
  const after = names.at(-1);
  if (!more || names.length === limit || after === undefined) return names;
  const rest = await source(replica, { prefix, after, limit: limit - names.length });
  return "ok" in rest ? rest : [...names, ...rest];
}

/** The first address of a part that begins with `prefix`, and does not sort before `start`. */
async function firstAddress(replica: JobReplica, prefix: string, start = prefix) {
  if (compareKeys(start, afterPrefix(prefix)) >= 0) return undefined;
  const range = { prefix: partKeyOf(prefix), start: partKeyOf(start) };
  const page = await replica.list({ ...range, limit: 1, keysOnly: true, ...local });
  return page.ok ? page.rows[0]?.key.slice(partPrefix.length) : page;
}

const folders = ["due", "imported", "job", "progress"];

async function hasParts(replica: JobReplica, queue: string): Promise<boolean | Failure> {
  for (const folder of folders) {
    const address = await firstAddress(replica, `${queue}/${folder}/`);
    if (typeof address === "object") return address;
    if (address !== undefined && queueOfAddress(address) === queue) return true;
  }
  return false;
}

/**
 * Addresses have another order than names: `a-b/job/` comes before `a/job/`. But a queue that sorts before the last address and has
 * not been met is a beginning of that address. So these beginnings are checked at the end.
 */
async function withParts(
  replica: JobReplica,
  { prefix, after, limit }: ListedPart,
): Promise<Names> {
  const names = new Set<string>();
  const isWanted = (name: string): boolean =>
    name.startsWith(prefix) && compareKeys(name, after ?? "") > 0;
  let last = "";
  for (let start = after ?? prefix; names.size < limit;) {
    const address = await firstAddress(replica, prefix, start);
    if (typeof address !== "string") return address ?? [...names];
    const queue = queueOfAddress((last = address));
    if (isWanted(queue)) names.add(queue);
    // A folder of a queue outside the prefix may contain the prefix.
    const folder = address.slice(0, address.indexOf("/", queue.length + 1) + 1);
    start = folder.length > prefix.length ? afterPrefix(folder) : afterKey(address);
  }
  for (const { index } of last.matchAll(/[^0-\uFFFF]/g)) {
    const name = last.slice(0, index);
    const isQueue = isWanted(name) && !names.has(name) && (await hasParts(replica, name));
    if (typeof isQueue !== "boolean") return isQueue;
    if (isQueue) names.add(name);
  }
  return [...names];
}

/** While parts are still keys, the search would miss a queue that has nothing else. */
async function searchProblem(replica: JobReplica): Promise<Failure | null> {
  if (!replica.hasFeature("queue-parts")) {
    const detail =
      "a search for queues needs the feature queue-parts; upgrade all nodes, and end the hold";
    return notImplemented(detail, "prefix");
  }
  const rows = await localRows(replica, [partMigrationKey, migrationKey]);
  if ("ok" in rows) return rows;
  const [ofParts, ofJobs] = rows;
  if (ofParts ? ofParts.value.length === 0 : !ofJobs) return null;
  return conflict(
    "the nodes still convert the queues after an upgrade; retry when `kv health` no longer says so",
  );
}

/** The first `limit` names in their order. It checks no rights, and reads the state that this node has. */
export async function findQueues(
  replica: JobReplica,
  part: ListedPart,
): Promise<Result<{ readonly names: string[] }>> {
  const problem = await searchProblem(replica);
  if (problem !== null) return problem;
  const all = new Set<string>();
  // A job that ends leaves its rows in this order.
  for (const source of [withJobs, withParts, withRecaps]) {
    const names = await source(replica, part);
    if ("ok" in names) return names;
    for (const name of names) all.add(name);
  }
  return { ok: true, names: [...all].sort(compareKeys).slice(0, part.limit) };
}
