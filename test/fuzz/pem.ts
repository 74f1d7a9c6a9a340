/** A bundle that ends within a certificate is rejected. A damaged bundle is rejected, or all its certificates can be read. */

import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";
import * as assert from "uvu/assert";
import { UsageError } from "../../node/process/exit.ts";
import { requireWholePem } from "../../node/process/reloaded-files.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

function isAccepted(text: string): boolean {
  try {
    requireWholePem(text, "the file");
    return true;
  } catch (error) {
    assert.instance(error, UsageError);
    return false;
  }
}

export function checkPem(tape: Tape): void {
  // A new certificate would have a random key, so a tape could not be replayed.
  const lines = rootCertificates.slice(0, 1 + tape.below(3)).join("\n");
  const bundle = tape.once(2) ? lines : lines.replaceAll("\n", "\r\n");
  assert.ok(isAccepted(`# A comment\n${bundle}`));
  const start = bundle.slice(0, tape.below(bundle.length));
  assert.is(isAccepted(start), start.trimEnd().endsWith("-----END CERTIFICATE-----"));
  const damaged = Buffer.from(mutate(Buffer.from(bundle), tape)).toString();
  if (!isAccepted(damaged)) return;
  for (const [each] of damaged.matchAll(/-----BEGIN CERTIFICATE.*?(?:END CERTIFICATE-----|$)/gs))
    assert.ok(new X509Certificate(each).validTo);
}
