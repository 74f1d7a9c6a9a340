/** The tar file of a backup: a reader finds each change outside the parts, and accepts only contents that it can restore. */

import { crc32 } from "node:zlib";
import * as assert from "uvu/assert";
import { keyspaceNameForm } from "../../server/state/catalog/catalog.ts";
import {
  tarLayout,
  readTar,
  type TarContents,
  type TarLayout,
} from "../../storage/snapshots/backup-tar.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

function drawContents(tape: Tape): TarContents {
  const keyspaces = Array.from({ length: 1 + tape.below(3) }, (_, at) => ({
    ...{ id: at + 1, name: `k${at}`, replicas: 3, maxBytes: null, createdMs: 5 },
    zones: tape.once(2) ? null : ["a"],
    ...(tape.below(2) === 0
      ? { shardBytes: [tape.below(1_100)] }
      : { shardDepth: 2, shardBytes: [tape.below(1_100), tape.below(1_100)] }),
  }));
  const defaultBytes = tape.once(2) ? null : tape.below(1_100);
  return { clusterId: "c".repeat(32), createdMs: 1e12, defaultBytes, keyspaces };
}

export const bytesOfTar = ({ frames, parts }: TarLayout): Uint8Array =>
  new Uint8Array(
    Buffer.concat(
      frames.flatMap((frame, at) => [frame, Buffer.alloc(parts[at]?.bytes ?? 0, at + 1)]),
    ),
  );

/** Returns the reason if the bytes are rejected. */
export function tarIn(bytes: Uint8Array): TarLayout | string {
  const read = (offset: number, target: Uint8Array): number => {
    const found = bytes.subarray(offset, offset + target.length);
    target.set(found);
    return found.length;
  };
  try {
    return readTar({ path: "backup", size: () => bytes.length, read });
  } catch (error) {
    if (error instanceof StateDamaged) return error.detail;
    throw error;
  }
}

export function checkTar(tape: Tape): void {
  const layout = tarLayout(drawContents(tape));
  const whole = bytesOfTar(layout);
  assert.equal(tarIn(whole), layout);
  const found = tarIn(mutate(whole, tape));
  if (typeof found !== "string")
    assert.equal([found.contents, found.parts], [layout.contents, layout.parts]);
}

const strange = [
  null,
  -1,
  0,
  0.5,
  2 ** 53,
  "",
  "default",
  "../x",
  "k0",
  [],
  [[]],
  [null],
  {},
  true,
];

/** One field is wrong, and the checksum is right. */
export function checkTarContents(tape: Tape): void {
  const contents = drawContents(tape);
  const holder = tape.pick<object>([contents, contents.keyspaces, ...contents.keyspaces]);
  Object.assign(holder, { [tape.pick(Object.keys(holder))]: tape.pick<unknown>(strange) });
  const fields = { format: 5, ...contents };
  const text = `${JSON.stringify({ ...fields, checksum: crc32(JSON.stringify(fields)) })}\n`;
  const header = Buffer.alloc(512);
  header.write(text.length.toString(8).padStart(11, "0"), 124);
  const verdict = tarIn(Buffer.concat([header, Buffer.from(text)]));
  if (verdict === "kv-backup.json is invalid") return;
  assert.is(verdict, "its end is missing");
  const { parts } = tarLayout(contents);
  assert.is(new Set(parts.map(({ keyspace, shard }) => `${keyspace} ${shard}`)).size, parts.length);
  for (const { keyspace, bytes } of parts)
    assert.ok(keyspaceNameForm.test(keyspace) && Number.isSafeInteger(bytes) && bytes >= 0);
}
