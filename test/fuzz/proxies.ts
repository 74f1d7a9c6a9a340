/** A damaged `X-Forwarded-For` gives an IP address, and a damaged subnet is rejected or usable. */

import { Buffer } from "node:buffer";
import * as assert from "uvu/assert";
import { subnetIn, TrustedProxies } from "../../server/api/http/trusted-proxies.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

export function checkProxies(tape: Tape): void {
  const damaged = (text: string): string =>
    Buffer.from(mutate(Buffer.from(text), tape)).toString("latin1");
  const header = damaged("192.0.2.1, 2001:db8::1,10.0.0.2");
  const proxies = new TrustedProxies(["10.0.0.0/8"]);
  assert.match(proxies.clientOf("10.0.0.1", header), /^[\da-f.:]+$/i);
  assert.is(proxies.clientOf("192.0.2.9", header), "192.0.2.9");
  assert.is(proxies.clientOf("10.0.0.1", `${header}, 192.0.2.9`), "192.0.2.9");
  const subnet = damaged(tape.once(2) ? "10.0.0.0/8" : "fd00::/64");
  if (subnetIn(subnet) !== null)
    assert.is(new TrustedProxies([subnet]).clientOf("::1", null), "::1");
}
