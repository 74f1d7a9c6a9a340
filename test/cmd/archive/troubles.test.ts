/** What an archiver logs while a failure lasts. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ArchiveClock } from "../../../cmd/archive/record/archive-clock.ts";
import { Troubles } from "../../../cmd/archive/record/troubles.ts";
import { StartError } from "../../../node/process/exit.ts";
import { createLog } from "../../../node/process/log.ts";
import { systemClock } from "../../../node/process/system.ts";

test("each new reason is logged once", () => {
  const lines: string[] = [];
  const write = (line: string): void => void lines.push(line.replace(/.*WARN +/, ""));
  const log = createLog({ level: "info", format: "text", wallMs: () => 0, write });
  const troubles = new Troubles(log, new ArchiveClock(systemClock));
  for (const reason of ["node 1 is down", "unknown CA", "node 2 is down", "unknown CA"])
    troubles.failed("reading", new StartError(reason));
  assert.equal(lines, [
    "reading fails, and is retried: node 1 is down",
    "reading still fails: unknown CA",
  ]);
});

test.run();
