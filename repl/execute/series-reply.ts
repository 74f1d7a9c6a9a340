/** Sends questions about series, and prepares the answers for every format. */

import { levelsJson, seriesJson } from "../../server/store/format/series-json.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { Store } from "../../server/store/store.ts";
import type { SeriesQuestion } from "../parse/series-words.ts";
import { nothing, reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { renderSeries, seriesTable } from "../render/series.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";

const namesMax = 1_000;

export async function askSeries(
  { series }: Store,
  question: SeriesQuestion,
): Promise<ReplyForms | Failure> {
  switch (question.action) {
    case "add": {
      const answer = await series.add([question.value]);
      if (!answer.ok) return answer;
      const { added, revision } = answer;
      return reply(() => `added, revision ${revision}`, { added, revision });
    }
    case "get": {
      const answer = await series.read(question.asked);
      if (!answer.ok) return answer;
      const isEmpty = answer.series.every(([, points]) => points === null);
      if (isEmpty) return nothing("not found", seriesJson(answer));
      const table = (): ReturnType<typeof seriesTable> => seriesTable(answer);
      return reply((columns) => renderSeries(answer, columns), seriesJson(answer), { table });
    }
    case "list":
      return listNames(series, question.prefix);
    case "delete": {
      const answer = await series.remove(question.selection);
      if (!answer.ok) return answer;
      const { deleted, revision } = answer;
      if (deleted === 0) return nothing("not found", { deleted, revision });
      return reply(() => `deleted ${deleted}, revision ${revision}`, { deleted, revision });
    }
    case "levels": {
      if (question.levels.length === 0) return showLevels(series);
      const answer = await series.lengthen(question.levels);
      if (!answer.ok) return answer;
      const { revision } = answer;
      return reply(() => `lengthened, revision ${revision}`, { revision });
    }
  }
}

async function showLevels(series: Store["series"]): Promise<ReplyForms | Failure> {
  const answer = await series.levels();
  if (!answer.ok) return answer;
  const json = levelsJson(answer.levels);
  const lines = Object.entries(json.levels).map(([step, kept]) => `${step}:${kept}`);
  return reply(() => lines.join("\n"), json);
}

async function listNames(series: Store["series"], prefix: string): Promise<ReplyForms | Failure> {
  const names: string[] = [];
  for (let after: string | null = null; ;) {
    const answer = await series.names({ prefix, after, limit: namesMax });
    if (!answer.ok) return answer;
    names.push(...answer.names);
    after = answer.names.at(-1) ?? null;
    if (!answer.more || after === null) break;
  }
  if (names.length === 0) return nothing("no series", { names });
  return reply(() => names.map(renderKey).join("\n"), { names });
}
