/** Creates and deletes the files of segments without waiting for their syncs. `segment.ts` has the blocking ways. */

import { writeFully, type Disk, type DiskFile } from "../disk/disk.ts";
import { encodeSegmentHeader, type SegmentHeader } from "./segment.ts";

export interface BackgroundSegmentsOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** Called if a deletion fails. No further segment is deleted. */
  readonly failed: (error: Error) => void;
}

export class BackgroundSegments {
  readonly #options: BackgroundSegmentsOptions;
  /** Paths of the segments to delete, oldest first. The deletion of the first one is being synced. */
  #removals: string[] = [];

  constructor(options: BackgroundSegmentsOptions) {
    this.#options = options;
  }

  get isRemoving(): boolean {
    return this.#removals.length > 0;
  }

  /** Writes the header into a new file. When `done` gets no error, the file and its name are durable. */
  begin(file: DiskFile, header: SegmentHeader, done: (error: Error | null) => void): void {
    const { disk, directory } = this.#options;
    writeFully(file, 0, encodeSegmentHeader(header));
    const results: (Error | null)[] = [];
    const synced = (error: Error | null): void => {
      if (results.push(error) === 2) done(results[0] ?? error);
    };
    file.syncInBackground(synced);
    disk.syncDirectoryInBackground(directory, synced);
  }

  /** Each deletion is durable before the next one, so a crash never leaves a gap. */
  remove(path: string): void {
    if (this.#removals.push(path) === 1) this.#removeFirst(this.#removals);
  }

  /** The remaining files stay. At the next start they are the oldest part of the log again. */
  cancelRemovals(): void {
    this.#removals.length = 0;
    this.#removals = [];
  }

  #removeFirst(paths: string[]): void {
    const { disk, directory, failed } = this.#options;
    const [path] = paths;
    if (path === undefined) return;
    disk.remove(path);
    disk.syncDirectoryInBackground(directory, (error) => {
      if (error !== null) return failed(error);
      paths.shift();
      try {
        this.#removeFirst(paths);
      } catch (thrown) {
        failed(thrown as Error);
      }
    });
  }
}
