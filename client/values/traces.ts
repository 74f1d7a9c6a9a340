/**
 * Spans of OpenTelemetry. An SDK registers its parts under a global symbol, which all copies of `@opentelemetry/api` 1.x share. The
 * client reads them there and imports nothing. So no bundler looks for the package, and a program without an SDK does no work.
 * The SDK calls code of the program, such as span processors. An error there costs a span, and never a job.
 */

import { isError } from "../wire/realms.ts";
import { traceparentForm } from "../wire/traceparent.ts";
import { KvError } from "./error.ts";
import { warnOnce, type Warn } from "./warning.ts";

interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

interface Span {
  spanContext(): SpanContext;
  setAttribute(name: string, value: string): void;
  recordException(error: Error | string): void;
  setStatus(status: { readonly code: number; readonly message: string }): void;
  end(): void;
}

interface Context {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
}

type Attributes = Readonly<Record<string, string | number>>;

interface SpanOptions {
  readonly kind?: number;
  readonly attributes: Attributes;
  readonly links?: readonly { readonly context: SpanContext }[];
}

interface Sdk {
  readonly trace: {
    getTracer(name: string): {
      startSpan(name: string, options: SpanOptions, parent: Context): Span;
    };
  };
  readonly context: { active(): Context; with<T>(context: Context, work: () => T): T };
}

const sdkKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");
const consumerKind = 4;
const errorStatus = 2;

function registeredSdk(): Sdk | undefined {
  const sdk = (globalThis as { [sdkKey]?: Partial<Sdk> })[sdkKey];
  return sdk?.trace && sdk.context ? (sdk as Sdk) : undefined;
}

/** Undefined unless a span is active. */
export function activeTraceparent(): string | undefined {
  const span = registeredSdk()?.context.active().getValue(spanKey) as Span | undefined;
  if (span === undefined) return undefined;
  const { traceId, spanId, traceFlags } = span.spanContext();
  const text = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`.toLowerCase();
  return traceparentForm.test(text) ? text : undefined;
}

/** The span of the sender. A span processor may call each method that the API declares. */
function remoteSpan(traceparent: string): Span {
  const [, traceId = "", spanId = "", flags = ""] = traceparent.split("-");
  const context = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
  const unchanged = (): Span => span;
  const span = {
    spanContext: () => context,
    isRecording: () => false,
    setAttribute: unchanged,
    setAttributes: unchanged,
    addEvent: unchanged,
    addLink: unchanged,
    addLinks: unchanged,
    setStatus: unchanged,
    updateName: unchanged,
    recordException: () => {},
    end: () => {},
  };
  return span;
}

function noteError(span: Span, error: unknown): void {
  const message = isError(error) ? error.message : typeof error === "string" ? error : "";
  const type = KvError.is(error) ? error.code : isError(error) ? error.name : "_OTHER";
  span.setAttribute("error.type", type);
  span.recordException(isError(error) ? error : message);
  span.setStatus({ code: errorStatus, message });
}

interface TracedJob {
  readonly id: string;
  readonly attempt: number;
  readonly traceparent?: string | undefined;
}

/** The span of one run of a handler, and the spans of its parts. */
export class WorkSpans {
  readonly #sdk: Sdk;
  readonly #warn: Warn;
  /** Undefined if the SDK has failed to start it. */
  #whole: Span | undefined;
  readonly #open = new Set<Span>();

  /** Null without an SDK. Without `traceparent`, the run begins a trace, whatever span is active. */
  static begin(queue: string, { id, attempt, traceparent }: TracedJob, warn: Warn) {
    const sdk = registeredSdk();
    if (sdk === undefined) return null;
    const sender = traceparent === undefined ? undefined : remoteSpan(traceparent);
    const attributes = {
      // The conventions have renamed this attribute, and many backends know only one of the names.
      "messaging.system": "kv",
      "messaging.system.name": "kv",
      "messaging.operation.name": "process",
      "messaging.operation.type": "process",
      "messaging.destination.name": queue,
      "messaging.message.id": id,
      "kv.job.attempt": attempt,
    };
    const links = sender === undefined ? [] : [{ context: sender.spanContext() }];
    const parent = sdk.context.active().setValue(spanKey, sender);
    const spans = new WorkSpans(sdk, warn);
    spans.#whole = spans.#start(
      `process ${queue}`,
      { kind: consumerKind, attributes, links },
      parent,
    );
    return spans;
  }

  private constructor(sdk: Sdk, warn: Warn) {
    this.#sdk = sdk;
    this.#warn = warn;
  }

  /** Runs the work in its span, and then ends all spans. */
  whole(work: () => Promise<void>): Promise<void> {
    return this.#within(this.#whole, work).finally(() => this.end());
  }

  /** Runs a part in a child of the active span. */
  async part<T>(name: string, attributes: Attributes, work: () => Promise<T>): Promise<T> {
    const span = this.#start(name, { attributes }, this.#sdk.context.active());
    try {
      return await this.#within(span, work);
    } catch (error) {
      this.#fail(span, error);
      throw error;
    } finally {
      this.#end(span);
    }
  }

  fail(error: unknown): void {
    this.#fail(this.#whole, error);
  }

  /** Also ends the spans of the parts that never settle. */
  end(): void {
    for (const span of [...this.#open].toReversed()) this.#end(span);
  }

  #start(name: string, options: SpanOptions, parent: Context): Span | undefined {
    const span = this.#guarded(() =>
      this.#sdk.trace.getTracer("kv").startSpan(name, options, parent),
    );
    if (span !== undefined) this.#open.add(span);
    return span;
  }

  #fail(span: Span | undefined, error: unknown): void {
    if (span !== undefined && this.#open.has(span)) this.#guarded(() => noteError(span, error));
  }

  #end(span: Span | undefined): void {
    if (span !== undefined && this.#open.delete(span)) this.#guarded(() => span.end());
  }

  #guarded<T>(trace: () => T): T | undefined {
    try {
      return trace();
    } catch (error) {
      const reason = isError(error) ? error.message : "it has thrown";
      const message = `kv: the SDK of OpenTelemetry has failed, so spans of jobs are missing: ${reason}`;
      warnOnce(this.#warn, message, "tracing");
      return undefined;
    }
  }

  #within<T>(span: Span | undefined, work: () => T): T {
    const { context } = this.#sdk;
    return context.with(context.active().setValue(spanKey, span), work);
  }
}
