// A marker file identifies a data directory whose restore has not finished. No node may start on it, because a partial
// history would look complete.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { GlynError } from '../core/errors.ts'

export const restoringName = 'restoring.json'

/** Throws STORE_CORRUPT if the directory holds an unfinished restore. */
export function refuseHalfRestored(directory: string): void {
  if (!existsSync(join(directory, restoringName))) return
  throw new GlynError(
    'STORE_CORRUPT',
    `${directory} is incomplete, because its restore was interrupted or is still running. Wait for a running restore. Otherwise run \`glyn-node restore\` on it again, or delete the directory`,
  )
}
