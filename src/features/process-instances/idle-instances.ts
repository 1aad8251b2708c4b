// Finds running instances that still lack the timers of a migration. An idle instance is not migrated until an operator
// asks for it, so its new timers would come late.
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { activeVersionOf } from '../../cluster/versions/process-versions.ts'
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import type { OwnReactionStatus } from '../../readers/reaction-host/reaction-status.ts'
import { byBytes } from '../../store/key-order.ts'
import type { InstancePagesNeeds, ReadPage } from './instance-pages.ts'

const pollIntervalMs = 5000
const pageTimeoutMs = 10_000
const reportTimeoutMs = 1000

/** Returns the id of one such instance by the name of its process, as far as it is known. Each call continues the search. */
export type FindIdleInstances = (reactions: readonly OwnReactionStatus[]) => ReadonlyMap<string, string>

export interface IdleInstancesNeeds extends Pick<InstancePagesNeeds, 'table' | 'members'> {
  readonly self: string
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  readonly closed: AbortSignal
}

interface Search {
  /** No instance up to this id is outdated. That stays true, because only the active version starts instances. */
  after: string | null
  found: string | undefined
  /** It is infinite during a read, and once the search is complete. */
  nextReadMs: number
}

export interface IdleInstances {
  readonly find: FindIdleInstances
  /** Makes the searching node discard what it has found, so that `status` does not ask for a migration that is done. */
  reportMigration(): Promise<void>
}

/** Only the controller's leader searches, so that a cluster reads each instance once. */
export function createIdleInstances(needs: IdleInstancesNeeds, readPage: ReadPage): IdleInstances {
  const { clock, log, closed } = needs
  /** By version and original name. */
  const searches = new Map<string, Search>()
  let migrations = 0
  const migrated = needs.members.method<undefined, void>('instances.migrated', 'open-in-outage', () => {
    migrations += 1
    for (const search of searches.values()) search.found = undefined
  })

  async function advance(search: Search, process: string, version: number): Promise<void> {
    for (;;) {
      // While an instance is known, each round reads only the smallest page that has it.
      const filter = {
        status: 'running',
        lastStepMsMax: null,
        limit: search.found === undefined ? 1000 : 1,
      } as const
      const migrationsBefore = migrations
      const page = await readPage(process, {
        after: search.after,
        filter,
        timeoutMs: pageTimeoutMs,
        signal: closed,
      })
      if (migrations !== migrationsBefore) continue
      const instances = page.instances.toSorted((a, b) => byBytes(a.id, b.id))
      const index = instances.findIndex(one => (one.version ?? version) < version)
      search.found = instances[index]?.id
      search.after = index === -1 ? page.next : (instances[index - 1]?.id ?? search.after)
      if (index !== -1) search.nextReadMs = clock.now() + pollIntervalMs
      if (index !== -1 || page.next === null) return
    }
  }

  const find: FindIdleInstances = reactions => {
    const found = new Map<string, string>()
    for (const { name, formerly = name, addsTimersIn: version } of reactions) {
      if (version === undefined || activeVersionOf(needs.state(), formerly) < version) continue
      if (needs.table.leaderOf(controllerPartition).leader !== needs.self) continue
      const search = searches.getOrInsertComputed(`${version} ${formerly}`, () => ({
        after: null,
        found: undefined,
        nextReadMs: 0,
      }))
      if (search.found !== undefined) found.set(name, search.found)
      if (clock.now() < search.nextReadMs) continue
      search.nextReadMs = Number.POSITIVE_INFINITY
      advance(search, formerly, version).catch((error: unknown) => {
        // `status` reports a partition without a leader separately.
        log.debug({ process: name }, `process/${name}: its instances cannot be read: ${messageOf(error)}`)
        search.nextReadMs = clock.now() + pollIntervalMs
      })
    }
    return found
  }

  async function reportMigration(): Promise<void> {
    const { leader } = needs.table.leaderOf(controllerPartition)
    // A leader that misses the call, or runs 0.13.0, notices the migration at its next read.
    if (leader !== null) await migrated.tryOn(leader, undefined, { timeoutMs: reportTimeoutMs })
  }

  return { find, reportMigration }
}
