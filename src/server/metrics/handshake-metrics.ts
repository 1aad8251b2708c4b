// The metrics of the connections to the mesh's listeners that have not completed their handshake.
import { Counter, Gauge, Registry } from '@prometheus-io/client'
import { type HandshakeCounts, handshakeBounds, noHandshakes } from '../../core/meters/handshake-counts.ts'

/** The counts are undefined while the node starts. */
export function metricsOfHandshakes({ pending, dropped }: HandshakeCounts = noHandshakes): Promise<string> {
  const registry = new Registry()
  new Gauge({
    name: 'glyn_mesh_handshakes',
    help: 'Connections to the listeners of the mesh that have not completed their handshake',
    registers: [registry],
  }).set(pending)
  const counter = new Counter({
    name: 'glyn_mesh_handshakes_dropped_total',
    help: 'Such connections that this node has closed, by the bound that was exceeded: connections, bytes or time',
    labelNames: ['bound'] as const,
    registers: [registry],
  })
  for (const bound of handshakeBounds) counter.inc({ bound }, dropped[bound])
  return registry.metrics()
}
