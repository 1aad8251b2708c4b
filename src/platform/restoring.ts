// A marker file identifies a data directory whose restore has not finished. No node may start on it, because a partial
// or empty history would look complete. Only a successful restore or an operator removes it.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { GlynError } from '../core/errors.ts'

export const restoringName = 'restoring.json'

export const isHalfRestored = (directory: string): boolean => existsSync(join(directory, restoringName))

export const halfRestoredRemedy =
  'run `glyn-node restore` on it again. To give up the restore, delete everything in the directory'

/** Throws STORE_CORRUPT if the directory holds an unfinished restore. */
export function refuseHalfRestored(directory: string): void {
  if (!isHalfRestored(directory)) return
  throw new GlynError(
    'STORE_CORRUPT',
    `${directory} is incomplete, because its restore was interrupted, has failed or is still running. Wait for a running restore. Otherwise ${halfRestoredRemedy}`,
  )
}
