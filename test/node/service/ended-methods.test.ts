/** The error and the log of a method that was ended say only what has happened. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object } from "../../../client/objects/object.ts";
import { serve } from "../../../node/service/service.ts";
import { scenario } from "../../e2e/scope.ts";
import { startMembers } from "../embedded-nodes.ts";
import { failureLine } from "./scripted-objects.ts";

const top = object(
  "top",
  {},
  {
    spin(): void {
      for (;;);
    },
  },
  { timeout: "600ms" },
);

scenario(
  "a call that was ended on another node is not blamed on an earlier call",
  async (scope) => {
    const lines: string[] = [];
    const log = (line: string): void => void lines.push(line);
    const [service] = (await startMembers(scope, (each) => serve([top], { ...each, log }))).nodes;
    // A node leaves this mark. A client that has waited in vain for that node sends the same call to the next one.
    await service.kv.put("top///slow/spin/a", '"ended"');
    assert.is(
      await failureLine(service.get(top, "a").spin()),
      'internal: top.spin of "top/a" did not return within 500 ms, so it was ended; it gets no more time, because a run of it has already taken the whole 600 ms',
    );
    assert.not.match(lines.join("\n"), "runs it again");
    // The outcome says whether anything was changed. Only the client knows all tries.
    assert.is(
      await failureLine(service.get(top, "b").spin()),
      'internal: top.spin of "top/b" did not return within 600 ms, so it was ended',
    );
    assert.match(
      lines.join("\n"),
      /"top\/b" did not return within 500 ms; this node runs it again/,
    );
  },
);

test.run();
