/** The kind of rows of Deno KV (`state/deno-write.ts`). */

import { sendOperation } from "../../api/operations/sending.ts";
import type { LeftOut, RowKind } from "../../store/row-transfer.ts";
import { findDenoData } from "./routes/operations.ts";
import { denoRowsPrefix } from "./state/deno-write.ts";

const leftOut: LeftOut = {
  name: "any databases of Deno KV (except their queues)",
  async isIn({ store, prefix: exported, hasShards }) {
    const prefix = "deno/".startsWith(exported) ? "deno/" : exported;
    if (hasShards || !/^deno\/[\w.-]{0,64}\/?$/.test(prefix)) return { ok: true, found: false };
    const sent = await sendOperation(store, findDenoData, { prefix });
    return sent.ok ? { ok: true, found: sent.answer.exists } : sent;
  },
  flag: {
    name: "skip-deno-kv",
    help: "Export the keys although there is a database of Deno KV",
    data: "data of Deno KV",
  },
};

export const denoRows: readonly RowKind[] = [
  {
    prefix: denoRowsPrefix,
    owner: null,
    export: leftOut,
    split(row, split, name) {
      if (split.layout === null) return [[0, row]];
      split.addProblem(
        `the Deno KV database ${JSON.stringify(name)} cannot have shards; move it with --shards 1, delete its keys in the source, and make a new backup`,
      );
      return [];
    },
    countedAs: { field: "denoRows", name: "Deno KV" },
  },
];
