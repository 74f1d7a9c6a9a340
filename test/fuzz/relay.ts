/** Two relays at work, which also get changed copies of their own messages. */

import { decodePeerMessage, PeerEncoder } from "../../server/replica/peers/peer-codec.ts";
import { RelayTrial } from "../server/relay-trial.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

/** No message makes a relay throw, or keeps an exchange open. If none was changed, the relay keeps all its promises. */
export async function checkRelay(tape: Tape): Promise<void> {
  const trial = new RelayTrial(1, () => (limit) => tape.below(limit));
  const mayForge = tape.once(2);
  trial.disturb(true);
  while (!tape.isAtEnd) {
    if (tape.once(8)) trial.strike();
    else if (mayForge && tape.once(2)) forge(trial, tape);
    else trial.send();
    await trial.run(tape.pick([3, 0, 10, 300]));
  }
  await trial.settle();
  if (!mayForge) trial.check();
}

function forge({ pair }: RelayTrial, tape: Tape): void {
  const content = pair.sent.at(-1 - tape.below(8));
  if (content === undefined) return;
  const { head } = new PeerEncoder().encode({ type: "relay", content });
  // A change of one late byte mostly keeps the session, and so reaches an exchange.
  const at = head.byteLength - 1 - tape.below(head.byteLength);
  const decoded = decodePeerMessage(tape.once(4) ? mutate(head, tape) : head.with(at, tape.byte()));
  if (!decoded.ok || decoded.message.type !== "relay") return;
  pair.executor.relay.receive(pair.caller.id, decoded.message);
  pair.caller.relay.receive(pair.executor.id, decoded.message);
}
