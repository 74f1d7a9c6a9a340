/** Brings a whole file into the cache of the operating system, without blocking the thread. */

import { close, open, read } from "node:fs";

const pieceBytes = 256 << 10;

/**
 * Errors are ignored, because the read that needs the file reports them. Do not use it for a database: closing a descriptor
 * drops the locks of the process on that file.
 */
export function prefetchFile(path: string, done: () => void): void {
  const piece = new Uint8Array(pieceBytes);
  const readFrom = (fd: number, offset: number): void =>
    read(fd, piece, 0, pieceBytes, offset, (error, count) => {
      if (error || count === 0) close(fd, () => done());
      else readFrom(fd, offset + count);
    });
  open(path, "r", (error, fd) => (error ? done() : readFrom(fd, 0)));
}
