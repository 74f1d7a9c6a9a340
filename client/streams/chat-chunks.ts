/**
 * Turns the messages of a reply into the *UI message chunks* of the AI SDK, so that its `useChat` shows only the last attempt.
 *
 * A *model step* is one call of the model, and begins with the chunk `start-step`. The chunk `reset-step` removes the parts after
 * the last `start-step`, and no chunk removes earlier parts. So:
 *
 *   1. One `start-step` precedes the first part. It stands for the first `start-step` of each attempt.
 *   2. A restart sends `reset-step`. The message keeps its first id, because another id would add a second message.
 *   3. After a further `start-step`, a restart is an error. The page must resume, which replaces the whole message.
 */

interface Chunk {
  readonly type?: unknown;
  readonly messageId?: unknown;
  readonly transient?: unknown;
}

/** The `error.message` that the page gets in case 3. */
export const restartedText = "The reply has restarted.";

/** These chunks add no part to a message. */
const partless =
  /^(?:start|finish|finish-step|reset-step|message-metadata|abort|error|tool-output-.*|tool-approval-.*)$/;

export const isStart = (message: unknown): message is Chunk =>
  (message as Chunk | null)?.type === "start";

const textId = "text";

export class ChatChunks {
  #hasBegun = false;
  #hasId = false;
  #hasFirstStep = false;
  /** The model steps of this attempt, and whether it has a part for strings. */
  #attempt = { steps: 0, hasText: false };

  /** Whether `restart` removes all parts. */
  get canRestart(): boolean {
    return this.#attempt.steps <= 1;
  }

  /** The response begins with a `start`, because only that chunk makes a resuming page discard the parts that it has. */
  of(messages: readonly unknown[]): unknown[] {
    if (this.#hasBegun || messages.length === 0) return messages.flatMap((each) => this.#of(each));
    this.#hasBegun = true;
    const start = messages.find(isStart) ?? { type: "start" };
    return this.of([start, ...messages.filter((each) => each !== start)]);
  }

  /** A message that is no chunk passes unchanged, and the SDK rejects it. */
  #of(message: unknown): unknown[] {
    if (typeof message === "string") return this.#ofText(message);
    const { type, messageId, transient } = (message ?? {}) as Chunk;
    if (type === "start" && messageId !== undefined) {
      if (this.#hasId) return [{ ...(message as Chunk), messageId: undefined }];
      this.#hasId = true;
    }
    if (type === "start-step") return ++this.#attempt.steps === 1 ? this.#firstStep() : [message];
    const isPart = transient !== true && !partless.test(String(type));
    return isPart ? [...this.#firstStep(), message] : [message];
  }

  /** Without a `start-step` of this reply, `reset-step` would remove parts of the message that the reply continues. */
  restart(): unknown[] {
    this.#attempt = { steps: 0, hasText: false };
    return this.#hasFirstStep ? [{ type: "reset-step" }] : [];
  }

  end(): unknown[] {
    return this.#attempt.hasText ? [{ type: "text-end", id: textId }, { type: "finish" }] : [];
  }

  #firstStep(): unknown[] {
    if (this.#hasFirstStep) return [];
    this.#hasFirstStep = true;
    return [{ type: "start-step" }];
  }

  #ofText(delta: string): unknown[] {
    const chunk = { type: "text-delta", id: textId, delta };
    if (this.#attempt.hasText) return [chunk];
    this.#attempt.hasText = true;
    return [...this.#firstStep(), { type: "text-start", id: textId }, chunk];
  }
}
