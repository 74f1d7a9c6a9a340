/** `/v1/trace` and `trace`: the way of a write through the cluster. */

import { plainJson, plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { keyWord, valueField } from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { CommandStore } from "../../store/command-store.ts";
import type { Result } from "../../store/failure.ts";
import { documented, needsWord, withTraits } from "../../store/field.ts";
import { contentTypeOf } from "../../store/format/content-type.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { traceJson, type WriteTrace, type TraceStep } from "../../store/trace.ts";
import { writeRevisionField } from "./fields.ts";
import { unreachable } from "../../base/assert.ts";
import { renderKey, renderLine } from "../../store/format/terminal-text.ts";

const traceReply = (trace: WriteTrace) => reply(() => renderTrace(trace), trace);

const tracedRevision = withTraits(documented(writeRevisionField, "The revision of the write."), {
  segment: "rest",
  badWord: () => [
    "trace needs the revision of a write, or a new write",
    "use REVISION, put KEY VALUE, del KEY",
  ],
});

const showTrace = operation({
  id: "trace",
  summary: "The way of a write through the cluster: which node did what, and when",
  route: "GET /v1/trace/{revision}",
  scope: "keyspace",
  shardBy: ({ revision }) => ({ revision }),
  path: { revision: tracedRevision },
  ignoresParameters: "ofKeys",
  answer: plainKind("The steps of all nodes on one time line.", traceJson),
  errors: { 410: "The nodes do not remember the write any more." },
  async run({ store }, { revision }) {
    const found = await store.trace(revision);
    return found.ok ? plainJson(found.trace) : found;
  },
  command: { name: "trace", reply: traceReply },
});

async function traceOf(store: CommandStore, written: Result<{ readonly revision: number }>) {
  if (!written.ok) return written;
  const { revision } = written;
  const sent = await sendOperation(store, showTrace, { revision });
  if (sent.ok) return traceReply(sent.answer);
  const detail = `the write is done, with revision ${revision}, but its trace is missing: ${sent.detail}`;
  return { ...sent, detail };
}

const tracedValue = withTraits(valueField, { missingWord: needsWord("a value after the key") });

const tracePut = ownCommand({
  name: "trace put",
  help: "Store a value, and show its trace",
  fields: { key: keyWord, value: tracedValue },
  words: ["key", "value"],
  isWrite: true,
  run: async (store, { key, value }) =>
    traceOf(store, await store.put(key, value, { contentType: contentTypeOf(value) })),
});

const traceDelete = ownCommand({
  name: "trace del",
  help: "Delete a key, and show its trace",
  fields: { key: keyWord },
  words: ["key"],
  isWrite: true,
  run: async (store, { key }) => traceOf(store, await store.delete(key)),
});

export const traceDeclarations: readonly Declaration[] = [
  {
    family: "trace",
    usage: "trace REVISION",
    help: "Show what each node did for a write, and when",
    example: "trace put greeting hello",
    inShell: {
      usage: "trace <revision> [...words]",
      help: "Show what each node did for a write, and when; put and del write first",
      group: "cluster",
    },
    subject: "key",
    checkWith: "get",
  },
  // The command without an action is last, because it matches every line.
  tracePut,
  traceDelete,
  showTrace,
];

/** A larger error of a time is shown. */
const exactMs = 1;

/** Renders the way of a write through the cluster: one line for each step. */
export function renderTrace(trace: WriteTrace): string {
  const { revision, term, leader, keys, tookMs, steps, missing } = trace;
  const what = [trace.operation ?? "entry", ...keys.map(renderKey)].join(" ");
  const took = tookMs === null ? "" : `, ${tookMs.toFixed(2)} ms`;
  const nodes = new Map(
    steps.map(({ node }) => [node, `node ${node}${node === leader ? " (leader)" : ""}`]),
  );
  const nodeWidth = Math.max(...[...nodes.values()].map(({ length }) => length));
  const times = steps.map(renderTime);
  const timeWidth = Math.max(...times.map(({ length }) => length));
  const lines = steps.map((step, at) => {
    const node = (nodes.get(step.node) ?? "").padEnd(nodeWidth);
    return `  ${(times[at] ?? "").padStart(timeWidth)}  ${node}  ${renderStep(step)}`;
  });
  return [
    `${renderLine(what)}: revision ${revision}, term ${term}, leader ${leader}${took}`,
    ...lines,
    ...missing.map((id) => `node ${id} does not answer, or does not remember this write`),
  ].join("\n");
}

function renderTime({ atMs, errorMs = 0 }: TraceStep): string {
  return errorMs > exactMs ? `about ${atMs.toFixed(0)} ms` : `${atMs.toFixed(2)} ms`;
}

function renderStep({ step, to }: TraceStep): string {
  switch (step) {
    case "forwarded":
      return `passed on to node ${to}`;
    case "sent":
      return `sent to node ${to}`;
    case "written":
      return "written";
    case "synced":
      return "synced to disk";
    case "acknowledged":
      return `acknowledged to node ${to}`;
    case "committed":
      return "committed: a majority has it";
    case "applied":
      return "applied";
    case "answered":
      return "answered";
    default:
      return unreachable(step);
  }
}
