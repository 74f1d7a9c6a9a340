/** After a failed sync, the system may keep data in memory that it regards as written. The next start must write it again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimDisk } from "../../lab/world/disk.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { index, term } from "../../server/raft/entry.ts";
import { RaftLog } from "../../storage/log/raft-log.ts";

/** With these draws, a failed sync writes no sector. */
class Zeros extends SeededRandom {
  override float(): number {
    return 0;
  }
}

test("an entry that a start finds after a failed sync survives a power loss", () => {
  const disk = new SimDisk(new Zeros(0));
  const options = { disk, directory: "log", group: 0, drawSalt: () => 12_345 };
  const start = (): RaftLog => {
    const result = RaftLog.open({ ...options, replayFrom: index(1) });
    assert.ok(result.ok, "the log is not damaged");
    return result.log;
  };
  RaftLog.create(options);
  const log = start();
  const data = new Uint8Array(2_000).fill(7);
  log.append([{ index: index(1), term: term(1), kind: "command", timeMs: 1, data }]);
  disk.interfere = (operation) =>
    operation === "sync" ? { kind: "error", code: "EIO" } : { kind: "none" };
  assert.throws(() => log.sync());
  disk.interfere = () => ({ kind: "none" });
  disk.kill();
  assert.is(start().lastIndex, 1, "the node finds the entry, so it may acknowledge it");
  disk.losePower(0);
  assert.is(start().lastIndex, 1, "the entry is on the disk");
});

test.run();
