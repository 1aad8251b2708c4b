// The error for a database that has partitions but no cluster, as an unfinished restore leaves it.
import { GlynError } from '../core/errors.ts'

export const noClusterError = (location: string): GlynError =>
  new GlynError(
    'STORE_FORMAT',
    `store ${location}: its table cluster is empty. If a restore is running, wait for it. If a restore has failed or was interrupted, run restore --store again. To give up the restore, name another schema with ?schema=`,
  )
