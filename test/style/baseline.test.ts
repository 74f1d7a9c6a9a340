/** The server and the storage read as one set of rules: only the replay of earlier releases asks for a feature of the baseline. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { baseline } from "../../server/state/features/known-features.ts";
import { codeFiles, lineAt, type SourceFile } from "./source.ts";

const exempt = [
  "server/state/earlier/",
  "server/state/features/known-features.ts",
  // It reads the features of a backup.
  "storage/directory/group-making.ts",
];

/** A name without a dash is also a plain word. It counts only after "feature", or as the argument of a check. */
const names = new RegExp(
  `["\`](?:${baseline.filter((name) => name.includes("-")).join("|")})["\`]|` +
    `(?:[fF]eatures?[\\s*/]+\`|(?:isActive|[fF]eatures?\\??(?:\\.\\w+)?)\\([^"()]*")(?:${baseline.join("|")})["\`]`,
  "g",
);

const namesIn = ({ path, text }: SourceFile): string[] =>
  [...text.matchAll(names)].map((found) => `${path}:${lineAt(text, found.index)}: ${found[0]}`);

test("only the earlier rules, the list of features and readers of stored data name a feature of the baseline", () => {
  const files = codeFiles().filter(
    ({ path }) => /^(?:server|storage)\//.test(path) && !exempt.some((at) => path.startsWith(at)),
  );
  assert.equal(files.flatMap(namesIn), []);
});

test("a name is found in a check and in a comment, but not as a plain word", () => {
  const count = (text: string) => namesIn({ path: "server/planted.ts", text }).length;
  const named = ['has("job-turns")', 'isActive(last, "series")', "// the feature `tokens`"];
  assert.equal(named.map(count), [1, 1, 1]);
  assert.equal(['op === "series"', 'isActive(last, "shards")'].map(count), [0, 0]);
});

test.run();
