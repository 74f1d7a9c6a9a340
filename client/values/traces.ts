/**
 * Spans of OpenTelemetry. An SDK registers its parts under a global symbol, which all copies of `@opentelemetry/api` 1.x share. The
 * client reads them there and imports nothing. So no bundler looks for the package, and a program without an SDK does no work.
 */

import { isError } from "../wire/realms.ts";
import { traceparentForm } from "../wire/traceparent.ts";

interface SpanContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

interface Span {
  spanContext(): SpanContext;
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

function remoteSpan(traceparent: string): Pick<Span, "spanContext"> {
  const [, traceId = "", spanId = "", flags = ""] = traceparent.split("-");
  const context = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
  return { spanContext: () => context };
}

function noteError(span: Span, error: unknown): void {
  const message = isError(error) ? error.message : typeof error === "string" ? error : "";
  span.recordException(isError(error) ? error : message);
  span.setStatus({ code: errorStatus, message });
}

/** The span of some work, and the spans of its parts. */
export class WorkSpans {
  readonly #sdk: Sdk;
  readonly #whole: Span;
  readonly #open = new Set<Span>();

  /** Null without an SDK. Without `traceparent`, the work begins a trace, whatever span is active. */
  static begin(traceparent: string | undefined, name: string, attributes: Attributes) {
    const sdk = registeredSdk();
    if (sdk === undefined) return null;
    const sender = traceparent === undefined ? undefined : remoteSpan(traceparent);
    const parent = sdk.context.active().setValue(spanKey, sender);
    const options = { kind: consumerKind, attributes };
    return new WorkSpans(sdk, sdk.trace.getTracer("kv").startSpan(name, options, parent));
  }

  private constructor(sdk: Sdk, whole: Span) {
    this.#sdk = sdk;
    this.#whole = whole;
    this.#open.add(whole);
  }

  /** Runs the work in its span, and then ends all spans. */
  whole(work: () => Promise<void>): Promise<void> {
    return this.#within(this.#whole, work).finally(() => this.end());
  }

  /** Runs a part in a child of the active span. */
  async part<T>(name: string, attributes: Attributes, work: () => Promise<T>): Promise<T> {
    const { trace, context } = this.#sdk;
    const span = trace.getTracer("kv").startSpan(name, { attributes }, context.active());
    this.#open.add(span);
    try {
      return await this.#within(span, work);
    } catch (error) {
      if (this.#open.has(span)) noteError(span, error);
      throw error;
    } finally {
      if (this.#open.delete(span)) span.end();
    }
  }

  fail(error: unknown): void {
    if (this.#open.has(this.#whole)) noteError(this.#whole, error);
  }

  /** Also ends the spans of the parts that never settle. */
  end(): void {
    for (const span of [...this.#open].toReversed()) span.end();
    this.#open.clear();
  }

  #within<T>(span: Span, work: () => T): T {
    const { context } = this.#sdk;
    return context.with(context.active().setValue(spanKey, span), work);
  }
}
