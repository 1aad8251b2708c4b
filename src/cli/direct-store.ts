// Implements `--store postgres://…`, which reads or writes a shared store directly, without a node.
import type { Command } from 'commander'
import { GlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import type { BoundSharedStore } from '../features/export/shared-store.ts'
import { parseCount } from './parse-arguments.ts'
import type { TargetFlags } from './target.ts'

export interface StoreFlags extends TargetFlags {
  readonly store?: string
  readonly partitions?: string
}

export const addStoreOptions = (command: Command): Command =>
  command
    .option('--store <url>', 'no node: the PostgreSQL database with this URL, postgres://…')
    .option('--scope <scope>', 'with --store, when it is new: the scope of the cluster (default: default)')
    .option('--partitions <n>', 'with --store, when it is new: the partitions of the cluster (default: 32)')

/** Returns false if the flags name no store. Throws INVALID_ARGUMENT for conflicting flags. */
export async function withDirectStore(
  flags: StoreFlags,
  call: (opened: BoundSharedStore) => Promise<void>,
): Promise<boolean> {
  const { store, scope, partitions } = flags
  if (store === undefined) {
    if (scope === undefined && partitions === undefined) return false
    throw new GlynError('INVALID_ARGUMENT', '--scope and --partitions go with --store: a node knows its own')
  }
  if (flags.dataDir !== undefined || flags.url !== undefined)
    throw new GlynError('INVALID_ARGUMENT', '--store stands alone: it goes with neither --data-dir nor --url')
  const { openBoundSharedStore } = await import('../features/export/shared-store.ts')
  const opened = await openBoundSharedStore(store, {
    ...(scope === undefined ? {} : { scope }),
    ...(partitions === undefined
      ? {}
      : { partitions: parseCount('--partitions', partitions, limits.partitionsMax) }),
  })
  try {
    await call(opened)
    return true
  } finally {
    await opened.store.close()
  }
}
