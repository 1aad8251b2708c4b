// Creates OpenTelemetry spans if the application has registered an SDK. Without one, no spans are created, and a
// caller's `traceparent` propagates unchanged through commands, events and their effects.
import { createRequire } from 'node:module'
import type * as Api from '@opentelemetry/api'
import type { CommandEnvelope, Metadata } from '../core/aggregate/command.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import { isGlynError, messageOf } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import { packageVersion } from './version.ts'

/** The prefix of attribute names. */
const scope = 'glyn'
/** The global under which an SDK is registered, for all copies of this major version of the API. */
const registry = Symbol.for('opentelemetry.js.api.1')

/** What an SDK has registered. Our copy of the API would ignore it if the SDK's copy has an older minor version. */
interface Registered {
  readonly trace?: Api.TracerProvider
  readonly context?: Api.ContextManager
}

interface Tracing {
  readonly api: typeof Api
  readonly tracer: Api.Tracer
  readonly context: () => Pick<Api.ContextManager, 'active' | 'with'>
}

let known: Tracing | undefined

/** Returns undefined until an SDK is registered. The API has about forty files, so it is loaded only then. */
function findTracing(): Tracing | undefined {
  if (known !== undefined) return known
  const sdk = Reflect.get(globalThis, registry) as Registered | undefined
  if (sdk?.trace === undefined) return undefined
  const api = createRequire(import.meta.url)('@opentelemetry/api') as typeof Api
  const tracer = sdk.trace.getTracer('glyn-node', packageVersion)
  known = { api, tracer, context: () => sdk.context ?? api.context }
  return known
}

export const isTracing = (): boolean => findTracing() !== undefined

function activeSpan(): Api.Span | undefined {
  const tracing = findTracing()
  return tracing?.api.trace.getSpan(tracing.context().active())
}

/** Adds the application's active span as `traceparent`, unless the metadata has one or no more room. */
export function withActiveTrace(metadata: Metadata | undefined): Metadata | undefined {
  const span = activeSpan()?.spanContext()
  if (span === undefined || known?.api.trace.isSpanContextValid(span) !== true) return metadata
  // The node reports invalid metadata, which copying would hide.
  if (
    metadata !== undefined &&
    (typeof metadata !== 'object' || metadata === null || Array.isArray(metadata))
  )
    return metadata
  if (Object.keys(metadata ?? {}).length >= limits.metadataEntriesMax) return metadata
  return { traceparent: formatTraceparent(span), ...metadata }
}

interface SpanOptions {
  readonly kind: 'entry' | 'leader' | 'handler' | 'route'
  /** A W3C trace parent: `00-<trace id>-<span id>-<flags>`. */
  readonly parent: string | undefined
  readonly attributes: Api.Attributes
  /** Set if an error's text may hold personal data, which no erasure could remove from a trace. */
  readonly mayBePersonal?: boolean
}

const kinds = { entry: 'INTERNAL', leader: 'SERVER', route: 'SERVER', handler: 'CONSUMER' } as const

/** Runs `act` in a span. It receives the span's `traceparent`, or the parent's if tracing is off. */
export function traced<Result>(
  name: string,
  { kind, parent, attributes, mayBePersonal = false }: SpanOptions,
  act: (traceparent: string | undefined) => Promise<Result>,
): Promise<Result> {
  const tracing = findTracing()
  if (tracing === undefined) return act(parent)
  const { trace, SpanKind, SpanStatusCode } = tracing.api
  const context = tracing.context()
  const active = context.active()
  const above = parseTraceparent(parent)
  // If the application has an active span in the same trace, that span is the closer parent. Inside a node, the
  // active span is only the one whose commit happened to wake this work.
  const isNear =
    above === undefined || (kind === 'entry' && trace.getSpanContext(active)?.traceId === above.traceId)
  const outer = isNear ? active : trace.setSpanContext(active, above)
  const span = tracing.tracer.startSpan(name, { kind: SpanKind[kinds[kind]], attributes }, outer)
  return context.with(trace.setSpan(outer, span), async () => {
    try {
      return await act(formatTraceparent(span.spanContext()))
    } catch (error) {
      const text = messageOf(error)
      if (isGlynError(error)) span.setAttribute('error.type', error.code)
      if (!mayBePersonal) span.recordException(error instanceof Error ? error : text)
      span.setStatus({ code: SpanStatusCode.ERROR, ...(!mayBePersonal && { message: text }) })
      throw error
    } finally {
      span.end()
    }
  })
}

/** Runs `act` under a span of another thread, so that the spans and errors of `act` belong to that trace. */
export function underSpan<Result>(traceparent: string | undefined, act: () => Result): Result {
  const tracing = findTracing()
  const above = tracing && parseTraceparent(traceparent)
  if (tracing === undefined || above === undefined) return act()
  const context = tracing.context()
  return context.with(tracing.api.trace.setSpanContext(context.active(), above), act)
}

/** Traces a command at its entry point or on its leader. `send` receives the command with the new trace parent. */
export function tracedCommand(
  command: CommandEnvelope,
  where: 'entry' | 'leader',
  send: (command: CommandEnvelope) => Promise<Outcome>,
): Promise<Outcome> {
  const { aggregate, metadata } = command
  const { traceparent: parent } = metadata
  // Commands that nodes issue internally start no traces.
  if (!isTracing() || (where === 'leader' && parent === undefined)) return send(command)
  const attributes = {
    [`${scope}.aggregate.type`]: aggregate.type,
    [`${scope}.aggregate.id`]: aggregate.id,
    [`${scope}.command.type`]: command.command.type,
    [`${scope}.command.id`]: command.commandId,
  }
  const name = `${where === 'entry' ? 'execute' : 'decide'} ${command.command.type}`
  return traced(name, { kind: where, parent, attributes }, async traceparent => {
    const outcome = await send(
      traceparent === undefined ? command : { ...command, metadata: { ...metadata, traceparent } },
    )
    activeSpan()?.setAttribute(`${scope}.outcome`, outcome.type)
    return outcome
  })
}

/**
 * Events that were handled together. They may belong to different traces, so the span starts its own trace and links to
 * them.
 */
export interface TracedBatch {
  readonly query: string
  readonly partition: number
  readonly events: number
  readonly tookMs: number
  /** The trace parents of the events. */
  readonly traceparents: readonly string[]
}

export function traceBatch({ query, partition, events, tookMs, traceparents }: TracedBatch): void {
  const tracing = findTracing()
  if (tracing === undefined) return
  const links = traceparents.flatMap(text => {
    const linked = parseTraceparent(text)
    return linked === undefined ? [] : [{ context: linked }]
  })
  const endTime = Date.now()
  const attributes = {
    [`${scope}.query`]: query,
    [`${scope}.partition`]: partition,
    [`${scope}.events`]: events,
  }
  tracing.tracer
    .startSpan(`query ${query}`, {
      kind: tracing.api.SpanKind.CONSUMER,
      root: true,
      startTime: endTime - tookMs,
      attributes,
      links,
    })
    .end(endTime)
}

const traceparentPattern = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?:-|$)/

export const isTraceparent = (text: string): boolean => traceparentPattern.test(text)

function parseTraceparent(text: string | undefined): Api.SpanContext | undefined {
  const [, traceId, spanId, flags] = traceparentPattern.exec(text ?? '') ?? []
  return traceId === undefined || spanId === undefined || flags === undefined
    ? undefined
    : { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true }
}

const formatTraceparent = ({ traceId, spanId, traceFlags }: Api.SpanContext): string =>
  `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`
