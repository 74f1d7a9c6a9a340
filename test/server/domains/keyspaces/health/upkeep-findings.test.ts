/** When a certificate or a token causes a warning, and how often the log repeats it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { FindingLog } from "../../../../../server/domains/keyspaces/health/finding-log.ts";
import {
  certificateWarningOf,
  upkeepWarning,
} from "../../../../../server/domains/keyspaces/health/upkeep-findings.ts";
import { tokenFindings } from "../../../../../server/domains/keyspaces/health/token-findings.ts";

const dayMs = 86_400_000;
const nowMs = Date.UTC(2030, 0);

function token(lifeDays: number, leftDays: number, name = "mail") {
  const expiresMs = nowMs + leftDays * dayMs;
  return {
    id: name,
    name,
    rights: { admin: true },
    madeMs: expiresMs - lifeDays * dayMs,
    expiresMs,
  };
}

for (const [name, tokens, count] of [
  ["a token in its last week", [token(90, 2)], 1],
  ["a token before its last week", [token(90, 8)], 0],
  ["a token for a day", [token(1, 0.01)], 0],
  ["a token for three days, at half of its life", [token(3, 1.5)], 0],
  ["a token for three days, near its end", [token(3, 0.5)], 1],
  ["a token with a successor", [token(90, 2), token(90, 89)], 0],
  ["a token whose successor ends soon too", [token(90, 3), token(90, 2)], 1],
  ["a token beside a newer one that ends earlier", [token(90, 2), token(1, 1)], 1],
  ["a token beside one of another name", [token(90, 2), token(90, 89, "shop")], 1],
  ["100 tokens", Array.from({ length: 100 }, (_, at) => token(90, 2, `t${at}`)), 9],
] as const) {
  test(`warnings for ${name}: ${count}`, () => {
    assert.is(tokenFindings(tokens, nowMs).length, count);
  });
}

for (const [name, lifeDays, leftDays, expected] of [
  ["for a year, with 22 days left", 365, 22, /^null$/],
  ["for a year, with 20 days left", 365, 20, /expires at 2030-01-21/],
  ["for a day, when its renewal is due", 1, 0.25, /^null$/],
  ["for a day, whose renewal has failed", 1, 0.05, /expires at/],
  ["that has expired", 1, -1, /has expired/],
] as const) {
  test(`the warning about a certificate ${name}`, () => {
    const { madeMs: fromMs, expiresMs: untilMs } = token(lifeDays, leftDays);
    assert.match(String(certificateWarningOf({ fromMs, untilMs }, nowMs)), expected);
  });
}

test("the log has a finding if it lasts, and then once a day", () => {
  let atMs = 0;
  const logged: number[] = [];
  const log = new FindingLog({ monotonicMs: () => atMs }, () => void logged.push(atMs));
  for (atMs of [0, 1, 2, dayMs, dayMs + 1]) log.note(tokenFindings([token(90, 2)], nowMs));
  assert.equal(logged, [1, dayMs + 1]);
});

test("the log has an archive once, although its lag grows", () => {
  const logged: string[] = [];
  const log = new FindingLog({ monotonicMs: () => 0 }, (line) => void logged.push(line));
  for (const lag of ["40 s", "50 s", "1 min", "1 min"])
    log.note([upkeepWarning("archive_behind", `up to ${lag} behind`)]);
  assert.equal(logged, ["up to 50 s behind"]);
});

test("no command is advised for rights that it cannot give", () => {
  const rights = { read: ["a/"], keyspaces: { shop: { write: ["b/"] } } };
  assert.match(
    tokenFindings([{ ...token(90, 2), rights }], nowMs)[0]?.text ?? "",
    "POST /v1/tokens",
  );
});

test.run();
