/** The events of one job as a table, with a bar for each of them on one axis of time. */

import { h, nameCell, setText, type LiveRow } from "./dom.ts";
import { durationText, instantText, timeText } from "./format.ts";
import type { JobEvent } from "./job-events.ts";
import { outcomeCell, type ShownTable } from "./job-steps.ts";
import { listTable, pageLines } from "./paged-table.ts";

interface Axis {
  readonly firstMs: number;
  readonly lastMs: number;
}

function axisOf(events: readonly JobEvent[]): Axis {
  const times = events.flatMap(({ startMs, endMs }) => [startMs ?? [], endMs ?? []].flat());
  return {
    firstMs: times.reduce((a, b) => Math.min(a, b), Infinity),
    lastMs: times.reduce((a, b) => Math.max(a, b), 0),
  };
}

/** The axis of a running job grows, so a bar moves although its row stays. */
function movingBar() {
  const [bar, text] = [h("div"), h("small.quiet")];
  const place = ({ startMs, endMs, tone }: JobEvent, { firstMs, lastMs }: Axis): void => {
    bar.hidden = startMs === undefined;
    if (startMs === undefined) return;
    // A signal may arrive before its wait begins.
    const lengthMs = Math.max(0, (endMs ?? 0) - startMs);
    const percent = (ms: number): string => `${(100 * ms) / (lastMs - firstMs || 1)}%`;
    bar.className = tone;
    bar.style.left = percent(startMs - firstMs);
    bar.style.width = percent(lengthMs);
    setText(text, lengthMs === 0 ? "" : durationText(Math.round(lengthMs)));
  };
  return { element: h("div.span", h("div.track", bar), text), place };
}

const dayOf = (wallMs: number): string => new Date(wallMs).toDateString();

export function timelineTable(): ShownTable<readonly JobEvent[]> {
  const opened = new Set<string>();
  const bars = new Map<string, ReturnType<typeof movingBar>>();
  let [events, axis, isReversed] = [[] as readonly JobEvent[], axisOf([]), false];

  const lineOf = ([id, event]: readonly [string, JobEvent]): LiveRow => {
    const { kind, name, state, startMs, tries = [] } = event;
    const bar = bars.get(id) ?? movingBar();
    bars.set(id, bar);
    bar.place(event, axis);
    const textOf = dayOf(axis.firstMs) === dayOf(axis.lastMs) ? timeText : instantText;
    const hasRetried = state === "done" && tries.length > 0;
    return [
      id,
      nameCell(name),
      kind,
      state !== "" && h("div.state", state, hasRetried && ` in try ${tries.length + 1}`),
      startMs !== undefined && h("div.when", textOf(startMs)),
      () => bar.element,
      () => outcomeCell(event, opened),
    ];
  };
  const columns = ["Name", "Kind", "State", "Time", "Duration", "Result"];
  const [table, showLines] = listTable({ label: "Timeline", columns }, lineOf);

  const caption = h("span.quiet");
  const reverse = (): void => {
    isReversed = !isReversed;
    show(events);
  };
  const order = h("button", { click: reverse });
  const show = (present: readonly JobEvent[]): void => {
    [events, axis] = [present, axisOf(present)];
    const lines = new Map<string, JobEvent>();
    for (const event of events) {
      const { kind, name, startMs, tries, value, error } = event;
      let id = `${kind} ${startMs} ${tries?.length} ${value?.length} ${error?.length} ${name}`;
      while (lines.has(id)) id = `+${id}`;
      lines.set(id, event);
    }
    for (const id of bars.keys()) if (!lines.has(id)) bars.delete(id);
    showLines(isReversed ? [...lines].toReversed() : [...lines]);
    const { firstMs, lastMs } = axis;
    const range = `The bars span ${durationText(Math.round(lastMs - firstMs))}, from`;
    const runs = "Only the first, the last and failed runs are shown.";
    setText(caption, lastMs > firstMs ? `${range} ${instantText(firstMs)}. ${runs}` : "");
    order.hidden = events.length <= pageLines;
    setText(order, isReversed ? "Oldest first" : "Newest first");
  };
  order.hidden = true;
  return [h("div.steps.timeline", table, h("div.caption", caption, order)), show];
}
