/**
 * A chat whose replies are written by a job. A reply continues after a reload, and begins again if its worker dies.
 *
 *   node examples/resumable-chat.ts web       the page, at http://localhost:3000
 *   node examples/resumable-chat.ts worker    start several, and kill the one that writes
 *
 * `KV_ENDPOINTS` names the nodes. `MODEL_URL` names a model that streams text for a posted question. The chat has no login, so the
 * server listens only on this machine.
 */

import { createServer } from "node:http";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { setTimeout } from "node:timers/promises";
import { connect, json } from "kv/client";

interface Message {
  /** A question and its answer have the id of their job. */
  readonly id: string;
  readonly role: "question" | "answer";
  readonly text: string;
}

const { KV_ENDPOINTS = "localhost:8001,localhost:8002,localhost:8003" } = process.env;
const { MODEL_URL, PORT = "3000" } = process.env;

const kv = connect(KV_ENDPOINTS.split(","));
const chat = kv.stream("chat/messages", json<Message>(), { keep: "30d" });
const questions = kv.jobs("chat/questions", json<string>());
/** The chat keeps the whole answer, so a reply may expire. */
const replyTo = (id: string) => kv.stream(`chat/replies/${id}`, json<string>(), { ttl: "1h" });

// ------------------------------------------------------------------ the worker

async function* model(question: string, signal: AbortSignal): AsyncGenerator<string> {
  if (MODEL_URL === undefined) {
    for (let left = 40; left > 0; left--) yield setTimeout(250, `${question} `, { signal });
    return;
  }
  const { ok, status, body } = await fetch(MODEL_URL, { method: "POST", body: question, signal });
  if (!ok || body === null) throw new Error(`the model has responded with status ${status}`);
  yield* body.pipeThrough(new TextDecoderStream());
}

const work = () =>
  questions.work(
    (job) =>
      job.step("answer", async (tx) => {
        const reply = await job.output(replyTo(job.id));
        let answer = "";
        for await (const chunk of model(job.value, job.signal)) {
          reply.write(chunk);
          answer += chunk;
        }
        tx.append(chat, { id: job.id, role: "answer", text: answer });
      }),
    { concurrency: 20, ttl: "5s" },
  );

// ------------------------------------------------------------------ the page

const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>Chat</title>
<main></main>
<form><input name="question" aria-label="Question" required> <button>Ask</button></form>
<script type="module">
  const [main, form] = ["main", "form"].map((name) => document.querySelector(name));

  // An EventSource resumes by itself. It closes if its stream has restarted or is gone.
  function follow(url, reader) {
    const source = new EventSource(url);
    source.addEventListener("data", ({ data }) => JSON.parse(data).forEach(reader.show));
    source.addEventListener("control", ({ data }) => JSON.parse(data).streamClosed && source.close());
    source.onerror = async () => {
      if (source.readyState !== EventSource.CLOSED) return;
      const response = await fetch(url, { method: "HEAD" }).catch(() => null);
      if (response?.status === 404) return reader.fail();
      reader.clear();
      setTimeout(() => follow(url, reader), 500);
    };
  }

  const line = (className, textContent, id = "") =>
    Object.assign(document.createElement("p"), { className, textContent, id });

  function followReply(id, reply) {
    if (!reply.isConnected) return;
    follow("/replies/" + id, {
      show: (chunk) => reply.append(chunk),
      clear: () => reply.replaceChildren(),
      fail: () => reply.replaceChildren("The reply has failed."),
    });
  }

  follow("/messages", {
    show({ id, role, text }) {
      if (role === "answer") return document.getElementById(id)?.replaceWith(line(role, text));
      const reply = line("reply", "", id);
      main.append(line(role, text), reply);
      // After a reload, the same batch may have the answer.
      setTimeout(() => followReply(id, reply));
    },
    clear: () => main.replaceChildren(),
    fail: () => main.replaceChildren("The chat was deleted."),
  });

  form.onsubmit = async (event) => {
    event.preventDefault();
    const { ok } = await fetch("/messages", { method: "PUT", body: form.question.value });
    if (ok) form.reset();
  };
</script>`;

// ------------------------------------------------------------------ the web server

/** A real application checks here that the user may use the chat. */
async function route(request: Request): Promise<Response> {
  const { pathname } = new URL(request.url);
  const [, replyId] = /^\/replies\/([\w-]+)$/.exec(pathname) ?? [];
  if (replyId !== undefined) return replyTo(replyId).respond(request);
  if (pathname !== "/messages")
    return new Response(page, { headers: { "Content-Type": "text/html" } });
  // Other sites cannot send a PUT.
  if (request.method !== "PUT") return chat.respond(request);
  const [id, question] = [crypto.randomUUID(), await request.text()];
  await kv.transact((tx) => {
    tx.append(chat, { id, role: "question", text: question });
    tx.add(questions, question, { id, retry: ["1s", "5s"], output: replyTo(id) });
  });
  return new Response(null, { status: 204 });
}

/** Frameworks such as Hono and Next.js do this conversion for you. */
const server = createServer((incoming, outgoing) => {
  const respond = async (): Promise<void> => {
    const { method = "GET", url = "/", headers } = incoming;
    const body = method === "PUT" ? await text(incoming) : null;
    const left = new AbortController();
    outgoing.on("close", () => left.abort());
    const init = { method, headers: headers as HeadersInit, body, signal: left.signal };
    const response = await route(new Request(`http://localhost${url}`, init));
    outgoing.writeHead(response.status, Object.fromEntries(response.headers));
    await pipeline(Readable.from(response.body ?? []), outgoing);
  };
  respond().catch((error: unknown) => {
    if (outgoing.headersSent) return;
    console.error(error);
    outgoing.writeHead(500).end();
  });
});

if (process.argv[2] === "worker") await work();
else {
  await chat.create();
  server.listen(Number(PORT), "127.0.0.1", () => console.log(`open http://localhost:${PORT}`));
}
