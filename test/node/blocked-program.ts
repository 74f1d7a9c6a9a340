/** Blocks in a method for ever. Its watchdog tells the peer whose port and secret are the arguments. */

import { ThreadWatchdog } from "../../node/watchdog/watchdog.ts";

const [port, secretText] = process.argv.slice(2);
const peers = [{ id: 2, host: "127.0.0.1", port: Number(port) }];
const secret = new TextEncoder().encode(secretText);
const watchdog = new ThreadWatchdog({
  contacts: () => ({ from: 1, clusterId: "c", peers, secret }),
  printMs: Infinity,
  isJson: false,
  warn: console.error,
});
await watchdog.start();
watchdog.method({ method: "a.b", label: "a.b of c", timeoutMs: Infinity, isPending: false }, () =>
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0),
);
