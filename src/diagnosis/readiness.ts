// Decides what `/readyz` reports. Orchestrators use it to pace rolling replacements, and proxies use it to route
// requests. A node must not be ready before it holds its assigned replicas, or while another node could serve requests
// that it cannot.
import type { Readiness } from '../api/node-api.ts'
import { members, replicaIdOfNode } from '../cluster/cluster-state.ts'
import { isReadyBefore, rememberReady } from '../cluster/node-settings.ts'
import { awaitedReplicas } from '../cluster/wanted-placement.ts'
import type { Cancel, Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf } from '../core/replica-id.ts'
import type { NodeParts } from '../node/node-parts.ts'
import type { QueryStatus } from '../readers/query/query.ts'
import type { LocalStore } from '../store/store.ts'
import { repeat } from '../time/waiting.ts'

const pollIntervalMs = 250
/** An election takes a second or two, and should not make the node unready. */
const leaderlessMsMax = 3000

export interface ReadinessWatch {
  readiness(): Readiness
  stop(): void
}

export function watchReadiness(init: {
  readonly clock: Clock
  readonly log: Log
  readonly store: LocalStore
  readonly parts: Pick<
    NodeParts,
    | 'engine'
    | 'state'
    | 'table'
    | 'missingOf'
    | 'dataPartitions'
    | 'failure'
    | 'membership'
    | 'revision'
    | 'memberContacts'
  >
  readonly queries: () => readonly QueryStatus[]
  /** The number of partitions with an unknown head. Until it is 0, no query counts as caught up. */
  readonly unknownHeads: () => number
  readonly isServing: () => boolean
  /** Whether the shared store is unreachable or rejects writes. */
  readonly isStoreDown: () => boolean
}): ReadinessWatch {
  const { clock, log, store, parts } = init
  /** Once ready, the node stays ready while replicas move or queries lag, because other nodes would do no better. */
  let wasReady = isReadyBefore(store)
  let lastServedAt = clock.now()
  let known = { revision: -1, areMostServed: false }
  let stop: Cancel = () => {}

  const isServed = (partition: number): boolean =>
    parts.table.leaderOf(partition).leader !== null && parts.missingOf(partition)?.hasMajority !== false

  function poll(): void {
    const revision = parts.revision()
    if (revision !== known.revision) {
      const partitions = parts.dataPartitions()
      known = { revision, areMostServed: 2 * partitions.filter(isServed).length >= partitions.length }
    }
    if (known.areMostServed) lastServedAt = clock.now()
    if (wasReady || reason() !== null) return
    wasReady = true
    rememberReady(store).catch((error: unknown) =>
      log.warn({ error: String(error) }, 'node: that it was ready could not be written down'),
    )
  }

  function reason(): string | null {
    if (parts.failure() !== undefined || !init.isServing()) return 'it is stopping'
    if (parts.membership.refusal() !== null) return 'its cluster was begun beside an older one, by mistake'
    // Other nodes may still reach the store. If none does, monitoring must not see them as healthy.
    if (init.isStoreDown()) return 'it cannot write to the store that holds the events'
    if (clock.now() - lastServedAt >= leaderlessMsMax)
      return 'it reaches no majority of the replicas of most partitions'
    return wasReady ? null : (missingReplicasReason() ?? laggingQueriesReason())
  }

  // The endpoint needs no access token, so the reasons contain no names.
  function missingReplicasReason(): string | null {
    const awaited = awaitedReplicas(
      parts.state(),
      parts.engine.id,
      partition => parts.engine.status(partition)?.configuration,
    )
    if (awaited === null) return 'it is new, and no replicas have been placed on it yet'
    if (hasLostNamesake()) return 'it is new, and the lost node whose name it has still holds replicas'
    return awaited.length === 0
      ? null
      : `it is new, and ${awaited.length} of its replicas are still on their way`
  }

  /** The lost node's partitions are short of a replica, and would not survive the replacement of the next machine. */
  function hasLostNamesake(): boolean {
    const { nodes, wanted } = parts.state()
    const name = nodes.get(peerIdOf(parts.engine.id))?.name
    return members(parts.state()).some(
      node =>
        node.name === name &&
        !parts.memberContacts.isThere(node.peerId) &&
        [...wanted.values()].some(({ voters }) => voters.includes(replicaIdOfNode(node))),
    )
  }

  /**
   * Ignores failed and paused queries, which may never catch up, and rebuilding ones, whose old read model still
   * answers.
   */
  function laggingQueriesReason(): string | null {
    const unknown = init.unknownHeads()
    if (unknown > 0) return `it is new, and has not heard how far ${unknown} of the partitions are`
    const behind = init.queries().filter(({ state }) => state === 'loading' || state === 'catching-up')
    return behind.length === 0
      ? null
      : `it is new, and ${behind.length} of its queries have not caught up yet`
  }

  poll()
  stop = repeat(clock, pollIntervalMs, poll)
  return {
    readiness() {
      const why = reason()
      return { isReady: why === null, reason: why }
    },
    stop: () => stop(),
  }
}
