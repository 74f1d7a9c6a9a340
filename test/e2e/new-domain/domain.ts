/** Counts visits under a name. The page on the architecture names this domain, and `new-domain.long.test.ts` adds it to a copy of kv. */

import { writtenKind } from "../../../server/api/operations/answer-kinds.ts";
import { operation } from "../../../server/api/operations/command.ts";
import { nameSegment } from "../../../server/api/operations/common-fields.ts";
import { byName } from "../../../server/api/operations/shard-concern.ts";
import type { Domain } from "../../../server/domains/domain.ts";
import * as codec from "../../../server/state/commands/codecs.ts";
import { integerBytes, integerOfBytes } from "../../../server/state/commands/integer.ts";
import { transactionOf } from "../../../server/state/commands/transaction.ts";
import { writesKey } from "../../../server/state/keys/log-operation.ts";
import { keySize } from "../../../server/state/keys/row-sizes.ts";
import { namedObject, natural } from "../../../server/store/field.ts";

declare module "../../../server/state/commands/transaction.ts" {
  interface Operations {
    readonly visits: { readonly op: "visit"; readonly key: string };
  }
  interface OperationResults {
    readonly visits: { readonly op: "visit"; readonly count: bigint };
  }
}

const prefix = "\0visits/";

const addVisit = operation({
  id: "addVisit",
  summary: "Counts a visit",
  route: "POST /v1/visits/{name}",
  path: { name: nameSegment("a page") },
  shardBy: byName,
  answer: writtenKind("The visits so far.", namedObject("Visits", { count: natural })),
  async run({ store }, { name }, { once }) {
    const done = await store.transact(transactionOf([], { op: "visit", key: name }), once);
    if (!done.ok) return done;
    const [result] = done.results;
    return { ...done, count: result?.op === "visit" ? Number(result.count) : 0 };
  },
});

export const visits: Domain = {
  name: "visits",
  rows: [{ prefix, owner: "name", export: { name: "any counts of visits" } }],
  operations: {
    visit: {
      ...writesKey,
      forms: [{ code: 100, fields: { key: codec.key } }],
      result: { code: 100, fields: { count: codec.integer } },
      mostBytes: ({ key }) => keySize(prefix + key) + 20,
      run({ op, key }, { rows, revision }) {
        const row = rows.get(prefix + key);
        const count = ((row && integerOfBytes(row.value)) ?? 0n) + 1n;
        rows.put({ key: prefix + key, value: integerBytes(count), contentType: null }, revision);
        return { op, count };
      },
    },
  },
  keyspaceDeclarations: [addVisit],
};
