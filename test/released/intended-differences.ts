/**
 * Reads `intended-differences.txt`: what programs of a release can notice in later versions, on purpose. The comparisons of
 * versions allow these differences and no others. The changelog tells users about them.
 *
 * A section begins with `## RELEASE KIND: REASON`. Each further line is one difference, exactly as a failed comparison prints it.
 * There are no patterns, because a pattern also allows differences that nobody has seen.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Release, releases, root } from "../e2e/executable.ts";

/** A call of the client library, a command line, or a type declaration. */
const kinds = ["call", "command", "type"] as const;

export interface IntendedDifference {
  /**
   * For a type, the last release with the old declaration. A call or a command concerns only this release, because a later version
   * may return to the behaviour of an earlier one.
   */
  readonly release: Release;
  readonly kind: (typeof kinds)[number];
  /** For a call or a command: `INPUT => ASPECT: OLDER => NEWER`. */
  readonly text: string;
}

function differencesIn(section: string): IntendedDifference[] {
  const [heading = "", ...lines] = section.trimEnd().split("\n");
  const release = releases.find((each) => heading.startsWith(each));
  const kind = kinds.find((each) => heading.startsWith(`${release} ${each}: `));
  if (release === undefined || kind === undefined)
    throw new Error(`"${heading}" is not RELEASE KIND: REASON`);
  return lines.map((text) => ({ release, kind, text }));
}

const file = readFileSync(join(root, "test/released/intended-differences.txt"), "utf8");

export const intendedDifferences: readonly IntendedDifference[] = file
  .split(/^## /m)
  .slice(1)
  .flatMap(differencesIn);
