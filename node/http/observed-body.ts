/** Lets the node observe how a program reads the body of a response. */

interface BodyObserver {
  /** Gets each read, and returns its result. */
  readonly duringRead?: <T>(read: Promise<T>) => Promise<T>;
  /** Also called if the body fails between two reads. */
  readonly onFailure?: (error: unknown) => void;
}

/** The new body reads only what the program asks for. */
export function withObservedBody(response: Response, observer: BodyObserver): Response {
  const { duringRead = (read) => read, onFailure = () => {} } = observer;
  const source = response.body?.getReader();
  if (source === undefined) return response;
  source.closed.catch(onFailure);
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const { done, value } = await duringRead(source.read());
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: () => source.cancel(),
    },
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}
