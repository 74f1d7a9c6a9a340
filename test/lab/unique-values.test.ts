/** The recipe "Unique values and tags" of `docs/use/indexes.md` under races. The tests run the code of the page. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, text, type TypedStore } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { allOf } from "../client/store.ts";
import { scopedTest } from "../e2e/scope.ts";
import { codeBlocks, pageAt } from "../style/manual.ts";
import { loadRecipes } from "./recipe-code.ts";

type Customer = { readonly email: string; readonly tags: readonly string[] };

interface Recipe {
  readonly customers: TypedStore<Customer>;
  readonly emails: TypedStore<string>;
  readonly tags: TypedStore<string>;
  readonly save: (id: string, customer: Customer | null) => Promise<boolean>;
}

const [, section = ""] = pageAt("docs/use/indexes.md").text.split("## Unique values and tags");
const [program = ""] = codeBlocks(section, "ts");

/** `on` returns the recipe with the client of one of the nodes. */
type RecipeStory = (lab: Lab, on: (caller: number) => Recipe) => Promise<void>;

function recipe(name: string, run: RecipeStory): void {
  for (const hasShards of [false, true]) {
    scopedTest(hasShards ? `${name}, with shards` : name, async (scope) => {
      // The page names these prefixes for shards.
      const code = hasShards ? program.replaceAll(/"(\w+\/")\);$/gm, '"{shop}$1);') : program;
      const make = await loadRecipes<Recipe>(scope, [code]);
      const keyspace = hasShards ? { keyspace: { shards: 2 } } : {};
      await simulate({ seeds: hasShards ? 1 : 2, ...keyspace }, (lab) =>
        run(lab, (caller) => make({ kv: lab.nodes[caller % 3]?.kv, json, text, z })),
      );
    });
  }
}

/** The further keys are exactly those of the stored customers. So no two customers have one address. */
async function assertConsistent({ customers, emails, tags }: Recipe): Promise<void> {
  const all = await allOf(customers.list());
  const pairsIn = async (store: TypedStore<string>) =>
    (await allOf(store.list())).map(({ key, value }) => `${key} ${value}`).sort();
  assert.equal(await pairsIn(emails), all.map(({ key, value }) => `${value.email} ${key}`).sort());
  const tagged = all.flatMap(({ key, value }) =>
    value.tags.map((tag) => `${encodeURIComponent(tag)}/${key} ${key}`),
  );
  assert.equal(await pairsIn(tags), [...new Set(tagged)].sort());
}

recipe("of 20 callers with one address in two spellings, one gets it", async (lab, on) => {
  const saved = await lab.times(20, (at) =>
    on(at).save(String(at), { email: at % 2 ? "Ada@x.org" : "ada@x.org", tags: ["a", "a"] }),
  );
  assert.equal([saved.filter(Boolean).length, await on(0).customers.count()], [1, 1]);
  await assertConsistent(on(0));
});

recipe("20 callers that change and delete five customers leave no wrong key", async (lab, on) => {
  const below = (end: number) => Math.floor(lab.random() * end);
  const verdicts: boolean[] = [];
  for (let cycle = 0; cycle < 6; cycle++) {
    await lab.times(20, async (at) => {
      await lab.sleep(below(10));
      const tags = ["new", "vip", "a/b"].filter(() => below(2) === 0);
      const customer = below(5) === 0 ? null : { email: `User${below(4)}@x.org`, tags };
      verdicts.push(await on(at).save(String(below(5)), customer));
    });
    await assertConsistent(on(0));
  }
  assert.ok(verdicts.filter(Boolean).length > 10 && verdicts.includes(false));
});

recipe(
  "all tags of a customer with the most tags can be replaced and deleted",
  async (_lab, on) => {
    const { save, tags } = on(0);
    const withTags = (email: string, length: number) => ({
      email,
      tags: Array.from({ length }, (_, at) => email + at),
    });
    for (const email of ["a", "b"]) assert.ok(await save("1", withTags(email, 60)));
    assert.match(String(await save("1", withTags("b", 61)).catch(String)), "too_big");
    assert.equal([await save("1", null), await tags.count()], [true, 0]);
  },
);

test.run();
