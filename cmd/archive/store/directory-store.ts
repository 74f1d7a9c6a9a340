/** An archive in a directory. Each file is written and synced under a temporary name, and then gets its name with a hard link. */

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { createWriteStream } from "node:fs";
import {
  link,
  mkdir,
  open,
  readdir,
  readFile,
  rm,
  rmdir,
  stat,
  writeFile,
  type FileHandle,
} from "node:fs/promises";
import { pipeline } from "node:stream/promises";
import { dirname, join, resolve } from "node:path";
import { syncNamesIn } from "../../process/synced-names.ts";
import { completeSync } from "../../../storage/disk/file-sync.ts";
import { StoreError, StoreRefusal, type ObjectContent, type ObjectStore } from "./object-store.ts";
import { isNoRoom } from "../../../storage/disk/no-room.ts";

const incomingFolder = ".incoming";
/** A temporary file that has not changed for this time belongs to a killed process. */
const abandonedMs = 3_600_000;

const advice: Readonly<Record<string, string>> = {
  ENOTDIR: "name a directory",
  EPERM: "its file system needs hard links",
};

const codeOf = (error: unknown): string | undefined => (error as NodeJS.ErrnoException).code;

function nullIfMissing(error: unknown): null {
  if (codeOf(error) !== "ENOENT") throw error;
  return null;
}

export class DirectoryStore implements ObjectStore {
  readonly location: string;

  constructor(path: string) {
    this.location = resolve(path);
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#add(name, (path) => writeFile(path, bytes, { mode: 0o600 })).catch(this.#fail);
  }

  read(name: string): Promise<Uint8Array | null> {
    return readFile(join(this.location, name)).catch(nullIfMissing).catch(this.#fail);
  }

  async upload(name: string, { parts }: ObjectContent): Promise<void> {
    await this.#removeAbandoned().catch(this.#fail);
    const write = (path: string) =>
      pipeline(parts, createWriteStream(path, { mode: 0o600, highWaterMark: 1 << 20 }));
    await this.#add(name, write).catch(this.#fail);
  }

  readPart(name: string, offset: number, bytes: number): Promise<Uint8Array | null> {
    const reading = withFile(join(this.location, name), "r", async (file) => {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(bytes), 0, bytes, offset);
      return buffer.subarray(0, bytesRead);
    });
    return reading.catch(nullIfMissing).catch(this.#fail);
  }

  async list(folder: string): Promise<string[]> {
    const names = await readdir(join(this.location, folder)).catch(nullIfMissing).catch(this.#fail);
    return names?.sort() ?? [];
  }

  async remove(name: string): Promise<void> {
    const path = join(this.location, name);
    await rm(path, { force: true }).catch(this.#fail);
    // This fails unless the folder is empty.
    await rmdir(dirname(path)).catch(() => {});
  }

  async #add(name: string, write: (path: string) => Promise<void>): Promise<boolean> {
    const path = join(this.location, name);
    const temporary = join(this.location, incomingFolder, randomUUID());
    await makeFolder(dirname(temporary));
    try {
      await write(temporary);
      await withFile(temporary, "r+", (file) => file.sync());
      completeSync(temporary);
      await makeFolder(dirname(path));
      const isNew = await linkIfNew(temporary, path);
      syncNamesIn(dirname(path));
      return isNew;
    } finally {
      // A failure here would hide the cause. `#removeAbandoned` deletes the file later.
      await rm(temporary, { force: true }).catch(() => {});
    }
  }

  async #removeAbandoned(): Promise<void> {
    for (const name of await this.list(incomingFolder)) {
      const path = join(this.location, incomingFolder, name);
      const found = await stat(path).catch(nullIfMissing);
      if (found !== null && Date.now() - found.mtimeMs > abandonedMs)
        await rm(path, { force: true });
    }
  }

  readonly #fail = (error: unknown): never => {
    const code = codeOf(error);
    if (code === undefined) throw error;
    const remedy = isNoRoom(error)
      ? "free space on its disk"
      : (advice[code] ?? "check the directory and its rights");
    const text = `${this.location} cannot be used (${code}); ${remedy}`;
    throw code === "EACCES" ? new StoreRefusal(text) : new StoreError(text);
  };
}

async function withFile<T>(
  path: string,
  flags: string,
  use: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await open(path, flags);
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

/** Creates the missing directories durably. The recursive `mkdir` of Node.js does not end below a directory such as `/proc`. */
async function makeFolder(path: string): Promise<void> {
  if ((await stat(path).catch(nullIfMissing)) !== null) return;
  await makeFolder(dirname(path));
  await mkdir(path, { mode: 0o700 }).catch(falseIfPresent);
  syncNamesIn(dirname(path));
}

const linkIfNew = (from: string, to: string): Promise<boolean> =>
  link(from, to).then(() => true, falseIfPresent);

function falseIfPresent(error: unknown): false {
  if (codeOf(error) !== "EEXIST") throw error;
  return false;
}
