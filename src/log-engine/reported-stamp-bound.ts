// Carries closed stamps across a takeover, which needs no vote. Each heartbeat has a reading of the stamp clock, and a
// node closes stamps only up to a fixed distance beyond it. A new leader raises its clock above what any node has closed:
// to the reading of each node that acknowledges the new term, and to the bound of each node that does not.
import { messageOf } from '../core/errors.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import type { StampBound } from '../replication/partition-engine.ts'
import { sharingNext, within } from '../time/waiting.ts'
import type { Announcements } from './announcements.ts'
import type { EngineContext } from './engine-context.ts'
import type { Liveness } from './liveness.ts'
import type { LogGroup } from './log-group.ts'
import type { NodeReport, NodeRow } from './log-store.ts'

/** How long a takeover waits for an acknowledgement, which only saves a jump of the clocks. */
const acknowledgeMsMax = 100

export interface ReportedStampBound extends StampBound {
  /** Called after a heartbeat, once this node has stepped down wherever the view shows a higher term. */
  confirmed(nodes: readonly NodeRow[], own: NodeReport): void
  /** Whether a `filling` group may start. Otherwise the group is scheduled once it may, or steps down. */
  isInherited(group: LogGroup): boolean
}

export function createReportedStampBound(
  context: EngineContext,
  init: {
    readonly liveness: Liveness
    readonly announcements: Pick<Announcements, 'deliver'>
    /** The rows from before this node's first heartbeat. */
    readonly nodesAtStart: readonly NodeRow[]
  },
): ReportedStampBound {
  const { self, database, clock, stamps, timing, health } = context
  const { liveness } = init
  /** The bound of a dead leader has passed by the time that it is replaced. */
  const reserveUs = Math.floor(timing.deadBeats * timing.heartbeatMs * 1000)
  const listeners: (() => void)[] = []
  const takeovers = new Map<LogGroup, { readonly epoch: number; isDone: boolean }>()
  /** A bound is usable only after the next heartbeat, whose view shows any takeover that has missed it. */
  let written = 0
  let usable = 0

  function boundOf({ stamp = 0, phase, node }: NodeReport): number {
    const mayClose = stamp > 0 && node.role === 'full' && (phase === 'running' || phase === 'stalled')
    return mayClose ? stamp + reserveUs : stamp
  }

  for (const { id, report } of init.nodesAtStart) stamps.observe(id === self ? boundOf(report) : report.stamp)

  const others = (): readonly NodeRow[] =>
    [...liveness.nodes().values()].filter(({ id, report }) => id !== self && report.node.role === 'full')

  const inherit = sharingNext(async (): Promise<void> => {
    const rows = [...context.groups.values()]
      .filter(({ phase }) => phase === 'filling')
      .map(({ partition, term, confirmed: end }) => ({ partition, term, leader: self, end }))
    const silent = new Set(others().map(({ id }) => id))
    const deliveries = [...silent].filter(liveness.isAlive).map(async id => {
      if (await init.announcements.deliver(peerIdOf(id), rows)) silent.delete(id)
    })
    await within(clock, acknowledgeMsMax, Promise.all(deliveries))
    if (silent.size === 0 || rows.length === 0) return
    for (const { id, report } of (await database.confirm()).nodes)
      if (silent.has(id)) stamps.observe(boundOf(report))
  })

  return {
    covers: stamp => stamp <= usable,
    onRaised: listener => void listeners.push(listener),
    confirmed(nodes, own) {
      for (const { report } of nodes) stamps.observe(report.stamp)
      usable = written
      written = boundOf(own)
      for (const listener of listeners) listener()
    },
    isInherited(group) {
      if (stamps.reading() === 0 || others().length === 0) return true
      const known = takeovers.get(group)
      if (known?.epoch === group.epoch) return known.isDone
      const takeover = { epoch: group.epoch, isDone: false }
      takeovers.set(group, takeover)
      context.settle(
        inherit(),
        () => {
          takeover.isDone = true
          context.schedule(group)
        },
        error => {
          health.failed(error)
          if (group.epoch === takeover.epoch)
            group.follow(group.term, null, `the takeover failed: ${messageOf(error)}`)
        },
      )
      return false
    },
  }
}
