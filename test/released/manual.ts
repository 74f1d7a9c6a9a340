/** The examples in the user manual of 2.0.0, and the steps of the changelog that some of them need. */

import { mkdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { lastRelease } from "../e2e/executable.ts";
import { type Scope, scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { manualPages } from "../style/manual.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

/** An example that does not work unchanged with this version. The tests run it with `to` in place of `from`. */
interface IntendedBreak {
  readonly page: string;
  /** What users gain. The changelog must have the step. */
  readonly why: string;
  /** Occurs once in the page. */
  readonly from: string;
  readonly to: string;
}

const intendedBreaks: readonly IntendedBreak[] = [
  {
    page: "docs/use/indexes.md",
    why: "an index finds the values that lack a constant default, so `create` no longer rejects them",
    from: "await byRole.create().catch((error) => console.log(error.code)); // conflict\n",
    to: "",
  },
];

/** Returns a directory with the pages for users, after the steps of the intended breaks. */
function writeManual(scope: Scope): string {
  const directory = scope.temporaryDirectory();
  const pages = new Map(
    manualPages(checkOutReleased(scope, lastRelease)).map(({ path, text }) => [path, text]),
  );
  for (const { page, why, from, to } of intendedBreaks) {
    const parts = pages.get(page)?.split(from) ?? [];
    assert.is(parts.length, 2, `${page} must have the text of this break once: ${why}`);
    pages.set(page, parts.join(to));
  }
  for (const [path, text] of pages) {
    if (path.startsWith("docs/internals/")) continue;
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

/** A test that gets the directory of the manual. */
export function manualTest(
  name: string,
  run: (scope: Scope, manual: string) => Promise<void> | void,
): void {
  scopedTest(name, async (scope) => {
    const reason = whyNoHistory(lastRelease);
    await (reason === null ? run(scope, writeManual(scope)) : skipped(reason));
  });
}

export interface ManualExample {
  /** The page, the language, and the place among the page's blocks in that language, such as `services-typescript-2`. */
  readonly name: string;
  readonly language: string;
  readonly code: string;
}

/** All code blocks, also those inside lists. */
export function examplesIn(manual: string): ManualExample[] {
  return manualPages(manual).flatMap(({ path, text }) => {
    const counts = new Map<string, number>();
    const blocks = text.matchAll(/^ *```(\w+)\n([^]*?)^ *```$/gm);
    return Array.from(blocks, ([, language = "", code = ""]) => {
      counts.set(language, (counts.get(language) ?? 0) + 1);
      const name = `${basename(path, ".md")}-${language}-${counts.get(language)}`;
      return { name, language, code };
    });
  });
}
