// Implements `--store postgres://…`, which reads or writes a shared store directly, without a node.
import type { Command } from 'commander'
import { GlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import type { BoundSharedStore } from '../features/export/shared-store.ts'
import { parseCount } from './arguments/parse-arguments.ts'
import type { TargetFlags } from './target.ts'

export interface StoreFlags extends TargetFlags {
  readonly store?: string
  readonly partitions?: string
}

export const addStoreOptions = (command: Command): Command =>
  command
    .option(
      '--store <url>',
      'use this PostgreSQL database (postgres://…, not mode=log) directly, without a node',
    )
    .option(
      '--scope <scope>',
      'with --store, for a new database: the scope of the cluster (default: default)',
    )
    .option('--partitions <n>', 'with --store, for a new database: the number of partitions (default: 32)')

/** Returns false if the flags name no store. Throws INVALID_ARGUMENT for conflicting flags. */
export async function withDirectStore(
  flags: StoreFlags,
  call: (opened: BoundSharedStore) => Promise<void>,
): Promise<boolean> {
  const { store, scope, partitions } = flags
  if (store === undefined) {
    if (scope === undefined && partitions === undefined) return false
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--scope and --partitions need --store, because a node already has these settings',
    )
  }
  if (flags.dataDir !== undefined || flags.url !== undefined)
    throw new GlynError('INVALID_ARGUMENT', '--store cannot be combined with --data-dir or --url')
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
