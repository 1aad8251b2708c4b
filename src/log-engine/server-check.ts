// Notices that the database's server has changed. Empty nodes have no cache that could reveal a restore, so a new server
// is trusted only if it continues the cache of a member that followed the old one. Otherwise an operator decides.

import type { ServerChange } from '../core/aggregate/system-types.ts'
import { messageOf } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { LocalStore } from '../store/store.ts'
import type { EngineContext } from './engine-context.ts'
import type { ConfirmedView, PartitionRow } from './log-store.ts'

/** The confirmed server that this cache has last followed as a member. */
const followedSetting = 'followedServer'

export const isUnconfirmed = ({ recorded, current }: ConfirmedView['server']): boolean =>
  recorded !== null && current !== null && recorded !== current

const rememberFollowed = (store: Pick<LocalStore, 'write'>, server: string | null): Promise<void> =>
  store.write({ partitions: [], snapshots: [], settings: { [followedSetting]: server } })

/** Call it for a removed node. The cluster wrote on without it, so its cache would also fit a restored database. */
export const forgetFollowedServer = (store: Pick<LocalStore, 'write'>): Promise<void> =>
  rememberFollowed(store, null)

export interface ServerCheck {
  /** Call it with each heartbeat's view, before the node acts on it. */
  observe(view: ConfirmedView): void
  isUnconfirmed(): boolean
  /** Returns the unconfirmed change, unless this node's cache is about to confirm it or to halt the cluster. */
  unverifiableChange(): ServerChange | undefined
}

export function createServerCheck(
  context: Pick<EngineContext, 'database' | 'log' | 'health' | 'groups' | 'settle'>,
  init: {
    readonly store: Pick<LocalStore, 'settings' | 'write'>
    /** Called when `isUnconfirmed` has changed. */
    readonly onChanged: () => void
  },
): ServerCheck {
  const { database, log, health, groups } = context
  let followed = init.store.settings().get(followedSetting)
  /** The unconfirmed change, and the ends of the logs when this node first saw it. */
  let pending: (ServerChange & { readonly rows: readonly PartitionRow[] }) | undefined
  let isWriting = false

  /** A cache that has reached these ends has verified that they continue it. A query node lacks most partitions. */
  const hasReached = (rows: readonly PartitionRow[]): boolean =>
    rows.every(({ partition, end }) => (groups.get(partition)?.cached.index ?? -1) >= end.index)

  function record(server: string): void {
    if (isWriting) return
    isWriting = true
    const finish = (): void => {
      isWriting = false
    }
    context.settle(database.confirmServer(server), finish, error => {
      health.failed(error)
      finish()
    })
  }

  function follow(server: string): void {
    followed = server
    // Without the setting, the next failover merely needs another node or an operator.
    rememberFollowed(init.store, server).catch((error: unknown) =>
      log.warn(
        { error: messageOf(error), fault: faultOf(error) },
        "store: could not record the database's server",
      ),
    )
  }

  function report({ recorded, current }: ConfirmedView['server']): void {
    const fields = { store: database.location, recorded, current }
    if (pending === undefined) log.info(fields, 'store: the new server is confirmed')
    else if (followed === recorded)
      log.info(fields, 'store: the server has changed, so this node compares its cache with the log')
    else
      log.warn(
        fields,
        'store: the server has changed, and this node has no cache from before. Unless another node has one, handlers and activities wait for an operator: see glyn-node store status',
      )
    init.onChanged()
  }

  return {
    observe({ server, partitions, halt }) {
      const { recorded, current } = server
      const before = pending
      if (recorded === null || current === null || !isUnconfirmed(server)) pending = undefined
      else if (pending?.from !== recorded || pending.to !== current)
        pending = { from: recorded, to: current, rows: partitions }
      if (pending !== before) report(server)
      if (current === null || halt !== null) return
      if (pending !== undefined) {
        if (followed === recorded && hasReached(pending.rows)) record(current)
      } else if (recorded === null) record(current)
      else if (followed !== current) follow(current)
    },
    isUnconfirmed: () => pending !== undefined,
    unverifiableChange: () =>
      pending === undefined || followed === pending.from ? undefined : { from: pending.from, to: pending.to },
  }
}
