/** The parts that the stories about the alarms of `bell` share. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  callsPrefix,
  callWrites,
  recordKey,
  storedCallIn,
} from "../../../../../client/objects/call-rows.ts";
import type { CallPlace, StoredCall } from "../../../../../client/objects/call-rows.ts";
import { simulate, type Story, type Lab } from "../../../../../lab/simulate.ts";
import { must } from "../../../../../server/base/assert.ts";
import { bell } from "../../../../node/service/bell.ts";

const objects = [bell];
export const bellAlarm = (id: string, name: string): CallPlace => ({
  kind: "bell",
  id,
  type: "alarm",
  name,
});
export const bellLeader = (lab: Lab, id: string) =>
  lab.shards.length === 0 ? lab.leader : lab.shardOf(`bell/${id}`).leader;

export async function bellKeys({ kv }: Lab, prefix = callsPrefix("bell")): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of kv.keys({ prefix })) keys.push(key);
  return keys;
}

export async function bellRecord({ kv }: Lab, id: string, name: string): Promise<StoredCall> {
  const entry = must(await kv.get(recordKey(bellAlarm(id, name))), "the call is kept");
  return must(storedCallIn(entry.text()), "the record is readable");
}

/** Writes a pending call as another version of the service would. */
export async function plantCall(lab: Lab, place: CallPlace, after: StoredCall): Promise<void> {
  const writes = callWrites(place, { before: null, after });
  await lab.kv
    .txn()
    .do(...writes)
    .commit();
}

/** Asserts that the alarm has run once, and returns how late. */
export async function lateMsOf(lab: Lab, id: string, name: string, at: number): Promise<number> {
  const rung = must(await lab.get(bell, id).rung(name), `${name} has run`);
  assert.is(rung.count, 1);
  assert.ok(rung.at >= at, `${name} ran ${at - rung.at} ms early`);
  return rung.at - at;
}

/** Runs the story, and returns the lines that the nodes have logged. */
export async function bellLog(story: Story): Promise<string[]> {
  const [lines, warn] = [[] as string[], console.warn.bind(console)];
  console.warn = (line: string) => void lines.push(line);
  await simulate({ objects, seeds: 1 }, story).finally(() => (console.warn = warn));
  return lines;
}

export function withAndWithoutShards(name: string, story: Story): void {
  test(name, () => simulate({ objects, seeds: 1 }, story));
  test(`${name}, on shards`, () =>
    simulate({ objects, seeds: 1, nodes: 4, keyspace: { shards: 2 } }, story));
}
