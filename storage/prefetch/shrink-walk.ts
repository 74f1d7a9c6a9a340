/**
 * Visits the pages that SQLite reads when it releases the last pages of the file (https://www.sqlite.org/fileformat.html,
 * sections 1.5 and 1.8): the whole list of free pages, and each used page with its parent.
 */

import type { Buffer } from "node:buffer";
import type { PageWalk } from "./page-walk.ts";
import { pointerMapOf } from "./tree-page.ts";

/** The place in the file's header that names the first page of the list. */
const freeListOffset = 32;
/** An entry of a pointer map has the type of a page, and then its parent, which is 0 for a free page. */
const mapEntryBytes = 5;

export function visitFileEnd(walk: PageWalk, lastPage: number, count: number): void {
  const followList = (trunk: Buffer): void => walk.visit(trunk.readUInt32BE(0), followList);
  walk.visitHeader((header) => walk.visit(header.readUInt32BE(freeListOffset), followList));
  const firstPage = Math.max(2, lastPage - count);
  for (let end = lastPage; end >= firstPage; end = pointerMapOf(end) - 1) {
    const map = pointerMapOf(end);
    walk.visit(map, (entries) => {
      for (let page = Math.max(firstPage, map + 1); page <= end; page++) {
        const parent = entries.readUInt32BE(mapEntryBytes * (page - map - 1) + 1);
        if (parent !== 0) walk.visit(page);
        if (parent !== page - 1) walk.visit(parent);
      }
    });
  }
}
