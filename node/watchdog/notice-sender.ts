/** Sends notices from the watchdog thread, each as the first half of a dialer's handshake (`server/replica/peers/handshake.ts`). */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type * as Tls from "node:tls";
import type { BlockNotice } from "../../server/protocol/block-notice.ts";
import {
  dialerLabel,
  encodeHello,
  encryptedVersion,
  Incoming,
  protocolVersion,
  nonceBytes,
  Transcript,
} from "../../server/replica/peers/handshake-bytes.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";
import type { Contacts } from "./watchdog-thread.ts";

export type BlockReport = Omit<BlockNotice, "clusterId" | "from">;
type Notice = BlockReport & Pick<Contacts, "clusterId" | "from">;

/** Maximum notices that wait for one peer, and the time limit of each. The peer may be blocked too. */
const [waitingMax, sendMsMax] = [8, 10_000];

export class NoticeSender {
  contacts: Contacts | null = null;
  /** By the id of the peer. Notices for one peer keep their order. */
  readonly #queues = new Map<number, { count: number; last: Promise<unknown> }>();

  tell(report: BlockReport): void {
    if (this.contacts === null) return;
    const { from, clusterId, peers } = this.contacts;
    const notice = { from, clusterId, ...report };
    for (const peer of peers) {
      const queue = this.#queues.get(peer.id) ?? { count: 0, last: Promise.resolve() };
      this.#queues.set(peer.id, queue);
      if (queue.count >= (report.labels.length > 0 ? 1 : waitingMax)) continue;
      queue.count++;
      queue.last = queue.last.then(() => this.#send(peer, notice)).then(() => queue.count--);
    }
  }

  /** If the connection fails, the notice is lost. */
  async #send({ host, port }: SocketAddress, notice: Notice): Promise<void> {
    const secret = this.contacts?.secret;
    const socket = connect({ host, port });
    let timer: ReturnType<typeof setTimeout> | undefined;
    await new Promise((resolve) => {
      timer = setTimeout(resolve, sendMsMax);
      socket.on("error", resolve).on("close", resolve);
      greet(socket, secret ? [secret] : [], notice).then(resolve, resolve);
    });
    clearTimeout(timer);
    socket.destroy();
  }
}

async function greet(plain: Socket, secrets: readonly Uint8Array[], notice: Notice): Promise<void> {
  const version = protocolVersion(secrets);
  const hello = encodeHello(version, randomBytes(nonceBytes));
  plain.write(hello);
  const transcript = new Transcript(secrets);
  transcript.add(hello);
  transcript.add(await readHello(plain));
  const socket = version >= encryptedVersion ? await encrypt(plain, transcript) : plain;
  socket.write(transcript.seal(dialerLabel, { notice }));
  await once(socket.on("error", () => {}).resume(), "close");
}

async function readHello(socket: Socket): Promise<Uint8Array> {
  const incoming = new Incoming();
  for (;;) {
    const [chunk] = (await once(socket, "data")) as [Uint8Array];
    if (!incoming.add(chunk)) throw new Error("more bytes than a hello has");
    const hello = incoming.takeHello();
    if (hello !== null) return hello;
  }
}

/** The peer has signed its certificate itself. The MAC covers the certificate. */
async function encrypt(socket: Socket, transcript: Transcript): Promise<Socket> {
  // The module is slow to load, and most threads never send a notice.
  const tls = require("node:tls") as typeof Tls;
  const secure = tls.connect({ socket, rejectUnauthorized: false, minVersion: "TLSv1.3" });
  await once(secure, "secureConnect");
  transcript.addCertificate(secure.getPeerCertificate().raw);
  return secure;
}
