// The two databases that an operator's command works on, and the checks that the commands share.
import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { ClusterRow, ConfirmedView } from '../../log-engine/log-store.ts'
import { pause } from '../../time/waiting.ts'
import type { KeyDatabase } from '../erasure/index.ts'
import type { LogAdmin } from './log-admin.ts'

export interface Databases {
  readonly admin: LogAdmin
  /** Undefined without `--keys-store`. */
  readonly keys: KeyDatabase | undefined
  readonly clock: Clock
  /** Returns a new id for a cluster or a key database. */
  readonly createId: () => string
}

/** A running node sends ten heartbeats in this time, and polls the key database twice. */
const watchMs = 2500

/** Throws ENTITY_NOT_FOUND for an empty database. */
export async function requireCluster(admin: LogAdmin): Promise<ClusterRow> {
  const cluster = await admin.cluster()
  if (cluster !== undefined) return cluster
  throw new GlynError(
    'ENTITY_NOT_FOUND',
    `store ${admin.location}: it has no cluster. Check --store, including the schema of a PostgreSQL URL`,
  )
}

/** Watches the heartbeats for a moment. Returns the later view, and the names of the nodes that are running. */
export async function watchNodes({
  admin,
  clock,
}: Pick<Databases, 'admin' | 'clock'>): Promise<{ view: ConfirmedView; running: readonly string[] }> {
  const before = new Map((await admin.confirm()).nodes.map(({ id, counter }) => [id, counter]))
  await pause(clock, watchMs)
  const view = await admin.confirm()
  const moved = view.nodes.filter(({ id, counter }) => before.get(id) !== counter)
  return { view, running: moved.map(({ report }) => report.node.name).sort() }
}

/** Throws ALREADY_RUNNING if nodes poll this key database, which must exist. */
export async function checkKeysUnused(keys: KeyDatabase, clock: Clock): Promise<void> {
  const before = await keys.polls()
  await pause(clock, watchMs)
  if ((await keys.polls()) === before) return
  throw new GlynError(
    'ALREADY_RUNNING',
    `key store ${keys.location}: running nodes use it. Stop them if the new cluster replaces theirs. A clone needs its own copy of the key store`,
  )
}

/** The last step of a command, so that an earlier failure leaves the key database with its old owner. */
export async function transferKeys(keys: KeyDatabase, clusterId: string): Promise<void> {
  try {
    await keys.transfer(clusterId)
  } catch (cause) {
    throw new GlynError(
      'UNAVAILABLE',
      `the log now belongs to cluster ${clusterId}, but the key store could not be given to it: ${messageOf(cause)}. Finish with glyn-node store adopt`,
      { cause },
    )
  }
}
