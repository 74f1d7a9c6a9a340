/** A spool with a damaged file. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import { encodeSegment } from "../../../cmd/archive/read/format.ts";
import { SpoolFiles } from "../../../cmd/archive/record/spool-files.ts";
import { emptyHead } from "../../../cmd/archive/record/start.ts";
import { DirectoryStore } from "../../../cmd/archive/store/directory-store.ts";
import { SimDisk } from "../../../lab/world/disk.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { createLog } from "../../../node/process/log.ts";
import { newKey } from "./sim/keys.ts";

/** The anchor has the number 2, and the parts 3 to 5. Each head has its number as its time. */
function loadedWithout(damaged: number | null) {
  const [disk, lines] = [new SimDisk(new SeededRandom(1)), [] as string[]];
  const write = (line: string): void => void lines.push(line);
  const files = new SpoolFiles({
    archive: new Archive(new DirectoryStore("/none")),
    directory: { disk, path: "/spool", make: () => disk.makeDirectory("/spool") },
    log: createLog({ level: "info", format: "text", wallMs: () => 0, write }),
  });
  for (const number of [1, 2, 3, 4, 5]) {
    const bytes = encodeSegment({ ...emptyHead("c".repeat(32)), timeMs: number }, []);
    files.write(
      number,
      number === 2 ? "stored" : "kva",
      bytes.subarray(Number(number === damaged)),
    );
  }
  const numbers = [...files.load()].map(({ number }) => number);
  return { files, numbers, said: lines.join(), names: () => disk.list("/spool") };
}

test("a whole spool is loaded without a word, and a stored part is deleted", () => {
  const { numbers, said, names } = loadedWithout(null);
  assert.equal([numbers, said], [[2, 3, 4, 5], ""]);
  assert.equal(names(), ["2.stored", "3.kva", "4.kva", "5.kva"]);
});

test("a damaged part is named, and the later ones outlast the spool", () => {
  const { files, numbers, said, names } = loadedWithout(4);
  assert.equal(numbers, [2, 3]);
  assert.match(said, /4\.kva is damaged or missing; its changes after 1970-01-01T00:00:00\.003Z/);
  files.clear();
  assert.equal(names(), ["4.kva.unused", "5.kva.unused"]);
});

test("a damaged anchor keeps all parts", () => {
  const { numbers, said, names } = loadedWithout(2);
  assert.equal(numbers, []);
  assert.match(said, "its first file is damaged");
  assert.equal(names(), ["3.kva.unused", "4.kva.unused", "5.kva.unused"]);
});

test("another key changes no file, even if the anchor is damaged", async () => {
  const disk = new SimDisk(new SeededRandom(1));
  const filesWith = async () =>
    new SpoolFiles({
      archive: new Archive(new DirectoryStore("/none"), await newKey()),
      directory: { disk, path: "/spool", make: () => disk.makeDirectory("/spool") },
      log: createLog({ level: "info", format: "text", wallMs: () => 0, write: () => {} }),
    });
  const [own, other] = [await filesWith(), await filesWith()];
  for (const [number, kind] of [
    [1, "stored"],
    [2, "kva"],
  ] as const)
    own.write(number, kind, encodeSegment(emptyHead("c".repeat(32)), []));
  disk.rot("/spool/1.stored", 100, 0);
  assert.throws(() => [...other.load()], /encrypted with another key/);
  assert.equal(disk.list("/spool"), ["1.stored", "2.kva"]);
});

test.run();
