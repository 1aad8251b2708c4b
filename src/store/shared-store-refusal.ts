// Refuses the shared stores of releases up to 0.12.0, which must never open as an empty cluster.
import { GlynError } from '../core/errors.ts'

/** `found` says what was opened, and `backup` is the step that turns it into `moved.backup`. */
export const refusalWith = (found: string, backup: string): GlynError =>
  new GlynError(
    'STORE_FORMAT',
    [
      `${found} a shared store of glyn-node 0.12.0 or earlier, which this release cannot run on. Stop all its nodes, and move it:`,
      `  ${backup}`,
      '  glyn-node restore moved.backup --data-dir <new directory> --store <new store>',
      'The old store is only read. See CHANGELOG.md#move-from-a-shared-store.',
    ].join('\n'),
  )

/** `source` is the argument that names the old store: a quoted path, or a placeholder for a URL, which may hold a password. */
export const sharedStoreRefusal = (found: string, source: string, topic = '<topic>'): GlynError =>
  refusalWith(found, `glyn-node backup moved.backup --from-shared-store ${source} --topic ${topic}`)
