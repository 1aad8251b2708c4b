// Records when the exceptions to the causal order apply. It judges by the injected faults and by the leaders, and never
// by what the readers say about themselves.
import { unavailableWaitMs } from '../../../core/history/causal-order.ts'
import { peerIdOf } from '../../../core/partitions/replica-id.ts'
import type { SimulationRun } from '../simulation-run.ts'
import { healthyDisk } from '../world/simulated-disk.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'

const pollIntervalMs = 50
/** After a fault, nodes need up to this long to retry their calls and to compare their clocks. */
const recoveryMs = 1000
/** The margin allows for the polling, a fast clock, and a wait that began just before the outage. */
const waitMsMin = 0.75 * unavailableWaitMs

export interface Outages {
  /** Whether a reader may have continued without the partition at some time in this range, because its wait had run out. */
  excuses(partition: number, earliestMs: number, latestMs?: number): boolean
  /** Whether an outage of the partition has lasted about this long. */
  hasLasted(partition: number, durationMs: number): boolean
  /** Whether the nodes have been able to compare their clocks from well before this time until now. */
  isInContactSince(atMs: number): boolean
}

export function watchOutages(
  { init: { plan }, time, network }: SimulationRun,
  cluster: { readonly nodes: () => readonly SimulatedNode[]; readonly isDatabaseFaulty: () => boolean },
): Outages {
  const outages = new Map<number, { readonly fromMs: number; untilMs: number }[]>()
  for (let partition = 1; partition <= plan.partitions; partition += 1) outages.set(partition, [])
  let lostContactMs = 0

  const isInContact = (up: readonly SimulatedNode[]): boolean =>
    !cluster.isDatabaseFaulty() &&
    up.every(
      ({ peerId, state, parts }) =>
        state !== 'paused' &&
        up.every(
          other =>
            other.peerId === peerId ||
            (network.isFast(peerId, other.peerId) &&
              parts?.isConnected(other.peerId) === true &&
              parts.lookup.isMember(other.peerId)),
        ),
    )

  /** A leader without a quorum takes a while to notice that. */
  function isLed(partition: number, up: readonly SimulatedNode[]): boolean {
    const isUp = (id: string): boolean => up.some(({ peerId }) => peerId === peerIdOf(id))
    return up.some(({ parts }) => {
      const status = parts?.engine.status(partition)
      if (parts === undefined || status?.canServe !== true) return false
      const { voters } = status.configuration
      return voters.filter(isUp).length >= parts.engine.quorumOf(voters.length)
    })
  }

  function poll(): void {
    time.after(pollIntervalMs, poll)
    const nowMs = time.now()
    const nodes = cluster.nodes()
    const up = nodes.filter(({ parts }) => parts !== undefined)
    const hasContact = isInContact(up)
    // Two nodes that are down may be the only ones that know a stamp.
    if (!hasContact || nodes.length - up.length > 1 || network.silent.size > 0) lostContactMs = nowMs
    const hasBadDisk = up.some(
      ({ disk: { health } }) => health.failure !== 'none' || health.syncMsMax > healthyDisk.syncMsMax,
    )
    for (const [partition, known] of outages) {
      if (hasContact && !hasBadDisk && !network.silent.has(partition) && isLed(partition, up)) continue
      const last = known.at(-1)
      if (last !== undefined && nowMs <= last.untilMs + recoveryMs) last.untilMs = nowMs
      else known.push({ fromMs: nowMs, untilMs: nowMs })
    }
  }
  time.after(0, poll)

  return {
    excuses: (partition, earliestMs, latestMs = earliestMs) =>
      (outages.get(partition) ?? []).some(
        ({ fromMs, untilMs }) =>
          untilMs + recoveryMs >= fromMs + unavailableWaitMs &&
          latestMs >= fromMs + waitMsMin &&
          // Heads that leave the partition out may still wait for another partition.
          earliestMs <= untilMs + recoveryMs + unavailableWaitMs,
      ),
    hasLasted: (partition, durationMs) =>
      (outages.get(partition) ?? []).some(({ fromMs, untilMs }) => untilMs - fromMs >= 0.9 * durationMs),
    isInContactSince: atMs => lostContactMs + recoveryMs < atMs,
  }
}
