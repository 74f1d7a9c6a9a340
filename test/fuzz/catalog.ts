/** Commands of the catalog with changed bytes: each is executed or rejected, and the table stays equal to the rows. */

import * as assert from "uvu/assert";
import { encodeCatalogCommand } from "../../server/state/catalog/catalog-command.ts";
import { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import { emptyCatalog } from "../../server/state/catalog/catalog.ts";
import { NewerEntry } from "../../server/state/features/newer-entry.ts";
import { catalogState, sampleShard } from "../server/state/catalog-state.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const shards = [sampleShard(1), sampleShard(2)];
const bytes = encodeCatalogCommand(new CatalogTable().writesFor({ ...emptyCatalog, shards }));

export function checkCatalogCommand(tape: Tape): void {
  const { machine, table, apply } = catalogState();
  try {
    assert.match(apply(mutate(bytes, tape, bytes))?.op ?? "", /^(?:transaction|refused)$/);
  } catch (error) {
    if (!(error instanceof NewerEntry)) throw error;
  }
  const loaded = new CatalogTable();
  loaded.load(machine);
  assert.is(loaded.current.shards.length, table.current.shards.length);
}
