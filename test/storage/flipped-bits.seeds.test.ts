/** One flipped bit in a state database gives the right answer or a refusal. `npm run soak -- bits` does this with a cluster. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { sharedNumbers } from "../harness/share.ts";
import { Random } from "../raft/random.ts";
import { drawBit, FlippedBits, useAllFeatures } from "./flipped-bits.ts";
import { flip, withScene } from "./store-scene.ts";

const keyCount = 100;

function withBits(run: (bits: FlippedBits) => void): void {
  withScene((scene) => {
    useAllFeatures(scene);
    run(new FlippedBits(scene, keyCount));
  });
}

test("no seeded bit gives a wrong answer", () => {
  withBits((bits) => {
    const seeds = [...sharedNumbers(45)];
    const outcomes = seeds.map((seed) => bits.check(drawBit(new Random(seed), bits.fileBytes)));
    assert.ok(outcomes.includes("refused"));
  });
});

test("no page that has lost its last cells gives a wrong answer", () => {
  withBits((bits) => {
    const counts = bits.cellCountBits();
    for (const at of sharedNumbers(counts.length)) bits.check(counts[at] ?? 0);
  });
});

test("without the twins, such a page gives a wrong answer, and the check notices it", () => {
  withScene((scene) => {
    const bits = new FlippedBits(scene, keyCount, 6);
    assert.throws(() => bits.cellCountBits().map((bit) => bits.check(bit)), /wrong answer/);
  });
});

test("a write version or a schema format that SQLite does not know is damage", () => {
  withBits((bits) => {
    for (const byte of [18, 47]) assert.is(bits.check(8 * byte + 4), "refused");
  });
});

test("a list of keys verifies the content type of a row, whether its value is small or large", () => {
  for (const bytes of [1, 100_000]) {
    withScene((scene) => {
      useAllFeatures(scene);
      scene.put("k", new Uint8Array(bytes), "some/type");
      flip(scene, "some/type");
      assert.throws(
        () => scene.keys({ keysOnly: true }),
        (error: unknown) => error instanceof StateDamaged,
      );
    });
  }
});

test.run();
