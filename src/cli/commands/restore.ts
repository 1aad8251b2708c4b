// `restore`: a new data directory with the history of a backup, or of an archive at a moment.
import { createReadStream } from 'node:fs'
import { access, constants } from 'node:fs/promises'
import { resolve } from 'node:path'
import { Command } from 'commander'
import { openObjectStore } from '../../backup/archive/open-object-store.ts'
import { missingPoint, removedSince } from '../../backup/backup-contents.ts'
import { loadKeyCopy } from '../../backup/keys/read-key-copy.ts'
import { type RestoreSummary, restoreBackup } from '../../backup/restore-backup.ts'
import { toFileError } from '../../backup/run-export.ts'
import { type ArchivedFlags, openArchived } from '../archived.ts'
import { asCalled } from '../as-called.ts'
import { entriesIn } from '../entries-in.ts'
import { type CommandContext, type Io, writeJson, writeLine } from '../io.ts'
import { createProgressBar } from '../progress-bar.ts'
import { createStderrLog } from '../stderr-log.ts'
import { untilStopped } from '../stopping.ts'

const examples = `
Examples:
  $ glyn-node restore bank.backup --data-dir ./new
  $ glyn-node restore file:///mnt/archive --data-dir ./new                          the newest restore point
  $ glyn-node restore file:///mnt/archive --data-dir ./new --at 2026-12-24T08:00    the last one before that moment (UTC)
  $ ssh vault 'cat bank.backup' | glyn-node restore - --data-dir ./new
  $ glyn-node start --topic bank_events --data-dir ./new

The directory is made, or is empty. It becomes that of a new node in a new cluster of one node, with every event at the
position that it had. Add nodes with \`glyn-node start --bootstrap\` as always, and the replicas spread. Stop the old cluster
for good before clients use the new one: the two know nothing of each other.
An interrupted restore leaves a directory that no node starts on; run it again. docs/moving.md tells more.`

interface RestoreFlags extends ArchivedFlags {
  readonly dataDir: string
  readonly json?: boolean
  readonly keys?: string
}

export function createRestoreCommand({ io }: CommandContext): Command {
  return new Command('restore')
    .description('Makes a new data directory from a backup or an archive.')
    .argument('<file>', 'the backup; - for stdin; or an archive: file:///mnt/archive, s3://bucket/prefix')
    .requiredOption('--data-dir <dir>', 'the directory to make')
    .option('--at <time>', 'of an archive: as it was then (default: the newest restore point)')
    .option('--cluster <id>', 'of an archive: which cluster, if it has several')
    .option('--keys <place>', 'with the keys of encrypted data that --keys-to has copied there')
    .option('--json', 'one JSON object')
    .addHelpText('after', examples)
    .action(async (file: string, flags: RestoreFlags) => {
      const bar = createProgressBar(io, 'restore')
      const path = resolve(io.cwd, file)
      const directory = resolve(io.cwd, flags.dataDir)
      const archive = await openArchived(file, path, flags)
      const place = flags.keys === undefined ? undefined : await openObjectStore(flags.keys)
      try {
        // Before anything is made.
        if (file !== '-' && archive === null) await access(path, constants.R_OK)
        const summary = await untilStopped(io, 'nothing was restored', signal =>
          restoreBackup(
            archive?.(signal) ??
              (file === '-' ? io.stdin : createReadStream(path, { highWaterMark: 1024 * 1024 })),
            file === '-' ? 'stdin' : file,
            directory,
            {
              log: createStderrLog(io, { level: 'warn' }),
              signal,
              ...(place === undefined
                ? {}
                : { loadKeys: (cluster, into) => loadKeyCopy(place, { cluster, into, signal }) }),
              onProgress: (header, entries) => bar.update(entries, entriesIn(header), `${entries} entries`),
            },
          ),
        )
        bar.stop()
        if (flags.json === true) await writeJson(io.stdout, { dataDir: directory, ...summary })
        else await tell(io, flags.dataDir, summary)
      } catch (error) {
        throw archive === null ? toFileError(error, path) : error
      } finally {
        bar.stop()
      }
    })
}

async function tell(io: Io, directory: string, summary: RestoreSummary): Promise<void> {
  const { cluster, clusterId, entries, events, commands, hash, token } = summary
  const { topic, scope } = cluster
  const start = `glyn-node start --topic ${topic}${scope === 'default' ? '' : ` --scope ${scope}`} --data-dir ${directory}`
  const lines = [
    `${directory} is restored: ${entries} entries, ${events} events of ${commands} commands`,
    `as of    ${summary.takenAt}`,
    `cluster  ${clusterId} (was ${cluster.clusterId})`,
    `hash     ${hash}`,
    `token    ${token}`,
    ...missingPoint(summary),
    ...removedSince(summary),
    `start it with: ${start}`,
  ]
  await writeLine(io.stdout, asCalled(io, lines.join('\n')))
}
