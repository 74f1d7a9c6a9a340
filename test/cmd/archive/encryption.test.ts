/** An encrypted archive with a wrong key, with foreign or changed objects, and the files of keys. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { newIdentity } from "../../../cmd/archive/key/age-key.ts";
import { WrongKey } from "../../../cmd/archive/key/archive-key.ts";
import { readArchiveKey } from "../../../cmd/archive/key/key-flag.ts";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import { encryptSegment } from "../../../cmd/archive/read/encrypted-segments.ts";
import { encodeSegment, nameOfSegment } from "../../../cmd/archive/read/format.ts";
import { firstToKeep, removeBefore } from "../../../cmd/archive/record/retention.ts";
import { must } from "../../../server/base/assert.ts";
import { scenario } from "../../e2e/scope.ts";
import { bytesOf, forgeries, forgeryNames } from "./forgeries.ts";
import { newKey } from "./sim/keys.ts";
import { withWrittenArchive, type WrittenArchive } from "./written-archive.ts";

const [key, otherKey] = [await newKey(), await newKey()];
const pathOf = ({ store }: WrittenArchive, name: string): string => join(store.location, name);

/** Four segments, and a base of `default` and of `shop`. */
function encryptedTest(name: string, run: (written: WrittenArchive) => Promise<void>): void {
  const filled = async (written: WrittenArchive): Promise<void> => {
    const shop = written.create("shop");
    for (const ms of [1_000, 2_000, 3_000, 4_000]) {
      for (const each of [written.main, shop]) each.put(`${each.name}-${ms}`, ms);
      await written.point(ms);
    }
    await run(written);
  };
  test(name, withWrittenArchive(filled, key));
}

const skipsDamaged = { ifLost: () => {} };

encryptedTest("it is restored, listed and verified with its key", async (written) => {
  assert.match(await written.restore(), /^keyspace default reached .*04.000Z.*\nkeyspace shop/);
  assert.match(await written.restore(2_500), /^keyspace default reached .*02.\d+Z/);
  assert.match(await written.list(), /^0 /);
  assert.match(await written.verify(), /^0 [^]*the archive is whole/);
});

encryptedTest("another key, or none, is no damage", async (written) => {
  for (const [given, message] of [
    [otherKey, /^error: .* is encrypted with another key; name that key with --key-file$/],
    [null, /^error: .* is encrypted; name its key with --key-file$/],
  ] as const) {
    written.archive = new Archive(written.store, given);
    assert.match(await written.restore(undefined, skipsDamaged), message);
    assert.instance(await written.verify().catch((error: unknown) => error), WrongKey);
    assert.instance(await written.list().catch((error: unknown) => error), WrongKey);
  }
});

test(
  "a key rejects a plain archive",
  withWrittenArchive(async (written) => {
    await written.point(1_000);
    written.archive = new Archive(written.store, key);
    assert.match(await written.restore(), /^error: .* is not encrypted; leave out --key-file/);
  }),
);

encryptedTest("no foreign segment is passed, skipped or deleted", async (written) => {
  const newest = await written.archive.head(4);
  for (const sequence of [1, 2, 4]) {
    const [name, head] = [nameOfSegment(sequence), await written.archive.head(sequence)];
    const [path, plain] = [pathOf(written, name), encodeSegment(head, [])];
    const own = readFileSync(path);
    const ofOtherCluster = encodeSegment({ ...head, clusterId: "f".repeat(32) }, []);
    for (const foreign of [
      plain,
      await encryptSegment(plain, otherKey),
      await encryptSegment(ofOtherCluster, key),
    ]) {
      writeFileSync(path, foreign);
      written.archive = new Archive(written.store, key);
      const said = await written.restore(undefined, skipsDamaged);
      assert.match(said, /^error: .*move the foreign ones away$/);
      assert.match(said, name);
      if (sequence !== 2) continue;
      for (const work of [
        () => firstToKeep(written.archive, newest, 2_500),
        () => removeBefore(written.archive, 2),
      ])
        assert.instance(await work().catch((error: unknown) => error), WrongKey);
    }
    writeFileSync(path, own);
    written.archive = new Archive(written.store, key);
  }
  assert.match(await written.verify(), /^0 /);
});

encryptedTest(
  "--keep deletes damaged objects, and none of another key or without one",
  async (written) => {
    const { archive, main, store } = written;
    const [base = ""] = (await store.list("base")).map((name) => `base/${name}`);
    const plainSegment = encodeSegment(await archive.head(2), []);
    const plainBase = await bytesOf(archive.partsOf(must(main.base, "it has a base")));
    const otherBase = await otherKey.encrypt({ bytes: plainBase.length, parts: [plainBase] });
    for (const each of written.keyspaces) each.base = null;
    await written.point(5_000);
    for (const [name, foreign] of [
      [nameOfSegment(2), [plainSegment, await encryptSegment(plainSegment, otherKey)]],
      [base, [plainBase, await bytesOf(otherBase.parts)]],
    ] as const) {
      for (const bytes of foreign) {
        writeFileSync(pathOf(written, name), bytes);
        assert.match(
          String(await removeBefore(archive, 5).catch(String)),
          `WrongKey: ${store.location}: ${name} `,
        );
        assert.ok(await store.read(name));
      }
      writeFileSync(pathOf(written, name), "damaged");
    }
    await removeBefore(archive, 5);
    assert.equal(
      [await Array.fromAsync(archive.sequences(0)), await store.read(base)],
      [[5], null],
    );
  },
);

encryptedTest("each changed object is named, and never restored as good", async (written) => {
  const bases = (await written.store.list("base")).map((name) => `base/${name}`);
  for (const [name = "", otherName = ""] of [
    bases,
    [2, 3].map(nameOfSegment),
    [4, 3].map(nameOfSegment),
  ]) {
    const path = pathOf(written, name);
    const [bytes, other] = [readFileSync(path), readFileSync(pathOf(written, otherName))];
    for (const forgery of forgeryNames) {
      const isPlaced = /flipped|cut/.test(forgery);
      for (const at of isPlaced ? [0, 40, 110, 190, 300, bytes.length - 1] : [0]) {
        writeFileSync(path, await forgeries[forgery]({ bytes, other, at, key }));
        const said = await written.restore();
        assert.ok(
          said.includes(name) && !/default reached .*04.000Z/.test(said),
          `${forgery} ${at}: ${said}`,
        );
      }
      const verdict = await written.verify().catch((error: Error) => `1 ${error.message}`);
      assert.ok(verdict.startsWith("1 ") && verdict.includes(name), `${forgery}: ${verdict}`);
    }
    writeFileSync(path, bytes);
  }
});

for (const [kind, own] of [
  ["an encrypted", key],
  ["a plain", null],
] as const) {
  test(
    `a location with only ${kind} base takes no other key`,
    withWrittenArchive(async (written) => {
      await written.point(1_000);
      await written.store.remove(nameOfSegment(1));
      for (const given of [key, otherKey, null]) {
        const end = await new Archive(written.store, given)
          .end(() => {})
          .catch((error: unknown) => error);
        assert.is(end instanceof WrongKey, given !== own);
      }
    }, own),
  );
}

scenario(
  "a file with a key is read as people save it, and no error prints the key",
  async (scope) => {
    const [identity, path] = [await newIdentity(), join(scope.temporaryDirectory(), "key")];
    const read = (content: string | Buffer) => {
      writeFileSync(path, content, { mode: 0o600 });
      return readArchiveKey(path).then((found) => found?.fingerprint, String);
    };
    const text = `# created: 2027-01-04T10:00:00Z\n# public key: age1qq\n${identity}\n`;
    const windows = `\uFEFF${text.replaceAll("\n", "\r\n")}`;
    const fingerprint = await read(identity);
    assert.match(String(fingerprint), /^[0-9a-f]{32}$/);
    for (const content of [text, windows, Buffer.from(windows, "utf16le"), `\n  ${identity}  \n\n`])
      assert.is(await read(content), fingerprint);
    for (const [content, message] of [
      ["", /has no key; name a file from kv secret --archive-key/],
      [`"${identity}"`, /has no key; .* without quotes/],
      ["age1qqqq", /has only a public key/],
      ["-----BEGIN AGE ENCRYPTED FILE-----", /is encrypted itself/],
      [text + text, /more than one key/],
      [identity.slice(0, -1), /has a damaged key/],
      [text.repeat(1_000), /too large/],
    ] as const) {
      const said = String(await read(content));
      assert.match(said, message);
      assert.not.match(said, identity.slice(20, 40));
    }
    assert.match(
      await readArchiveKey(identity).then(String, String),
      /--key-file is a key; name a file that contains it$/,
    );
    assert.match(await readArchiveKey("").then(String, String), /--key-file is empty/);
  },
);

test.run();
