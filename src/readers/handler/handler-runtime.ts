// The state that the handlers and activities of a node share across partitions and leaderships.
import { GlynError } from '../../core/errors.ts'
import type { FoundStep } from '../activity/activity-steps.ts'
import { type CallGate, createCallGate } from '../reactions/lane/call-gate.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { callsPerSecond } from './call-limits.ts'
import type { HandlerSettings } from './define-handler.ts'
import type { Read } from './read-context.ts'

/** The commands that a node's activities send at once, beyond the one that each result may always send. */
const sendersMax = 512

export interface HandlerRuntime {
  /** Aborted when the node closes. Unlike a leadership's signal, it lets the call of an activity outlast a leader change. */
  readonly closed: AbortSignal
  /** The calls of activities that are running or being recorded, by the id of their step. */
  readonly calls: Map<string, Promise<FoundStep | undefined>>
  /** The running calls of plain handlers. Each ends with its leadership, because only the leader can record it. */
  readonly handlerCalls: { running: number }
  /** The number of commands that may still be sent concurrently. */
  readonly senders: { free: number }
  /** Waits until the node serves reads. */
  readonly read: Read
  serveReads(read: Read): void
  /** Returns the gate of a handler, which all its partitions and stand-ins share. */
  gateOf(settings: () => HandlerSettings): CallGate
  close(): void
}

export function createHandlerRuntime(
  environment: Pick<ReactionEnvironment, 'clock' | 'leadingNodes'>,
): HandlerRuntime {
  const closing = new AbortController()
  const reads = Promise.withResolvers<Read>()
  const gates = new Map<string, CallGate>()

  function createGate(settings: () => HandlerSettings): CallGate {
    return createCallGate({
      clock: environment.clock,
      concurrency: () => settings().concurrency ?? Number.POSITIVE_INFINITY,
      perSecond() {
        const { rateLimit, filter } = settings()
        if (rateLimit === undefined) return Number.POSITIVE_INFINITY
        return callsPerSecond(rateLimit) / environment.leadingNodes(filter)
      },
    })
  }

  return {
    closed: closing.signal,
    calls: new Map(),
    handlerCalls: { running: 0 },
    senders: { free: sendersMax },
    read: async (request, onLoad) => await (await reads.promise)(request, onLoad),
    serveReads: reads.resolve,
    gateOf(settings) {
      const { formerly } = settings()
      return gates.getOrInsertComputed(formerly, () => createGate(settings))
    },
    close() {
      const reason = new GlynError('SHUTTING_DOWN', 'the node is stopping')
      reads.resolve(() => Promise.reject(reason))
      closing.abort(reason)
    },
  }
}
