/** The file `suspended-standbys`: the standbys that an operator has suspended at this node. */

import type { SuspensionStore } from "../../server/ports.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { isFullDisk, readSmallFile, replaceFile, type Disk } from "../disk/disk.ts";
import { usingDispensable } from "../disk/dispensable-file.ts";

const bytesMax = 16 << 10;

export class SuspensionNote implements SuspensionStore {
  readonly #disk: Disk;
  readonly #directory: string;
  #names: readonly string[];
  /** Set if the file was damaged at the start. No standby is suspended then. */
  readonly warning: string | null;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    const path = this.#path;
    const bytes = usingDispensable(disk, path, () => readSmallFile(disk, path, bytesMax));
    const text = verifiedText(bytes?.toString());
    this.#names = text === null ? [] : (JSON.parse(text) as string[]);
    this.warning =
      bytes !== null && text === null
        ? `${path} is damaged, so no standby is suspended at this node; run kv standby suspend NAME again, or delete the file`
        : null;
  }

  get names(): readonly string[] {
    return this.#names;
  }

  save(names: readonly string[]): "made" | "full" {
    const [disk, path] = [this.#disk, this.#path];
    try {
      if (names.length > 0)
        replaceFile(disk, { path }, new TextEncoder().encode(withChecksum(JSON.stringify(names))));
      else if (disk.exists(path)) disk.remove(path);
    } catch (error) {
      if (isFullDisk(error)) return "full";
      throw error;
    }
    this.#names = names;
    disk.syncDirectory(this.#directory);
    return "made";
  }

  get #path(): string {
    return `${this.#directory}/suspended-standbys`;
  }
}
