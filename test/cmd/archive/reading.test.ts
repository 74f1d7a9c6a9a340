/** Restore, `verify` and `list` never say more than the archive has. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nameOfSegment } from "../../../cmd/archive/read/format.ts";
import { verifyArchive } from "../../../cmd/archive/verify.ts";
import { withWrittenArchive, type WrittenArchive } from "./written-archive.ts";

const check = (name: string, run: (written: WrittenArchive) => Promise<void>) =>
  test(name, withWrittenArchive(run));

/** Seconds of the times in a text, so that a pattern stays short. */
const brief = (text: string) => text.replaceAll(/1970-01-01T00:00:(\d\d)\.000Z/g, "$1s");

/** After the point at 2 s, the cluster is rolled back. The archive continues by index, as 1.0.0 does. */
async function joinHistories(written: WrittenArchive): Promise<void> {
  const { main } = written;
  await written.point(1_000);
  main.put("old", 1_500);
  await written.point(2_000);
  main.scene = written.emptyState();
  for (const ms of [3_000, 4_000, 5_000, 8_000]) main.put(`new/${ms}`, ms);
  main.entries.shift();
  await written.point(9_000);
}

check("a time between two joined histories is not restored", async (written) => {
  await joinHistories(written);
  for (const ms of [3_500, 6_000])
    assert.match(await written.restore(ms), /^error: .*revision 5 does not have the hash/);
  assert.match(
    await written.restore(undefined, { target: { kind: "revision", revision: 3 } }),
    /^error: /,
  );
  assert.match(await written.restore(2_000), /revision 2; hashes verified$/);
  assert.match(
    await written.restore(undefined, { target: { kind: "revision", revision: 2 } }),
    /verified$/,
  );
});

check("a listed time whose segments are lost is called lost", async (written) => {
  for (const ms of [1_000, 2_000, 3_000]) await written.point(ms);
  for (const sequence of [1, 2]) await written.archive.store.remove(nameOfSegment(sequence));
  assert.match(
    await written.restore(1_500),
    /^error: .* has lost the segments of keyspace default/,
  );
});

check("verify names the times of joined histories, also after a new base", async (written) => {
  await joinHistories(written);
  assert.match(brief(await written.verify()), /^1 [^]*to times after 02s\n[^]*--new-base/);
  written.main.base = null;
  await written.point(10_000);
  written.main.put("later", 10_500);
  await written.point(11_000);
  assert.match(
    brief(await written.verify()),
    /^1 .*verified\n[^]*to times after 02s and before 10s\n/,
  );
  assert.match(await written.restore(10_000), /verified$/);
  const quick = await written.verify(true);
  assert.match(quick, /^0 [^]*the earlier times were not rebuilt/);
  assert.not.match(quick, "the archive is whole");
});

check("verify finds a joined history that a new base hides at once", async (written) => {
  const { main } = written;
  await written.point(1_000);
  main.put("old", 1_500);
  await written.point(2_000);
  main.scene = written.emptyState();
  for (const ms of [3_000, 4_000]) main.put(`new/${ms}`, ms);
  main.entries.shift();
  main.base = null;
  await written.point(5_000);
  assert.match(brief(await written.verify()), /^1 [^]*to times after 02s and before 05s\n/);
  assert.match(await written.restore(4_500), /^error: /);
});

check(
  "verify accepts new bases, entries ahead of their point, and deleted keyspaces",
  async (written) => {
    const [{ main }, shop] = [written, written.create("shop")];
    for (let second = 1; second <= 9; second++) {
      for (const each of written.keyspaces) each.put(`k${second}`, second * 1_000 - 500);
      if (second % 2 === 0) await written.seal(second * 1_000 - 100);
      if (second % 4 === 0) main.base = null;
      if (second === 7) written.delete(shop);
      await written.point(second * 1_000);
    }
    assert.match(await written.verify(), /^0 .*hashes verified\nthe archive is whole: /);
    assert.match(
      await written.restore(5_700),
      /^.*default .*revision 7; .*\n.*shop .*revision 7; /,
    );
  },
);

check("a damaged keyspace is named, and the others are restored", async (written) => {
  const [shop, scratch] = [written.create("shop"), written.create("scratch")];
  await written.point(1_000);
  shop.put("a", 1_500);
  await written.point(2_000);
  await written.store.remove(`${scratch.base?.name}`);
  assert.match(
    await written.restore(),
    /^error: .*keyspace scratch cannot be restored, because base/,
  );
  const lost: string[] = [];
  const said = await written.restore(undefined, {
    ifLost: ({ keyspace }) => void lost.push(keyspace),
  });
  assert.equal([lost, said.match(/(?<=keyspace )\w+/g)], [["scratch"], ["default", "shop"]]);
  assert.match(
    await written.verify(),
    /^1 .*default .*\n.*shop .*\n[^]*newest state of keyspace scratch/,
  );
});

for (const fate of ["missing", "cold"])
  check(`a ${fate} segment costs only the keyspaces that need it`, async (written) => {
    const shop = written.create("shop");
    for (const ms of [1_000, 2_000, 3_000, 4_000]) {
      for (const each of written.keyspaces) each.put("a", ms - 500);
      if (ms === 3_000) shop.base = null;
      await written.point(ms);
    }
    if (fate === "cold") written.store.cold.add(nameOfSegment(2));
    else await written.store.remove(nameOfSegment(2));
    const lost: string[] = [];
    const said = await written.restore(undefined, {
      ifLost: ({ message }) => void lost.push(message),
    });
    assert.match(said, /^keyspace shop .*revision 5; hashes verified$/);
    assert.match(
      lost.join("\n"),
      /^.*keyspace default .*2\.kva is (?:missing|in the storage class GLACIER).*$/,
    );
  });

check("a restore that falls short of its time names the revisions to try", async (written) => {
  const { main } = written;
  await written.point(1_000);
  const [first, , last] = [1_100, 1_200, 1_300].map((ms) => main.put(`k${ms}`, ms));
  main.put("wrong", 10_300);
  // The cluster was down for 12 s, in which the time of the log stood still.
  await written.point(23_000, 11_000);
  const said = await written.restore(9_300);
  assert.match(
    said,
    new RegExp(`^warning: .* 8.3 s before .* --revision ${last} \\(.* is ${first}\\)\\n`),
  );
  const advised = await written.restore(undefined, {
    target: { kind: "revision", revision: Number(last) },
  });
  assert.match(advised, new RegExp(`^keyspace .*revision ${last}; hashes verified$`));
});

check("a restore that leaves out only later writes gives no warning", async (written) => {
  await written.point(1_000);
  written.main.put("wrong", 10_300);
  await written.point(23_000, 11_000);
  assert.match(await written.restore(9_300), /^keyspace default /);
});

check("list and verify name a gap, also one that has not ended", async (written) => {
  const { main } = written;
  await written.point(1_000);
  await written.point(2_000);
  main.put("lost", 2_500);
  main.beginGap();
  await written.seal(4_000);
  assert.match(
    brief(await written.verify()),
    /^1 [^]*problem: keyspace default has a gap since 02s, [^]*not whole/,
  );
  const { lines } = await verifyArchive(written.archive, { isJson: true, isQuick: true });
  assert.match(brief(lines.join()), '"gaps":[{"keyspace":"default","from":"02s","to":null}]');
  await written.point(5_000);
  assert.match(
    brief(await written.verify()),
    /^0 [^]*default has a gap from 02s to 05s\n.*but 1 gap: /,
  );
  assert.match(brief(await written.list()), /^0 [^]*gap: 02s to 05s\n/);
});

check(
  "a gap of another keyspace fails the restore, unless its loss is accepted",
  async (written) => {
    const shop = written.create("shop");
    await written.point(1_000);
    shop.beginGap();
    written.keyspaces = [written.main];
    await written.point(9_000);
    written.keyspaces.push(shop);
    await written.seal(9_100);
    assert.match(await written.restore(), /^error: .*lacks keyspace shop .*add --accept-loss$/);
    assert.match(await written.restore(undefined, { acceptsLoss: true }), /shop reached .*01.000Z/);
  },
);

check("the restore of one keyspace accepts a damaged end only with its time", async (written) => {
  const shop = written.create("shop");
  await written.point(1_000);
  shop.put("a", 1_500);
  await written.point(2_000);
  const ofShop = { keyspace: "shop", withOthers: false, acceptsLoss: true };
  const newest = await written.restore(undefined, ofShop);
  assert.match(newest, /^keyspace shop reached /);
  const refused = await written.restore(undefined, { ...ofShop, losses: ["its end is damaged"] });
  const [, time = ""] = /^error: its end is damaged; .* add --at (\S+)$/.exec(refused) ?? [];
  assert.is(await written.restore(Date.parse(time), ofShop), newest, refused);
});

/** Both keyspaces have a point in each second from 1 to 8. `default` gets a new base at 4 s, and `shop` after a gap at 6 s. */
async function writeEightSeconds(written: WrittenArchive): Promise<void> {
  const [{ main }, shop] = [written, written.create("shop")];
  for (let second = 1; second <= 8; second++) {
    for (const each of written.keyspaces) each.put("a", second * 1_000 - 500);
    if (second === 4) main.base = null;
    if (second === 6) shop.beginGap();
    if (second === 7) shop.base = null;
    await written.point(second * 1_000);
  }
}

for (const [lost, ofDefault, ofShop] of [
  ["segment 1", "04s to 08s", "06s to 08s"],
  ["segment 3", "01s to 02s, 04s to 08s", "01s to 02s, 06s to 08s"],
  ["segment 5", "01s to 04s", "01s to 04s, 06s to 08s"],
  ["base 1-0", "04s to 08s", "01s to 05s, 06s to 08s"],
  ["base 6-1", "01s to 08s", "01s to 05s, 07s to 08s"],
] as const)
  check(`without ${lost}, list shows the times that can be restored`, async (written) => {
    await writeEightSeconds(written);
    const [kind, number] = lost.split(" ");
    const base = (await written.store.list("base")).find((name) => name.includes(`0${number}-`));
    await written.store.remove(kind === "base" ? `base/${base}` : nameOfSegment(Number(number)));
    const said = brief(await written.list());
    assert.match(said, /^1 [^]*problem: 1 object is missing/);
    for (const [keyspace, wanted] of Object.entries({ default: ofDefault, shop: ofShop })) {
      const spans = [...said.matchAll(new RegExp(`^${keyspace} +((\\d+)s to (\\d+)s)$`, "gm"))];
      assert.is(spans.map(([, text]) => text).join(", "), wanted);
      for (const [, , from, to] of spans)
        for (const ms of [Number(from) * 1_000, Number(to) * 1_000 - 300, Number(to) * 1_000])
          assert.match(await written.restore(ms, { keyspace, withOthers: false }), /verified$/);
    }
  });

check("list and verify name lost times at the beginning and at the end", async (written) => {
  await writeEightSeconds(written);
  for (const sequence of [1, 2, 3, 6]) await written.store.remove(nameOfSegment(sequence));
  assert.match(
    brief(await written.list()),
    "default  lost: 01s to 04s\ndefault  04s to 05s\ndefault  lost: 05s to 08s\n",
  );
  assert.match(brief(await written.verify()), /default .* times before 04s\n.* times after 05s\n/);
});

check("list keeps an idle keyspace, and passes cold segments after a loss", async (written) => {
  const idle = written.create("idle");
  for (const ms of [1_000, 2_000, 3_000, 4_000, 5_000]) {
    if (ms === 2_000) idle.put("a", ms - 500);
    written.main.put("a", ms - 500);
    await written.point(ms);
  }
  await written.store.remove(nameOfSegment(4));
  assert.equal((await written.verify()).match(/\w+(?= cannot be restored to)/g), ["default"]);
  written.store.cold.add(nameOfSegment(3));
  assert.match(brief(await written.list()), /^1 .*\ndefault +01s to 02s\n.*\nidle +01s to 05s\n/);
  assert.match(
    await written.restore(undefined, { keyspace: "idle", withOthers: false }),
    /verified$/,
  );
});

for (const sql of [
  "UPDATE kv SET value = x'00' WHERE key = 'changed'",
  "UPDATE kv SET value = x'00' WHERE key = 'kept'",
  "DELETE FROM kv WHERE key = 'kept'",
  "DROP TABLE kv",
])
  check(`a base with a valid checksum costs only its keyspace after ${sql}`, async (written) => {
    const shop = written.create("shop");
    await written.point(1_000);
    for (const key of ["changed", "kept"]) shop.put(key, 1_500);
    [shop.base, shop.damagingSql] = [null, sql];
    await written.point(2_000);
    shop.put("changed", 2_500);
    await written.point(3_000);
    assert.match(await written.restore(), /^error: .*keyspace shop cannot be restored, .* base\//);
    const lost: string[] = [];
    const said = await written.restore(undefined, {
      ifLost: ({ keyspace }) => void lost.push(keyspace),
    });
    assert.equal([lost, said.match(/(?<=keyspace )\w+/g)], [["shop"], ["default"]]);
    [shop.base, shop.damagingSql] = [null, null];
    await written.point(4_000);
    assert.match(brief(await written.verify()), /^1 [^]*shop .* times after 01s and before 04s\n/);
    for (const ms of [1_000, 4_000]) assert.match(await written.restore(ms), /shop .*verified$/);
  });

check("an archive without a base is a problem", async (written) => {
  await written.seal(1_000);
  assert.match(await written.list(), /^1 [^]*problem: nothing can be restored/);
});

check("the keyspaces of one name are listed in the order of time", async (written) => {
  const first = written.create("s");
  await written.point(1_000);
  written.delete(first);
  written.create("s");
  await written.point(2_000);
  assert.equal(
    brief(await written.list())
      .split("\n")
      .slice(2),
    ["s        01s to 01s", "s        deleted, and created again", "s        02s to 02s"],
  );
});

check("cold segments matter only to the times that need them", async (written) => {
  const { main, store } = written;
  for (let second = 1; second <= 200; second++) {
    main.put("a", second * 1_000 - 500);
    if (second === 180) main.base = null;
    await written.point(second * 1_000);
    if (second > 5 && second < 180) store.cold.add(nameOfSegment(second));
  }
  assert.match(await written.restore(), /revision 201; hashes verified$/);
  assert.match(await written.restore(180_700), /revision 182; hashes verified$/);
  store.readCount = 0;
  assert.match(await written.restore(50_000), /^error: log\S+ is in the storage class GLACIER/);
  assert.ok(store.readCount < 100, `${store.readCount} reads`);
  store.cold.add(nameOfSegment(1));
  assert.match(await written.list(), /^0 /);
  assert.match(await written.verify(), /^1 .*hashes verified\n.*GLACIER.*\n.* not fully verified/);
});

check("a search finds a head before a cold one", async (written) => {
  for (let second = 1; second <= 9; second++) {
    written.main.put("a", second * 1_000 - 500);
    await written.point(second * 1_000);
  }
  written.store.cold.add(nameOfSegment(4));
  assert.match(await written.restore(2_700), /revision 4; hashes verified$/);
});

test.run();
