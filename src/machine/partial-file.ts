// Tells the partial file of an interrupted export or backup from a user's file that has the same name.
import { createReadStream, lstatSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { GlynError } from '../core/errors.ts'

/** Throws INVALID_ARGUMENT unless `part` is missing, or is a regular file that matches one of `prefixes` as far as it goes. */
export async function refuseForeignPart(
  part: string,
  kind: string,
  prefixes: readonly string[],
): Promise<void> {
  const stats = lstatSync(part, { throwIfNoEntry: false })
  if (stats === undefined) return
  // After a power failure, an unsynced file may consist of zeros.
  for (const prefix of stats.isFile() ? [...prefixes, '\0'.repeat(64)] : [])
    if (prefix.startsWith(await text(createReadStream(part, { end: prefix.length - 1 })))) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${part} is not part of ${kind}. Move it away, or name another file.`,
  )
}
