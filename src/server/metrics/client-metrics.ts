// The metrics of what a node holds for its clients, and of the clients that it has dropped to stay within its bounds.
import { Counter, Gauge, Registry } from '@prometheus-io/client'
import { streamKinds, type UnsentBytes } from '../../core/meters/unsent-bytes.ts'
import { dropReasons } from '../budget/fair-pool.ts'
import type { ListenerShare } from '../budget/listener-share.ts'

/** `unsent` is undefined while the node starts. */
export function metricsOfClients(
  unsent: UnsentBytes | undefined,
  shares: readonly ListenerShare[],
): Promise<string> {
  const registry = new Registry()
  const shared = { labelNames: ['kind'] as const, registers: [registry] }
  const bytes = new Gauge({
    name: 'glyn_unsent_bytes',
    help: 'Bytes that this node holds for clients that have not read them yet, by kind of stream. Shared bytes count once',
    ...shared,
  })
  const closed = new Counter({
    name: 'glyn_streams_closed_total',
    help: 'Stalled streams that this node has closed because it held too many unsent bytes, by kind of stream',
    ...shared,
  })
  for (const kind of streamKinds) {
    bytes.set({ kind }, unsent?.bytesOf(kind) ?? 0)
    closed.inc({ kind }, unsent?.closedOf(kind) ?? 0)
    for (const { unsentBytes, closedStreams } of shares) {
      bytes.inc({ kind }, unsentBytes.get(kind) ?? 0)
      closed.inc({ kind }, closedStreams.get(kind) ?? 0)
    }
  }
  if (shares.length > 0) addShares(registry, shares)
  return registry.metrics()
}

function addShares(registry: Registry, shares: readonly ListenerShare[]): void {
  const registers = [registry]
  const size = new Gauge({
    name: 'glyn_listener_share_bytes',
    help: 'The memory that the clients of a listener may occupy. On --http, only unauthenticated clients count',
    labelNames: ['listener'] as const,
    registers,
  })
  const used = new Gauge({
    name: 'glyn_listener_used_bytes',
    help: "The part of a listener's share that its connections and requests occupy, as an estimate",
    labelNames: ['listener'] as const,
    registers,
  })
  const waiting = new Gauge({
    name: 'glyn_listener_waiting',
    help: 'Connections and requests that are waiting at a bound of a listener: memory or files',
    labelNames: ['listener', 'bound'] as const,
    registers,
  })
  const dropped = new Counter({
    name: 'glyn_listener_dropped_total',
    help: 'Connections and requests that were ended at a bound of a listener, by reason: stalled, displaced or refused',
    labelNames: ['listener', 'bound', 'reason'] as const,
    registers,
  })
  for (const share of shares) {
    const listener = share.name
    size.set({ listener }, share.memory.limits.max)
    used.set({ listener }, share.memory.used)
    for (const bound of listener === 'web' ? (['memory', 'files'] as const) : (['memory'] as const)) {
      waiting.set({ listener, bound }, share[bound].waiters)
      for (const reason of dropReasons)
        dropped.inc({ listener, bound, reason }, share.dropped[bound].get(reason) ?? 0)
    }
  }
}
