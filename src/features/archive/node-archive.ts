// What a starting node does before it joins its cluster: it opens the archive, and checks the options for offloading.
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { readSeenArchive } from '../../cluster/node-settings.ts'
import { GlynError } from '../../core/errors.ts'
import { formatDuration } from '../../core/format.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ObjectStore, ObjectStoreOpener } from './locations/object-store.ts'

/** The node options that decide whether events can be offloaded. */
export interface OffloadOptions {
  readonly keepLocalMs?: number | undefined
  readonly archiveAlone?: boolean | undefined
  readonly archive?: string | undefined
  readonly compressAfter?: number | undefined
  readonly dataDirectory: string | null
}

/** Opens the archive without checking that it is reachable. Throws INVALID_ARGUMENT for an invalid location. */
export async function openArchive(
  location: string | undefined,
  shared: Pick<SharedStore, 'location'> | undefined,
  { openObjectStore }: ObjectStoreOpener,
): Promise<ObjectStore | undefined> {
  if (location === undefined) return undefined
  if (shared === undefined) return await openObjectStore(location)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `archive is ${location}, and the events rest in ${shared.location}, not on the nodes; allowed: the backups of that database`,
  )
}

/** Throws INVALID_ARGUMENT if offloading is configured in a way that could never offload an event. */
export function checkKeepLocal(
  { keepLocalMs, archiveAlone = false, archive, compressAfter, dataDirectory }: OffloadOptions,
  shared: Pick<SharedStore, 'location'> | undefined,
): void {
  const refuse = (text: string): never => {
    throw new GlynError('INVALID_ARGUMENT', text)
  }
  if (typeof archiveAlone !== 'boolean')
    refuse(`archiveAlone is ${JSON.stringify(archiveAlone)}; allowed: true, false`)
  if (keepLocalMs === undefined) {
    if (archiveAlone)
      refuse(
        'archiveAlone is true, and all events stay on this node; allowed: with keepLocalMs (--keep-local 30d), or left out',
      )
    return
  }
  if (!Number.isSafeInteger(keepLocalMs) || keepLocalMs <= 0)
    refuse(
      `keepLocalMs is ${typeof keepLocalMs === 'string' ? JSON.stringify(keepLocalMs) : keepLocalMs}; allowed: a whole number of milliseconds above 0, such as 30 * 86_400_000, or left out`,
    )
  const is = `keepLocalMs (--keep-local) is ${formatDuration(keepLocalMs)}`
  if (shared !== undefined)
    refuse(`${is}, and the events rest in ${shared.location}, not on the nodes; allowed: left out`)
  if (dataDirectory === null)
    refuse(`${is}, and the events rest in memory; allowed: with a data directory, or left out`)
  if (archive === undefined)
    refuse(
      `${is}, and there is no archive to leave old events to; allowed: with archive (--archive file:///mnt/archive), or left out`,
    )
  if (compressAfter === undefined)
    refuse(
      `${is}, and only compressed events can leave; allowed: with compressAfter (--compress-after 1000000), or left out`,
    )
}

/**
 * Throws INVALID_ARGUMENT if the node has offloaded events but no archive. It would lead partitions whose old
 * aggregates it cannot load.
 */
export function checkNothingOffloaded(store: LocalStore, settings: ClusterSettings | undefined): void {
  const partitions = Array.from({ length: settings?.partitions ?? 0 }, (_, index) => index + 1)
  if (partitions.every(partition => store.archivable?.lastArchived(partition) === undefined)) return
  const location = readSeenArchive(store) ?? '<its place>'
  throw new GlynError(
    'INVALID_ARGUMENT',
    `archive is missing, and old events of ${store.location} rest in an archive only; allowed: --archive ${location}, or a copy of it. For a node with all events, replace this one with an empty one without --keep-local`,
  )
}
