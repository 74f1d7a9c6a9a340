/** Finds the commands of the manual that a test follows. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../server/base/assert.ts";
import { root } from "./executable.ts";

/** The first shell block of the page that has `text`. */
export function stepsWith(text: string, page: string): string {
  const blocks = readFileSync(join(root, page), "utf8").match(/(?<=```sh\n)[^`]*/g) ?? [];
  return must(
    blocks.find((block) => block.includes(text)),
    `${page} has ${text}`,
  );
}
