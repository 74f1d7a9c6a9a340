/** A transaction that is sent as JSON is read as the transaction it was. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { keyBytesMax } from "../../../server/state/commands/row.ts";
import { transactionOfJson } from "../../../server/store/format/transaction-json.ts";
import { rangeOf } from "../../../server/store/options.ts";

/** The operation after its way through JSON. */
function sent(operation: object) {
  const read = transactionOfJson(JSON.parse(JSON.stringify({ then: [operation] })));
  assert.ok(read.ok, JSON.stringify(read));
  return read.ok ? read.value.then[0] : undefined;
}

test("a range keeps its end, however long the keys are", () => {
  const longest = "k".repeat(keyBytesMax);
  for (const selection of [
    { prefix: "", all: true },
    { prefix: "user/" },
    { start: "a", end: "b" },
    { prefix: longest },
    { start: "a", end: longest },
  ]) {
    const operation = { op: "deleteRange", range: rangeOf(selection), limit: null } as const;
    assert.equal(
      sent({ op: "deleteRange", ...selection }),
      operation,
      JSON.stringify(selection).slice(0, 40),
    );
  }
});

test.run();
