// The extra startup steps of a node on a shared store: it waits for the store and binds to it.

import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { readForming, rememberForming } from '../../cluster/node-settings.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { SharedFeed } from '../../pubsub/shared-feed.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import type { LocalStore } from '../../store/store.ts'
import { pause } from '../../time/waiting.ts'
import { createStoreGate, type StoreGate } from './store-gate.ts'

export interface SharedStart {
  /** Undefined if the nodes store the events. */
  readonly gate: StoreGate | undefined
  /** Part of the settings of the cluster. */
  readonly mode: 'shared' | undefined
  /**
   * Waits until the store is usable. The cluster id is omitted if this node is about to form a cluster. Throws
   * UNAVAILABLE after a minute, and CLUSTER_MISMATCH if the store belongs to another cluster.
   */
  connect(
    settings: Pick<ClusterSettings, 'scope' | 'partitions'> & Partial<Pick<ClusterSettings, 'clusterId'>>,
  ): Promise<void>
  /**
   * Claims the store for a new cluster and returns the cluster's id. Throws CLUSTER_MISMATCH if another cluster claimed
   * it first, and UNAVAILABLE after a minute.
   */
  claim(): Promise<string>
  /**
   * Waits until this node knows the store's heads, without which `now` would mean the beginning. Throws UNAVAILABLE
   * after a minute. Returns immediately if the nodes store the events.
   */
  awaitHeads(feed: Pick<SharedFeed, 'refresh'> | undefined): Promise<void>
}

const headsMsMax = 60_000
const retryDelayMs = 200

/** A URL that merely lacks `mode=log` selects this store, and changing it later needs an export. */
const frozenStoreWarning =
  'store: this new cluster uses the frozen shared store, which lacks erasure, unique values, groups, retention, the global order, archives and backups. ' +
  'To get them, add mode=log to the URL (in a program, use postgresLog), and start again with an empty schema and data directory. See docs/operate/shared-stores.md'

export function startShared(init: {
  readonly shared: SharedStore | undefined
  /** This node's local store. */
  readonly store: LocalStore
  readonly clock: Clock
  readonly log: Log
  readonly onProgress: ((text: string) => void) | undefined
  readonly signal: AbortSignal
  readonly createClusterId: () => string
}): SharedStart {
  const { shared, store, clock, log, onProgress, signal } = init
  if (shared === undefined) {
    const nothing = (): Promise<void> => Promise.resolve()
    return {
      gate: undefined,
      mode: undefined,
      connect: nothing,
      claim: async () => init.createClusterId(),
      awaitHeads: nothing,
    }
  }
  const gate = createStoreGate({ store: shared, clock })
  /** The cluster that already owns the store, because this node formed it or was interrupted while forming it. */
  let resumed: string | undefined
  const reportProgress = (text: string): void => {
    if (onProgress === undefined) log.warn({}, `node: ${text}`)
    else onProgress(text)
  }
  return {
    gate,
    mode: 'shared',
    connect({ scope, partitions, clusterId }) {
      const check =
        clusterId === undefined ? checkUnclaimed(shared, readForming(store)) : checkBelongs(shared, clusterId)
      return gate.connect(
        { scope, partitions },
        {
          signal,
          onProgress: reportProgress,
          check(found) {
            check(found)
            resumed = found ?? undefined
          },
        },
      )
    },
    async claim() {
      // Reuse an id only for the store of the interrupted start. Two stores with the same id would be
      // indistinguishable.
      const clusterId = resumed ?? init.createClusterId()
      if (resumed === undefined) await rememberForming(store, clusterId)
      await gate.claim(clusterId, {
        signal,
        onProgress: reportProgress,
        check: checkUnclaimed(shared, clusterId),
      })
      if (shared.location.startsWith('postgres://')) log.warn({ store: shared.location }, frozenStoreWarning)
      return clusterId
    },
    async awaitHeads(feed) {
      const deadline = clock.now() + headsMsMax
      for (let attempt = 1; feed !== undefined; attempt += 1) {
        signal.throwIfAborted()
        try {
          await feed.refresh()
          return
        } catch (error) {
          if (!hasCode(error, 'UNAVAILABLE') || clock.now() >= deadline) throw error
          if (attempt === 1) reportProgress(`waiting for the store: ${error.message}`)
        }
        await pause(clock, retryDelayMs, signal)
      }
    },
  }
}

// All nodes of a cluster must use the same shared store, or they would serve two different histories.

type Located = Pick<SharedStore, 'location'>

/** The check for a joining or restarting node, which never claims a store. Throws CLUSTER_MISMATCH. */
function checkBelongs({ location }: Located, clusterId: string): (found: string | null) => void {
  return found => {
    if (found === clusterId) return
    const whose = found === null ? 'belongs to no cluster yet' : `belongs to cluster ${found}`
    throw new GlynError(
      'CLUSTER_MISMATCH',
      `store ${location}: it ${whose}, but this node belongs to cluster ${clusterId}, which uses a different store. Start the node with the same --store as the other nodes, including the database and ?schema=`,
      { details: { found, wanted: clusterId } },
    )
  }
}

/**
 * The check for a node that forms a cluster: the store must be unclaimed. `forming` is the cluster id of an earlier,
 * interrupted start. Throws CLUSTER_MISMATCH.
 */
function checkUnclaimed({ location }: Located, forming: string | undefined): (found: string | null) => void {
  return found => {
    if (found === null || found === forming) return
    throw new GlynError(
      'CLUSTER_MISMATCH',
      `store ${location}: it belongs to cluster ${found}, but this node has no --bootstrap and no data of that cluster, so it would form ${forming === undefined ? 'a new one' : `cluster ${forming}`}. Join with --bootstrap, use the original data directory, or choose another --store or ?schema=. If all nodes of cluster ${found} are permanently lost, see docs/operate/stores.md, "One cluster, one store"`,
      { details: { found, wanted: forming ?? null } },
    )
  }
}
