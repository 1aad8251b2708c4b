// Lets a new node copy a read model from a member that has the same version of it, instead of building it.

import { join } from 'node:path'
import { messageOf } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import { removeFolder } from '../../machine/remove-file.ts'
import type { SeedReadModel } from '../../readers/query/query.ts'
import { createSeedFetcher, type FetchNeeds } from './fetch-seed.ts'
import { type OfferNeeds, serveSeeds } from './offer-seeds.ts'

export interface SeedingNeeds extends Omit<OfferNeeds & FetchNeeds, 'folder' | 'scratch' | 'closed'> {
  /** True if this process has joined the cluster with an empty data directory. */
  readonly isNewMember: boolean
}

/** Serves other members. Returns undefined unless this node may take read models itself. */
export async function startSeeding(
  needs: SeedingNeeds,
  { dataDirectory, closed }: { readonly dataDirectory: string; readonly closed: AbortSignal },
): Promise<SeedReadModel | undefined> {
  const folder = join(dataDirectory, 'queries')
  const scratch = join(folder, 'seeds')
  // A crash may have left snapshots and unfinished downloads.
  await removeFolder(scratch).catch((error: unknown) =>
    needs.log.warn(
      { error: messageOf(error), fault: faultOf(error) },
      `${scratch} could not be removed; delete it to free its space`,
    ),
  )
  const calls = serveSeeds({ ...needs, folder, scratch, closed })
  // The members may run a release without this node's upcasters.
  return needs.isNewMember && !needs.upcaster.isNeeded
    ? createSeedFetcher({ ...needs, scratch, closed }, calls)
    : undefined
}
