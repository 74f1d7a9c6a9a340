/**
 * Clients and nodes that call one object at the same time, so that its method runs again after conflicts. The method and
 * its callers change the argument.
 *
 * - A call counts at most once, with its argument as it was at the call, and returns the result of the run that counts.
 * - The calls of one client count in the order in which they were made.
 */

import type { Client } from "../../../../client/client.ts";
import { textOf } from "../../../../client/values/bytes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import { object } from "../../../../client/objects/object.ts";
import type { Program, ClientScene } from "../scene.ts";

export const tagList = object(
  "tagged",
  { tags: [] as string[] },
  { add: (self, list: string[]) => self.state.tags.push(list.pop() ?? "none") },
);

const key = "tagged/one";

const tagsIn = (value: Uint8Array): string[] =>
  (JSON.parse(textOf(value)) as typeof tagList.initial).tags;

export const objectCallers: Program = async (scene) => {
  const called = new Set<string>();
  scene.onCommit(key, ({ after }) => {
    const tags = after === null ? [] : tagsIn(after.value);
    const strange = tags.find((tag) => !called.has(tag));
    claim(strange === undefined, () => `the object has the tag "${strange}", which no call adds`);
    claim(new Set(tags).size === tags.length, () => "a call of the object counts twice");
  });
  const burst = async (kv: Client): Promise<void> => {
    const isOnNode = scene.chance(0.3);
    const calls = Array.from({ length: 1 + scene.random.below(3) }, () => {
      const tag = `tag ${called.size + 1}`;
      called.add(tag);
      return addTag(scene, tag, (list) =>
        isOnNode ? overHttp(kv, list) : kv.object(tagList, "one").add(list),
      );
    });
    const places = (await Promise.all(calls)).filter((place) => place !== null);
    const isInOrder = isOnNode || places.every((place, at) => place > (places[at - 1] ?? 0));
    claim(isInOrder, () => `calls of the object count in the order ${places.join(", ")}`);
  };
  const clients = Array.from({ length: 3 }, () => scene.connect());
  await scene.repeat(4_000, () => Promise.all(clients.map(burst)));
};

/** Resolves to the place of the tag in the object, from 1 on. Null if it is not known. */
async function addTag(
  scene: ClientScene,
  tag: string,
  add: (list: string[]) => Promise<number>,
): Promise<number | null> {
  const list = ["left by an earlier run", tag];
  const adding = add(list);
  list.fill("changed later");
  const ended = await scene.ending(`adding ${tag}`, adding);
  if (ended.history === null) return null;
  const row = ended.history.rowAt(key, scene.revision);
  const place = (row === null ? [] : tagsIn(row.value)).indexOf(tag) + 1;
  if ("error" in ended) {
    claim(
      place === 0 || ended.error.outcome !== "not_applied",
      () => `${tag} counts after not_applied`,
    );
    return null;
  }
  claim(
    place === ended.value,
    () => `${tag} has the place ${place}, and its call says ${ended.value}`,
  );
  scene.coverage.add("a call of an object counts");
  return place;
}

async function overHttp(kv: Client, list: string[]): Promise<number> {
  const headers = { "Content-Type": "application/json" };
  const call = { path: `/v1/objects/${key}/add`, headers, body: JSON.stringify([list]) };
  return Number(textOf((await kv.request({ method: "POST", ...call })).bytes));
}
