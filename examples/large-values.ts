/** Stores, loads and removes values above 1 MiB, in parts. `docs/use/large-values.md` explains its keys. Copy this file into your project. */

import { connect, json } from "kv/client";

const kv = connect(["localhost:8001"]);
const partBytes = 1 << 20;
const uploadTime = "1h";
const cleanups = kv.jobs("{uploads}", json<{ file: string; upload: string }>());
const keyOf = (name: string) => {
  if (name === "") throw new Error("a value needs a name");
  return `file/${encodeURIComponent(name)}`;
};

async function store(name: string, value: Uint8Array) {
  const file = keyOf(name);
  const upload = `${file}/${crypto.randomUUID()}`;
  const whileOpen = () => kv.txn().when({ key: upload, exists: true });
  const ended = () => new Error(`the upload of ${name} has timed out, or the value was removed`);
  // In this order, no part can be written before its cleanup is added, or after it has run.
  await kv.put(upload, "", { ttl: uploadTime });
  await cleanups.add({ file, upload }, { delay: uploadTime });
  for (let at = 0; at < value.length; at += partBytes) {
    const key = `${upload}/${String(at).padStart(12, "0")}`;
    const part = whileOpen().do({ op: "put", key, value: value.subarray(at, at + partBytes) });
    if (!(await part.commit()).succeeded) throw ended();
  }
  for (;;) {
    const old = await kv.get(file);
    const swap = whileOpen()
      .when({ key: file, revision: old?.revision ?? 0 })
      .do({ op: "put", key: file, value: upload }, { op: "delete", key: upload });
    if (old) swap.do({ op: "deleteRange", prefix: old.text() });
    if ((await swap.commit()).succeeded) return;
    if (!(await kv.get(upload))) throw ended();
  }
}

async function load(name: string) {
  for (;;) {
    const current = await kv.get(keyOf(name));
    if (!current) return undefined;
    const parts = [];
    for await (const { value } of kv.list({ prefix: `${current.text()}/` })) parts.push(value);
    // If the value was replaced meanwhile, parts may be missing.
    if ((await kv.get(keyOf(name)))?.revision === current.revision) return Buffer.concat(parts);
  }
}

async function remove(name: string) {
  const key = keyOf(name);
  await kv
    .txn()
    .do({ op: "delete", key }, { op: "deleteRange", prefix: `${key}/` })
    .commit();
}

/** Deletes the parts of each upload that is not current after `uploadTime`. */
async function cleanUp(signal: AbortSignal) {
  await cleanups.work(
    async ({ value: { file, upload } }) => {
      const unused = kv.txn().when({ key: file, value: upload, not: true });
      await unused.do({ op: "deleteRange", prefix: upload }).commit();
    },
    { signal },
  );
}

const stop = new AbortController();
const cleaning = cleanUp(stop.signal);
await store("film", new Uint8Array(3_000_000));
await store("film", new Uint8Array(2_500_000));
console.log((await load("film"))?.length); // 2500000
await remove("film");
console.log(await kv.count({ prefix: "file/film" })); // 0
stop.abort();
await cleaning;
