/** A script that calls objects and runs their pending calls by hand. The nodes have no code, so they run none of them. */

import { KvError, type Client } from "../../../client/client.ts";
import { placeOfRecordKey, type CallPlace } from "../../../client/objects/call-rows.ts";
import { fetchedObjects } from "../../../client/objects/fetched-data.ts";
import type { Kind, Self, AnyKind } from "../../../client/objects/kind.ts";
import { object, Refusal } from "../../../client/objects/object.ts";

export type Desk = Self<{ count: number }>;

/** Arguments are JSON, so `does` gets the number of its function. */
const actions: ((self: Desk) => unknown)[] = [];

export const desk = object(
  "desk",
  { count: 0 },
  {
    does: (self, action: number) => actions[action]?.(self),
    add: ({ state }, by: number = 1) => (state.count += by),
    count: ({ state }) => state.count,
    refuse() {
      throw new Refusal("no");
    },
  },
  { sendsTo: ["other", "mail", "{mail}"] },
);

/** Returns the argument with which `does` runs `action`. */
export const numberOf = (action: (self: Desk) => unknown): number => actions.push(action) - 1;

export const alarmOf = (name: string, id = "one"): CallPlace => ({
  ...{ kind: "desk", id, type: "alarm", name },
});

type Source = Parameters<typeof fetchedObjects>[0];

export function scriptOn(kv: Source, kind: Kind = desk) {
  const warnings: string[] = [];
  const objects = fetchedObjects(kv, (text) => warnings.push(text));
  const call = async (method: string, args: unknown[], id: string): Promise<unknown> =>
    objects.stub(kind as AnyKind, id)[method]?.(...args);
  return {
    warnings,
    /** Runs `action` as a method. */
    run: (action: (self: Desk) => unknown, id = "one") => call("does", [numberOf(action)], id),
    count: (id = "one") => call("count", [], id),
    fire: (place: CallPlace) => objects.fire(kind as AnyKind, place),
  };
}

/** A script that calls `before` with the number of each of its transactions, from 1 on. */
export function watchedScriptOn(kv: Client, before: (count: number) => void) {
  let count = 0;
  const source: Source = {
    ...{ get: kv.get.bind(kv), list: kv.list.bind(kv), lock: kv.lock.bind(kv), layout: null },
    txn: () => (before(++count), kv.txn()),
  };
  return scriptOn(source);
}

export async function keysOn(kv: Client, prefix = "desk/"): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of kv.list({ prefix })) keys.push(key);
  return keys;
}

export const placesOn = async (kv: Client, prefix = "desk/"): Promise<CallPlace[]> =>
  (await keysOn(kv, prefix)).flatMap((key) => placeOfRecordKey(key) ?? []);

export const failureLine = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "no failure",
    (error: Error) => (KvError.is(error) ? `${error.code}: ${error.message}` : error.message),
  );
