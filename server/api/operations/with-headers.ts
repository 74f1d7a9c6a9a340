/** Adds headers to the answer of an operation. */

import type { Answering, OperationAnswer } from "./operation.ts";

export async function withHeaders(
  answering: Answering,
  more: Record<string, string>,
): Promise<OperationAnswer> {
  const answer = await answering;
  if (!(answer instanceof Response)) return { ...answer, headers: { ...answer.headers, ...more } };
  for (const [name, value] of Object.entries(more)) answer.headers.append(name, value);
  return answer;
}
