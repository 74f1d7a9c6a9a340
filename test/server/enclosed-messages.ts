/** Each message that travels in `ask` or `answer`, in the format of the released versions. */

import type { Answer, Ask } from "../../server/protocol/peer-message.ts";
import type { EnclosedMessage } from "../../server/replica/loop/enclosed-message.ts";
import { baseline } from "../../server/state/features/known-features.ts";

type Sample = readonly [EnclosedMessage["type"], Ask | Answer];

export function ask(requestId: number, text: string): Ask {
  return { type: "ask", requestId, body: new TextEncoder().encode(text) };
}

export function answer(requestId: number, text: string): Answer {
  return { ...ask(requestId, text), type: "answer" };
}

export const pulse = answer(
  0,
  '{"pendingMs":0,"overtakenMs":0,"longestSyncMs":0,"longestLoopMs":0,"slowSyncMs":0,"usualSyncMs":null,"slowLoopMs":0,"usualLoopMs":null,"lacksRoom":false,"silent":[],"late":[],"alertMs":0,"afterMs":null,"wallMs":25,"wantsPulse":true}',
);

/** Recorded from a simulated group. */
export const recorded: readonly Sample[] = [
  ["compare", ask(0, '{"kind":"compare","index":2}')],
  ["marks", ask(0, '{"kind":"marks","index":2,"marks":{"history":0,"state":0},"isDoubted":false}')],
  [
    "verdict",
    ask(0, '{"kind":"verdict","index":2,"marks":{"history":0,"state":0},"differing":[2]}'),
  ],
  [
    "allowance",
    ask(
      0,
      '{"kind":"allowance","room":"full","allowance":{"dataBytes":0,"usableBytes":0},"hasLeft":false}',
    ),
  ],
  ["leave", ask(0, '{"kind":"leave","term":1,"isSuspended":true}')],
  ["barrier", ask(7, '{"kind":"barrier","revision":2}')],
  ["passed", answer(7, '{"kind":"passed"}')],
  ["trace", ask(7, '{"kind":"trace","at":2}')],
  ["transfer", ask(7, '{"kind":"transfer","to":1}')],
  ["change", ask(7, '{"kind":"change","change":{"kind":"remove","id":2},"revision":99}')],
  [
    "traceRecord",
    answer(
      7,
      '{"record":{"term":1,"leader":1,"times":{"asked":405,"written":405,"synced":405,"applied":408,"answered":408},"peers":[{"id":2,"sent":406,"accepted":408},{"id":3,"sent":406,"accepted":408}]},"arrivedMs":2406,"sentMs":2406}',
    ),
  ],
  [
    "clusterAnswer",
    answer(
      7,
      '{"ok":true,"configuration":{"revision":0,"members":[{"id":1,"role":"voter","raft":"raft-1:1","http":"http-1:1","incarnation":"1"},{"id":2,"role":"voter","raft":"raft-2:1","http":"http-2:1","incarnation":"2"},{"id":3,"role":"voter","raft":"raft-3:1","http":"http-3:1","incarnation":"3"}],"retired":[],"successors":[],"features":' +
        JSON.stringify(baseline) +
        "}}",
    ),
  ],
  [
    "clusterAnswer",
    answer(
      7,
      '{"ok":false,"code":"condition_failed","detail":"the members have changed since they were listed; list them again, and repeat the change if it still applies","outcome":"not_applied","revision":0}',
    ),
  ],
];

export const ofHistory = [
  '{"kind":"want","round":1,"through":20}\n',
  '{"kind":"offer","round":1,"offer":{"id":2,"floor":0,"segments":[{"after":0,"bytes":9,"wallMs":5}]}}\n',
  '{"kind":"read","offerId":2,"segment":0,"offset":0}\n',
  '{"kind":"part","offerId":2,"segment":0,"offset":0}\ntwo\nlines',
  '{"kind":"askFloor","id":3}\n',
  '{"kind":"floor","id":3,"floor":20}\n',
  '{"kind":"copying","onlySource":1}\n',
  '{"kind":"idle"}\n',
].map((text): Sample => ["history", ask(0, `history ${text}`)]);

export const samples: readonly Sample[] = [
  ...recorded,
  ...ofHistory,
  ["enable", ask(7, '{"kind":"enable","feature":"keyspaces"}')],
  ["verdict", ask(0, '{"kind":"verdict","index":2,"marks":null,"differing":[1,2]}')],
  ["traceRecord", answer(7, '{"record":null,"arrivedMs":1,"sentMs":2}')],
  ["clusterAnswer", answer(7, "null")],
];
