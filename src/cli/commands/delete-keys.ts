// `archive delete-keys`: deletes the key copy of a retired cluster. Nothing else does, because the other cluster may be production.

import { Command } from 'commander'
import { toLocation } from '../../api/history/archive-location.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import {
  deleteKeyCopy,
  type KeyCopyListing,
  listKeyCopies,
} from '../../features/archive/keys/read-key-copy.ts'
import { openObjectStore } from '../../features/archive/locations/open-object-store.ts'
import { withRetries } from '../../features/archive/locations/retrying-store.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { confirm, requireTerminal } from '../output/confirm.ts'

const deleting = { what: 'deleting keys', done: 'deleted' }

const details = `
After a restore, the keys of the old cluster stay in the key location. They can
still decrypt a subject that you forget in the new cluster. Delete them when the
old cluster is stopped permanently, and \`glyn-node archive sync\` or
\`glyn-node backup\` has succeeded in the new one.

WARNING: The encrypted events in the archive and the backups of the old cluster
can then no longer be restored. See docs/operate/encryption-keys.md.`

interface Flags {
  readonly cluster: string
  readonly yes?: boolean
  readonly json?: boolean
}

export function createDeleteKeysCommand({ io, setExitCode }: CommandContext): Command {
  return new Command('delete-keys')
    .description('Deletes the key copy of a retired cluster. Needs no running node.')
    .argument('<location>', 'the key location, as in --keys-to')
    .requiredOption('--cluster <id>', 'the cluster whose keys are deleted')
    .option('--yes', 'skip the confirmation prompt')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', details)
    .action(async (url: string, { cluster, yes, json }: Flags) => {
      if (yes !== true) requireTerminal(io, deleting)
      const store = withRetries(await openObjectStore(toLocation(url, io.cwd)), {
        clock: systemClock,
        random: Math.random,
      })
      const { location } = store
      const copies = await untilStopped(io, 'nothing was deleted', signal => listKeyCopies(store, signal))
      const copy = copies.find(found => found.cluster === cluster)
      if (copy === undefined) {
        const found =
          copies.length === 0
            ? 'It has no keys at all'
            : `It has the keys of ${copies.map(describe).join(', ')}`
        throw new GlynError(
          'ENTITY_NOT_FOUND',
          `${location} has no keys of cluster ${JSON.stringify(cluster)}. ${found}`,
        )
      }
      const remaining = copies.filter(other => other !== copy)
      const rest =
        remaining.length === 0
          ? 'This is the only key copy there.'
          : `The keys of ${remaining.map(describe).join(', ')} stay.`
      if (yes !== true)
        await confirm(
          io,
          'delete',
          `The keys of ${describe(copy)} will be deleted from ${location}. ${rest}`,
          deleting,
        )
      const { objects, isVersionKept } = await untilStopped(
        io,
        'run the command again to delete the rest',
        signal => deleteKeyCopy(store, { cluster, signal }),
      )
      if (isVersionKept) setExitCode(4)
      if (json === true) return await writeJson(io.stdout, { location, cluster, objects, isVersionKept })
      await writeLine(
        io.stdout,
        `The keys of cluster ${cluster} are deleted from ${location} (${counted(objects, 'object')}).`,
      )
      if (isVersionKept)
        await writeLine(
          io.stderr,
          'warning: the bucket has versioning turned on and still has the keys. Delete their noncurrent versions.',
        )
    })
}

const describe = ({ cluster, writtenAt }: KeyCopyListing): string =>
  `cluster ${cluster}${writtenAt === null ? '' : ` (last written ${writtenAt})`}`
