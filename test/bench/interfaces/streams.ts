/** The works with streams. A message is a string of JSON. */

import { json } from "../../../client/client.ts";
import { delivery, type Task, type Work } from "./task.ts";

const streamOf = ({ kv, name }: Task) => kv.stream(name, json<string>());
const create = (task: Task) => streamOf(task).create();
const append = (task: Task) => streamOf(task).append(task.value);
const appendAll = (task: Task) => task.atOnce(() => append(task));
const post = (task: Task) => task.ask("POST", `stream/${task.name}`, [task.value]);
const offsetOf = async (task: Task): Promise<string> => (await append(task)).offset;

async function readAll(task: Task): Promise<void> {
  for (let offset = "-1"; ;) {
    const response = await task.fetch(`stream/${task.name}?offset=${offset}`);
    await response.json();
    if (response.headers.has("Stream-Up-To-Date")) return;
    offset = response.headers.get("Stream-Next-Offset") ?? "";
  }
}

async function* messagesOf(task: Task, after: string): AsyncGenerator<string> {
  for await (const { messages } of streamOf(task).read({ after })) yield* messages;
}

export const streamWorks: Record<string, Work> = {
  append: {
    setUp: create,
    library: append,
    HTTP: post,
    words: ({ name, value }) => ["stream", "append", name, JSON.stringify(value)],
  },
  "load-stream": {
    kind: "bulk",
    setUp: create,
    library: appendAll,
    HTTP: (task) => task.atOnce(() => post(task)),
  },
  "read-stream": {
    kind: "bulk",
    setUp: appendAll,
    library: (task) => Array.fromAsync(streamOf(task).read({ live: false })),
    HTTP: readAll,
    words: ({ name }) => ["stream", "read", name],
  },
  follow: {
    library: delivery(append, async (task) => messagesOf(task, await offsetOf(task))),
    HTTP: delivery(append, async (task) =>
      task.deliveries(`stream/${task.name}?live=sse&offset=${await offsetOf(task)}`),
    ),
    commands: delivery(append, async (task) =>
      task.deliveries(["stream", "follow", task.name, "--after", await offsetOf(task)]),
    ),
  },
};
