/** The program of the watchdog thread, and what it shares with the thread of the node (`watchdog.ts`). */

import { labelsBytesMax, noticeMs, type EndedRun } from "../../server/protocol/block-notice.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";
import { readMarginMs } from "./interruption.ts";

export const tickMs = 100;

/** The places in the shared `Int32Array`. */
export const cell = {
  /** Changes whenever the thread of the node shows that it is not blocked. */
  progress: 0,
  /** The bytes in the label of the running method. 0 if no method runs. */
  labelBytes: 1,
  /** The number of the job whose code runs. 0 if that is unknown. */
  job: 2,
  /** The `progress` of the run that the watchdog may end, or `ending`, or 0. */
  armed: 3,
  limitMs: 4,
  /** The length of the name of the running method, with which its label begins. */
  methodLength: 5,
  isPending: 6,
} as const;
export const ending = -1;

export interface ThreadData {
  readonly cells: Int32Array;
  /** The label of the running method, in UTF-8. */
  readonly label: Uint8Array;
  /** Evaluates to the number of the job whose code runs. Null if the runtime cannot evaluate it in a blocked thread. */
  readonly jobExpression: string | null;
  /** A block is written to standard error after this time. */
  readonly printMs: number;
  readonly isJson: boolean;
}

/** Where notices go. */
export interface Contacts {
  readonly from: number;
  readonly clusterId: string;
  readonly peers: readonly (SocketAddress & { readonly id: number })[];
  readonly secret: Uint8Array | null;
}

export type ThreadMessage =
  | { readonly contacts: Contacts }
  | { readonly ended: EndedRun }
  /** Without a label, the job has ended. */
  | { readonly job: number; readonly label?: string };

/** Maximum notices that wait for one peer, and the time limit of each. The peer may be blocked too. */
const [waitingMax, sendMsMax] = [8, 10_000];

/** `send` is the first half of a dialer's handshake (`server/replica/peers/handshake.ts`). Notices for one peer keep their order. */
const sending = `
const { createHash, createHmac, randomBytes } = require("node:crypto");
const { once } = require("node:events");
const lines = new Map();
let contacts = { peers: [] };

async function greet(socket, secret, body) {
  const hello = Buffer.concat([Buffer.from("kvPR"), Buffer.of(0, secret ? 3 : 2), randomBytes(16)]);
  socket.write(hello);
  let theirs = Buffer.of();
  while (theirs.length < hello.length) theirs = Buffer.concat([theirs, ...(await once(socket, "data"))]);
  const mac = createHmac("sha256", secret ?? Buffer.of()).update("kv dialer\\n").update(hello).update(theirs);
  if (secret) {
    socket = require("node:tls").connect({ socket, rejectUnauthorized: false, minVersion: "TLSv1.3" });
    await once(socket, "secureConnect");
    mac.update(createHash("sha256").update(socket.getPeerCertificate().raw).digest());
  }
  const json = Buffer.from(JSON.stringify(body));
  const signed = Buffer.concat([Buffer.of(json.length >> 8, json.length & 0xff), json]);
  socket.write(Buffer.concat([signed, mac.update(signed).digest()]));
  await once(socket.on("error", () => {}).resume(), "close");
}

function send({ host, port }, notice) {
  const socket = require("node:net").connect({ host, port });
  let timer;
  return new Promise((resolve) => {
    timer = setTimeout(resolve, ${sendMsMax});
    socket.on("error", resolve).on("close", resolve);
    greet(socket, contacts.secret, { notice }).then(resolve, resolve);
  }).then(() => {
    clearTimeout(timer);
    socket.destroy();
  });
}

function tell(block) {
  const notice = { from: contacts.from, clusterId: contacts.clusterId, ...block };
  for (const peer of contacts.peers) {
    const line = lines.get(peer.id) ?? { count: 0, last: Promise.resolve() };
    lines.set(peer.id, line);
    if (line.count >= (block.labels.length > 0 ? 1 : ${waitingMax})) continue;
    line.count++;
    line.last = line.last.then(() => send(peer, notice)).then(() => line.count--);
  }
}
`;

/**
 * A late tick counts at most double, so a pause of the whole process is no block. `inspect` connects for each question, because
 * Node.js prints a message if the process exits with a connected session.
 */
const watching = `
const { parentPort, workerData } = require("node:worker_threads");
const { cells, label, jobExpression, printMs, isJson } = workerData;
const jobs = new Map();
const over = { blockedMs: 0, labels: [], cause: "known" };
const newBlock = (progress) => ({ progress, ms: 0, toldMs: 0, job: 0, isAsking: false, isPrinted: false });
let block = newBlock(0);
let tickedMs = performance.now();

function print(message) {
  const time = new Date().toISOString();
  const line = isJson ? JSON.stringify({ time, level: "warn", message }) : time + " WARN  " + message;
  try {
    require("node:fs").writeSync(2, line + "\\n");
  } catch {}
}

function inspect(method, params, done) {
  try {
    const session = new (require("node:inspector").Session)();
    session.connectToMainThread();
    session.post(method, params, (error, answer) => {
      session.disconnect();
      done(error, answer);
    });
  } catch (error) {
    done(error);
  }
}

function firstThatFit(labels) {
  let room = ${labelsBytesMax};
  return labels.filter((each) => (room -= Buffer.byteLength(JSON.stringify(each)) + 1) > 0);
}

function tellEnded({ served = [], ...run }) {
  tell({ ...over, ended: { ...run, served: firstThatFit(served.toReversed()).toReversed() } });
}

function culprits() {
  const bytes = Atomics.load(cells, ${cell.labelBytes});
  if (bytes > 0) {
    const text = Buffer.from(label.slice(0, bytes)).toString();
    const method = text.slice(0, Atomics.load(cells, ${cell.methodLength}));
    return { labels: [text], cause: "known", run: { method, isPending: Atomics.load(cells, ${cell.isPending}) > 0 } };
  }
  const known = jobs.get(Atomics.load(cells, ${cell.job}) || block.job);
  if (known !== undefined) return { labels: [known], cause: "known" };
  const labels = firstThatFit([...jobs.values()]);
  return { labels, cause: labels.length === jobs.size ? "listed" : "unlisted" };
}

function askForJob(asked) {
  asked.isAsking = true;
  inspect("Runtime.evaluate", { expression: jobExpression }, (_, answer) => {
    asked.isAsking = false;
    asked.job = answer?.result?.value ?? 0;
  });
}

function endRun() {
  inspect("Runtime.terminateExecution", {}, (error) => {
    if (!error) return;
    Atomics.store(cells, ${cell.armed}, 0);
    print("a method has exceeded its time limit, and cannot be ended: " + error.message);
  });
}

function tick() {
  const passedMs = Math.min(performance.now() - tickedMs, ${2 * tickMs});
  tickedMs = performance.now();
  const progress = Atomics.load(cells, ${cell.progress});
  const isInMethod = Atomics.load(cells, ${cell.labelBytes}) > 0;
  if (progress !== block.progress || (!isInMethod && jobs.size === 0)) {
    if (block.toldMs > 0) tell(over);
    block = newBlock(progress);
    return;
  }
  block.ms += passedMs;
  const isArmed = isInMethod && progress > 0 && Atomics.load(cells, ${cell.armed}) === progress;
  const isLate = isArmed && block.ms >= Atomics.load(cells, ${cell.limitMs});
  if (isLate && Atomics.compareExchange(cells, ${cell.armed}, progress, ${ending}) === progress)
    setTimeout(endRun, ${readMarginMs});
  if (block.ms < block.toldMs + ${noticeMs - tickMs / 2}) return;
  block.toldMs = block.ms;
  const { labels, cause, run } = culprits();
  tell({ blockedMs: Math.round(block.ms), labels, cause, run });
  if (!isInMethod && jobExpression !== null && !block.isAsking) askForJob(block);
  if (block.isPrinted || block.ms < printMs) return;
  block.isPrinted = true;
  print("this node is blocked " + (cause === "known" ? "by " : "while it runs ") + labels.join(", "));
}

parentPort.on("message", (message) => {
  if (message.contacts) contacts = message.contacts;
  else if (message.ended) tellEnded(message.ended);
  else if (message.label) jobs.set(message.job, message.label);
  else jobs.delete(message.job);
});
setInterval(tick, ${tickMs});
parentPort.postMessage(null);
`;

export const threadProgram: string = `const { Buffer } = require("node:buffer");${sending}${watching}`;
