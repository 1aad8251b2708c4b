// The metrics of the bytes that clients have not read yet, and of the streams that were closed because of them.
import { Counter, Gauge, Registry } from '@prometheus-io/client'
import { streamKinds, type UnsentBytes } from '../core/unsent-bytes.ts'

/** `unsent` is undefined while the node starts. */
export function metricsOfUnsent(unsent: UnsentBytes | undefined): Promise<string> {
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
  }
  return registry.metrics()
}
