/** A program may have two copies of the library. Today's `and` names a part of the other copy. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, KvError } from "../../client/client.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

scopedTest("`and` rejects a transaction of 1.3.0 with `bad_request`", async (scope) => {
  const reason = whyNoHistory("b7abc4ed");
  if (reason !== null) return skipped(reason);
  const file = join(checkOutReleased(scope, "b7abc4ed"), "client/client.ts");
  const released = (await import(file)) as { connect: typeof connect };
  // Neither client sends a request.
  const [own, other] = [connect("localhost:1"), released.connect("localhost:1")];
  assert.throws(
    () => own.txn().and(other.txn()),
    (error: unknown) =>
      KvError.is(error, "bad_request") && error.message.includes("another copy of the library"),
  );
});

test.run();
