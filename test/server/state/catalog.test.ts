/** The rows of the catalog, and their conditional writes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCatalogCommand } from "../../../server/state/catalog/catalog-command.ts";
import { CatalogTable } from "../../../server/state/catalog/catalog-table.ts";
import { emptyCatalog, newShard, type Shard } from "../../../server/state/catalog/catalog.ts";
import { NewerEntry } from "../../../server/state/features/newer-entry.ts";
import { catalogState, sampleShard } from "./catalog-state.ts";

const utf8 = new TextEncoder();

test("a change is made only if all rows that it writes are as it has seen them", () => {
  const { table, apply } = catalogState();
  const commandFor = (...shards: Shard[]) =>
    encodeCatalogCommand(table.writesFor({ ...emptyCatalog, shards }));
  const succeeds = (command: Uint8Array) => {
    const result = apply(command);
    return result?.op === "transaction" && result.succeeded;
  };
  const [one, two] = [sampleShard(1), sampleShard(2)];
  assert.ok(succeeds(commandFor(one, two)));
  const first = commandFor({ ...one, revision: 5 }, two);
  const second = commandFor(one, { ...two, revision: 6 });
  const late = commandFor({ ...one, revision: 7 }, two, sampleShard(3));
  assert.equal([first, second, late, first].map(succeeds), [true, true, false, false]);
  assert.equal(
    table.current.shards.map(({ revision }) => revision),
    [5, 6],
  );
  assert.ok(succeeds(commandFor()));
  assert.equal(table.current, emptyCatalog);
});

test("a start reads the catalog in the order of the numbers, with the fields of later versions", () => {
  const { machine, table, apply } = catalogState();
  const shards = [sampleShard(9), { ...sampleShard(10), later: true }];
  apply(encodeCatalogCommand(table.writesFor({ ...emptyCatalog, shards })));
  const loaded = new CatalogTable();
  loaded.load(machine);
  assert.equal(loaded.current.shards, shards);
  assert.equal(loaded.writesFor(loaded.current), []);
});

test("an invalid command changes nothing, and one of a later version stops the node", () => {
  const { table, apply } = catalogState();
  const rows = ['[["shard/1",0,"{"]]', '[["shard/1",0,"7"]]', '[["../lease/1",0,"{}"]]', "3"];
  for (const each of rows) assert.is(apply(utf8.encode(`{"v":1,"rows":${each}}`))?.op, "refused");
  assert.equal(table.current, emptyCatalog);
  assert.throws(
    () => apply(utf8.encode('{"v":2}')),
    (error: unknown) => error instanceof NewerEntry,
  );
});

test("the first index of a shard follows from its number and the clock, whatever the clock says", () => {
  const indexOf = (number: number, wallMs: number) =>
    newShard({ ...sampleShard(1), number, wallMs, features: [] }).start.index;
  assert.is(indexOf(0, Date.UTC(2026) + 2_000), 2 * 65_536);
  assert.is(indexOf(0, 0), 1);
  assert.is(indexOf(63, Date.UTC(9999)), 63 * 2 ** 47 + 2 ** 46);
});

test.run();
