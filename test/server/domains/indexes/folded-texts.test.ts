/** The search for older spellings skips no text that folds into its range, and needs few seeks. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { folderOf, type Folding } from "../../../../client/wire/foldings.ts";
import { FoldedTexts, lastWith } from "../../../../server/domains/indexes/queries/folded-texts.ts";
import { compareKeys } from "../../../../server/state/commands/key-range.ts";
import { Random } from "../../../raft/random.ts";

/** Walks the sorted texts as a scan walks an index. */
function search(sorted: readonly string[], texts: FoldedTexts) {
  const found: string[] = [];
  let seeks = 1;
  for (let at = 0; at < sorted.length;) {
    const text = sorted[at++] as string;
    if (texts.has(text)) found.push(text);
    else {
      const next = texts.after(text);
      if (next === undefined) break;
      seeks++;
      while (at < sorted.length && compareKeys(sorted[at] as string, next) < 0) at++;
    }
  }
  return { found, seeks };
}

const letters = [
  ..."aAeEkK\u212a.\t \u00a0\u3000Σσς\u00e9\u00c9\u0301\u0323ßİi\ufb01f\u00b4𐐀𐐨가\u1100\u1161",
];

const foldingSets: Folding[][] = [
  ["toLowerCase"],
  ["toUpperCase", "trimStart"],
  ["toLowerCase", "trimStart", "trimEnd"],
  ["trimEnd"],
  ["trimStart", "trimEnd", "stripBreaks"],
  ["stripBreaks", "NFC"],
  ["NFC"],
  ["NFD", "toUpperCase"],
  ["NFKC", "toLowerCase", "trimStart", "trimEnd"],
];

test("a search finds each text that folds into the range", () => {
  const random = new Random(1);
  const draw = () => Array.from({ length: random.below(4) }, () => random.pick(letters)).join("");
  const sorted = [...new Set(Array.from({ length: 1_500 }, draw))].sort(compareKeys);
  for (const foldings of foldingSets) {
    const fold = folderOf(foldings);
    const folded = sorted.map(fold).sort(compareKeys);
    for (let round = 0; round < 24; round++) {
      const at = random.below(folded.length - 9);
      const least = folded[at] as string;
      const most = random.pick([least, least, lastWith(least), folded[at + 9] as string]);
      const texts = new FoldedTexts(foldings, { least, most });
      const expected = sorted.filter((text) => texts.has(text));
      assert.equal(search(sorted, texts).found, expected, JSON.stringify([foldings, least, most]));
    }
  }
});

test("a search for one address among 50,000 needs few seeks", () => {
  const random = new Random(2);
  const name = () => String.fromCharCode(...Array.from({ length: 8 }, () => 97 + random.below(26)));
  const sorted = Array.from({ length: 50_000 }, () => `${name()}@example.org`).sort();
  for (const least of Array.from({ length: 10 }, () => random.pick(sorted))) {
    const texts = new FoldedTexts(["toLowerCase", "trimStart", "trimEnd"], { least, most: least });
    const { seeks } = search(sorted, texts);
    assert.ok(seeks <= 16, `${seeks} seeks`);
  }
});

test.run();
