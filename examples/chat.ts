/** A chat room: a list that grows, and calls from the same program. */

import { object, serve } from "kv/service";

interface Message {
  readonly who: string;
  readonly text: string;
  readonly at: number;
}

const room = object(
  "room",
  { count: 0 },
  {
    say({ state, rows, now }, who: string, text: string) {
      const message: Message = { who, text, at: now };
      rows.set(String(++state.count).padStart(9, "0"), message);
      return state.count;
    },
    last: ({ rows }, count: number = 20) =>
      rows.list<Message>({ limit: count, reverse: true }).map(([, message]) => message),
  },
);

const node = await serve([room]);
if (node.id === 1) {
  const lobby = node.get(room, "lobby");
  await lobby.say("ada", "is the room open?");
  for (const { who, text } of await lobby.last(5)) console.log(`${who}: ${text}`);
}
