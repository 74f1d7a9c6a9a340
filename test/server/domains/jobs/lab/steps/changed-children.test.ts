/** A deployment changes the values of children while their parent waits. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { json, type Codec } from "../../../../../../client/client.ts";
import type { Lab } from "../../../../../../lab/simulate.ts";
import { startWorker, story, until } from "../job-scene.ts";
import { refusal, relayedClient } from "../../../../../lab/relayed-client.ts";
import { deployment, long } from "./deployment.ts";

type Version = readonly [values: readonly unknown[], codec?: Codec<unknown>];

/** Resolves to the number of results, or to the failure. */
async function afterChange(lab: Lab, ...versions: readonly [Version, Version]) {
  const { jobs, deploy, waits, end } = await deployment(lab);
  startWorker(lab.kv.jobs("parts"), () => 1, { concurrency: 50 });
  for (const [values, codec = json<unknown>()] of versions) {
    await deploy(async (job) => {
      const ends = await job.children("all", lab.kv.jobs("parts", codec), values);
      await job.waitFor("go", long);
      return ends.filter(({ status }) => status === "fulfilled").length;
    });
    await waits("go");
  }
  await jobs.signal("j", "go");
  return end();
}

const two = (valueOf: (id: number) => unknown) => [1, 2].map(valueOf);
const plain = two((id) => ({ id, kind: "mail" }));
const withField = two((id) => ({ id, kind: "mail", to: "ada" }));

const withDefault = (entry: v.GenericSchema): Codec<unknown> =>
  json(v.object({ id: v.number(), kind: v.string(), added: entry }));

let salt = 0;
/** It gives other bytes each time, as encryption does. */
const salted: Codec<unknown> = {
  contentType: "application/octet-stream",
  encode: (value) => json().encode([salt++, value]),
  decode: (bytes) => (json().decode(bytes) as unknown[])[1],
};

const random: Codec<unknown> = json(v.object({ id: v.optional(v.number(), () => salt++) }));

const large = (ids: readonly number[]) => ids.map((id) => ({ id, text: "x".repeat(40_000) }));

const matching: Record<string, readonly [Version, Version]> = {
  "a new field": [[plain], [withField]],
  "a removed field": [[withField], [plain]],
  "a field that only one value loses": [[withField], [[plain[0], withField[1]]]],
  "another order of the fields": [[plain], [two((id) => ({ kind: "mail", id }))]],
  "a new name of a field": [
    [two((id) => ({ id, name: `n${id}` }))],
    [two((id) => ({ id, title: `n${id}` }))],
  ],
  "a new name of a field with one content": [
    [two((id) => ({ id, name: "n" }))],
    [two((id) => ({ id, title: "n" }))],
  ],
  "a field in place of another one": [[withField], [two((id) => ({ id, cc: id }))]],
  "a new field with the content of a default": [
    [plain, withDefault(v.optional(v.number(), 1))],
    [
      two((id) => ({ id, kind: "mail", rank: id })),
      json(v.looseObject({ added: v.optional(v.number(), 1) })),
    ],
  ],
  "new nested fields": [
    [two((id) => ({ user: { id }, lines: [{ id }], options: {} }))],
    [two((id) => ({ user: { id, a: 1 }, lines: [{ id, b: 2 }], options: { c: 3 } }))],
  ],
  "a new default in the schema": [[plain], [plain, withDefault(v.optional(v.number(), 0))]],
  "a default that differs in each run": [
    [plain, withDefault(v.optional(v.number(), () => Date.now()))],
    [plain, withDefault(v.optional(v.number(), () => Date.now()))],
  ],
  "empty values with a random default": [
    [[{}, {}], random],
    [[{}, {}], random],
  ],
  "a new field and an encrypting codec": [
    [plain, salted],
    [withField, salted],
  ],
  "the same large values and an encrypting codec": [
    [large([1, 2]), salted],
    [large([1, 2]), salted],
  ],
};

for (const [name, versions] of Object.entries(matching))
  story(`a parent gets its results after ${name}`, async (lab) => {
    assert.is(await afterChange(lab, ...versions), 2);
  });

const differing: Record<string, readonly [Version, Version]> = {
  "another order of the values": [[plain], [withField.toReversed()]],
  "a changed field": [[plain], [two((id) => ({ id, kind: "call" }))]],
  "a field that replaces its default": [
    [plain, withDefault(v.optional(v.number(), 0))],
    [two((id) => ({ id, kind: "mail", added: 1 })), withDefault(v.optional(v.number(), 0))],
  ],
  "a default that replaces a field": [
    [two((id) => ({ id, kind: "mail", added: 1 })), withDefault(v.optional(v.number(), 0))],
    [plain, withDefault(v.optional(v.number(), 0))],
  ],
  "no shared field": [[plain], [two((id) => ({ other: id }))]],
  "nested objects without a shared field": [
    [two((id) => ({ id, to: { user: 1 } }))],
    [two((id) => ({ id, to: { team: 1 } }))],
  ],
  "a longer list": [[[{ lines: [{ id: 1 }] }]], [[{ lines: [{ id: 1 }, { id: 2 }] }]]],
  "a new name of the only field that tells the values apart": [
    [plain],
    [two((id) => ({ orderId: 3 - id, kind: "mail" }))],
  ],
  "a swap of two fields": [
    [two((n) => (n === 1 ? { n, user: "ada" } : { n, team: "ops" }))],
    [two((n) => (n === 2 ? { n, user: "ada" } : { n, team: "ops" }))],
  ],
  "a swap of a renamed field": [
    [two((rank) => ({ rank, user: `u${rank}` }))],
    [two((rank) => ({ rank, userId: `u${3 - rank}` }))],
  ],
  "a swap of a field that becomes nested": [
    [two((rank) => ({ to: { rank, user: `u${rank}` } })), salted],
    [two((rank) => ({ to: { rank }, user: { id: `u${3 - rank}` } })), salted],
  ],
  "a swap of a value and its part": [[[plain[0], withField[0]]], [[withField[0], plain[0]]]],
  "another order and an encrypting codec": [
    [plain, salted],
    [plain.toReversed(), salted],
  ],
  "another order of large values and an encrypting codec": [
    [large([1, 2]), salted],
    [large([2, 1]), salted],
  ],
};

for (const [name, versions] of Object.entries(differing))
  story(`a parent fails after ${name}`, async (lab) => {
    assert.match(String(await afterChange(lab, ...versions)), /^failed .*other values/);
  });

story("1,000 children with 20 fields get a new field", async (lab) => {
  const { jobs, deploy, waits } = await deployment(lab);
  const withFields = (count: number) =>
    deploy((job) => {
      const fields = Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, at]));
      const values = Array.from({ length: 1_000 }, (_, id) => ({ ...fields, id }));
      const children = job.children("all", lab.kv.jobs("parts", json<unknown>()), values);
      return Promise.all([children, job.waitFor("go", long).then(() => job.waitFor("last", long))]);
    });
  await withFields(19);
  await waits("all");
  await withFields(20);
  await jobs.signal("j", "go");
  await waits("last");
});

story("a parent that finds no space for its children stores one summary", async (lab) => {
  let additions = 0;
  const { kv } = relayedClient(lab, ({ body }, send) =>
    String(body).includes("addJob") && ++additions < 2 ? refusal(507, "no_space") : send(),
  );
  const { deploy, waits } = await deployment(lab);
  await deploy((job) => job.children("all", kv.jobs("parts", salted), plain), kv);
  await waits("all");
  const page = (await lab.kv.get("q/job/j.steps000"))?.text() ?? "";
  assert.is(page.split("kv: the values").length, 2);
});

story("a record with only one hash accepts only the same values", async (lab) => {
  const { kv } = relayedClient(lab, async ({ path }, send) => {
    const response = await send();
    if (!path.includes("/steps?")) return response;
    return new Response((await response.text()).replaceAll("kv: the values", "other"), response);
  });
  const { jobs, deploy, waits, end } = await deployment(lab);
  startWorker(lab.kv.jobs("parts"), () => 1);
  const withValues = (values: unknown[]) =>
    deploy(async (job) => {
      await job.children("all", kv.jobs("parts", json<unknown>()), values);
      return (await job.waitFor("go", long))?.value;
    }, kv);
  await withValues(plain);
  await waits("go");
  await withValues(withField);
  await jobs.signal("j", "go", "ok");
  assert.match(String(await end()), /^failed .*other values/);
  await withValues(plain);
  await jobs.retryFailed();
  assert.is(await end(), "ok");
});

story("children that two versions have added are compared with both", async (lab) => {
  let additions = 0;
  const { kv } = relayedClient(lab, ({ body }, send) =>
    String(body).includes("addJob") && ++additions === 2 ? refusal(507, "no_space") : send(),
  );
  const { jobs, deploy, waits, end } = await deployment(lab);
  startWorker(lab.kv.jobs("parts"), () => 1, { concurrency: 50 });
  const withFields = (fields: object) =>
    deploy(async (job) => {
      const values = Array.from({ length: 70 }, (_, id) => ({ id, ...fields }));
      await job.children("all", kv.jobs("parts", json<unknown>()), values);
      await job.waitFor("go", long);
    }, kv);
  await withFields({});
  await until(lab, () => additions === 2);
  await withFields({ to: "ada" });
  await waits("go");
  await withFields({ to: "bob" });
  await jobs.signal("j", "go");
  assert.match(String(await end()), /^failed .*other values/);
});

test.run();
