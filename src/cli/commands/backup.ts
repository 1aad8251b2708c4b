// `backup` writes the history of a running cluster to one file. `backup verify` checks the integrity of such a file.

import { resolve } from 'node:path'
import { Command } from 'commander'
import { toLocation } from '../../api/history/archive-location.ts'
import { GlynError, hasCode, isGlynError, messageOf } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { KeyAudit, type KeyAuditReport } from '../../features/archive/keys/key-audit.ts'
import type { BackupHeader, BackupPart, BackupSummary } from '../../features/backup/backup-contents.ts'
import { type BackupName, nameBackup, pruneBackups } from '../../features/backup/backup-series.ts'
import { readToEnd, saveBackup, verifyBackup } from '../../features/backup/save-backup.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type ArchivedFlags, archiveUrlOf, openArchived } from '../history/archived.ts'
import { openKeyAudit, saveKeys } from '../history/backup-keys.ts'
import { entriesIn } from '../history/entries-in.ts'
import { describeKeys, keyFaults } from '../history/key-report.ts'
import { createReadProgress, type ReadProgress } from '../history/read-progress.ts'
import { describeTime, headerWarnings, listAggregates, listRanges } from '../history/restore-report.ts'
import { type CommandContext, type Io, writeJson, writeLine } from '../io.ts'
import { createProgressBar } from '../output/progress-bar.ts'
import { createStderrLog } from '../output/stderr-log.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node backup bank.backup
  $ glyn-node backup - | ssh vault 'cat > bank.backup'

  # For a nightly job: write a dated file into a folder, and keep the last 14
  $ glyn-node backup /var/backups/bank --keep 14

  # The same, with your own file name
  $ glyn-node backup 'bank-{date}.backup' --keep 14

  # Turn a shared store of glyn-node 0.12.0 or earlier into a backup
  $ glyn-node backup moved.backup --from-shared-store ./history.db --topic bank_events

  # Verify a backup, and restore it; neither needs a running node
  $ glyn-node backup verify bank.backup
  $ glyn-node restore bank.backup --data-dir ./new

A backup covers every partition, including those without a replica on this node.
It contains every command that was acknowledged before it began. It contains no
read models, because queries rebuild them from the history.

The keys of personal data go to the cluster's key copy (--keys-to), or else to
the folder glyn-keys beside the file, where \`forget\` still reaches them. Keep
that folder with the backups. See docs/operate/backups.md#backup-files.`

interface BackupFlags extends TargetFlags {
  readonly keep?: string
  readonly withoutKeys?: boolean
  readonly fromSharedStore?: string
  readonly topic?: string
  readonly json?: boolean
}

export function createBackupCommand(context: CommandContext): Command {
  const { io } = context
  const command = new Command('backup')
    .description('Writes the history of a running cluster to one file.')
    .argument('<file>', 'a new file (its name may contain {date} and {time}), a folder, or - for stdout')
    .option(
      '--keep <count>',
      'keep only this many backups of this cluster with the same name pattern; older ones are deleted after the new one is complete',
    )
    .option('--without-keys', 'do not save the keys of personal data, which a restore needs to read it')
    .option(
      '--from-shared-store <source>',
      'read this shared store of glyn-node 0.12.0 or earlier instead: a postgres:// URL, or a SQLite file',
    )
    .option('--topic <topic>', 'with --from-shared-store: the topic of its cluster')
    .option('--json', 'print the summary as JSON (to stderr if the backup goes to stdout)')
    .addHelpText('after', examples)
  addTargetOptions(command).action(async (path: string, flags: BackupFlags) => {
    if (flags.fromSharedStore !== undefined)
      return await moveSharedStore(io, path, flags.fromSharedStore, flags)
    if (flags.topic !== undefined)
      throw new GlynError('INVALID_ARGUMENT', '--topic needs --from-shared-store')
    const name = path === '-' ? null : nameBackup(resolve(io.cwd, path), Date.now())
    const problems: string[] = []
    const keep = checkKeep(flags.keep, name)
    const audit = new KeyAudit(undefined)
    const needsKeys = (): boolean => audit.report().encryptedEvents > 0
    const log = createStderrLog(io, { level: 'warn' })
    let keyLocation: string | undefined
    const summary = await untilStopped(io, 'the backup was not completed', signal =>
      withBar(io, 'backup', async onProgress => {
        let summary: BackupSummary | undefined
        await withControlClient(io, flags, async client => {
          const bytes = client.backup({ signal })
          const onPart = (part: BackupPart) => (needsKeys() ? undefined : audit.take(part, signal))
          const reading = { onProgress, signal, onPart }
          summary = await (name === null
            ? readToEnd(bytes, 'the backup', { ...reading, onBytes: part => put(io, part) })
            : saveBackup(bytes, name.file, reading))
          const file = name?.file ?? null
          if (flags.withoutKeys !== true && needsKeys())
            keyLocation = await saveKeys(client, summary, { file, log, signal }).catch((error: unknown) => {
              signal.throwIfAborted()
              throw keysNotSaved(file, error)
            })
          // Do not record this backup in the cluster, because there is no way to know whether stdout is saved.
          if (name === null) return
          const isRepeated = name.pattern !== null
          const { takenAt, cluster } = summary
          await client
            .noteBackup({ cluster: cluster.clusterId, takenAt, isRepeated })
            .catch((error: unknown) => {
              const why = messageOf(error)
              problems.push(
                `this backup could not be recorded in the cluster, so status may report that a backup is overdue: ${why}`,
              )
            })
        })
        return summary
      }),
    )
    if (summary === undefined) return
    const { file, pattern } = name ?? { file: '-', pattern: null }
    const pruned =
      keep === null || pattern === null
        ? { removed: [], problems: [] }
        : await pruneBackups({ file, pattern }, { keep, newest: summary })
    const { removed } = pruned
    // Show the path as the user typed it, if it names the file itself.
    const shown = name !== null && resolve(io.cwd, path) === file ? path : file
    await printSummary(io, shown, { flags, summary, what: 'saved', removed, keyLocation })
    if (summary.lostRanges !== undefined) context.setExitCode(1)
    if (summary.lostRanges !== undefined)
      problems.push(
        [
          'The backup is incomplete. These log entries are in a damaged part of the archive, and no running node has them:',
          ...listRanges(summary.lostRanges),
          'Keep your older backups. To restore this one, use --skip-damaged.',
        ].join('\n'),
      )
    for (const problem of [...problems, ...pruned.problems]) await writeLine(io.stderr, `warning: ${problem}`)
  })
  return command.addCommand(createVerifyCommand(context))
}

const keysNotSaved = (file: string | null, cause: unknown): GlynError =>
  new GlynError(
    isGlynError(cause) ? cause.code : 'INVALID_ARGUMENT',
    [
      `${file ?? 'the backup'} is written, but a restore could not read its personal data, because the keys were not saved: ${messageOf(cause)}`,
      'Back up into a folder that the node can write to, or start all members with --archive and --keys-to. To accept a backup without keys, add --without-keys.',
    ].join('\n'),
    { cause },
  )

async function moveSharedStore(io: Io, path: string, source: string, flags: BackupFlags): Promise<void> {
  const { topic } = flags
  if (topic === undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--from-shared-store needs --topic, because the store does not record it',
    )
  if (path === '-' || (flags.keep ?? flags.url ?? flags.dataDir) !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--from-shared-store writes one file and needs no node. Name a file, and omit --keep, --url and --data-dir',
    )
  const { withSharedStore } = await import('../../features/backup/open-shared-store.ts')
  const { encodeSharedStore } = await import('../../features/backup/encode-shared-store.ts')
  const { file } = nameBackup(resolve(io.cwd, path), Date.now())
  const { onPhase, onProgress, stop } = createReadProgress(io, 'backup', { isJson: flags.json })
  onPhase('reading the shared store')
  const summary = await untilStopped(io, 'the backup was not completed', signal =>
    withSharedStore(source, io.cwd, (store, binding) =>
      saveBackup(encodeSharedStore(store, { ...binding, topic }, signal), file, { onProgress, signal }),
    ),
  ).finally(stop)
  await printSummary(io, resolve(io.cwd, path) === file ? path : file, { flags, summary, what: 'saved' })
}

function createVerifyCommand({ io }: CommandContext): Command {
  return new Command('verify')
    .description(
      'Verifies a backup or an archive, by checking every entry and the keys of its personal data.',
    )
    .argument('<file>', 'the backup file, or the URL of an archive')
    .option('--at <time>', 'with an archive: verify up to this time (default: the newest restore point)')
    .option('--cluster <id>', 'with an archive: the cluster to read, if it has several')
    .option(
      '--keys <location>',
      'the folder or URL of the keys (default: where the cluster saved them)',
      text => toLocation(text, io.cwd),
    )
    .option('--without-keys', 'check only the history, and not the keys of its personal data')
    .option('--json', 'print the result as JSON')
    .action(async (file: string, _flags: object, command: Command) => {
      const flags = command.optsWithGlobals<{ keys?: string } & BackupFlags & ArchivedFlags>()
      if (flags.withoutKeys === true && flags.keys !== undefined)
        throw new GlynError('INVALID_ARGUMENT', '--keys cannot be combined with --without-keys')
      const progress = createReadProgress(io, 'verify', { isJson: flags.json })
      const path = resolve(io.cwd, file)
      const source = { keys: flags.keys, file: archiveUrlOf(file, path) === null ? path : null }
      const audit =
        flags.withoutKeys === true
          ? new KeyAudit(undefined)
          : await openKeyAudit(source, 'To check only the history, add --without-keys', progress)
      const summary = await verify(io, file, flags, { progress, audit }).finally(progress.stop)
      const keys = audit.report()
      const faults = keyFaults(keys)
      if (faults.length > 0)
        throw new GlynError(
          'FILE_DAMAGED',
          [`${file} is intact, but its key copy is not.`, ...faults].join('\n'),
          { details: { keys } },
        )
      await printSummary(io, file, { flags, summary, what: 'intact', keys })
    })
}

/** Throws FILE_DAMAGED unless a restore would recover everything. */
async function verify(
  io: Io,
  file: string,
  flags: ArchivedFlags,
  { progress, audit }: { readonly progress: ReadProgress; readonly audit: KeyAudit },
): Promise<BackupSummary> {
  const path = resolve(io.cwd, file)
  const { onProgress } = progress
  const openPoint = await openArchived(file, path, flags, progress)
  if (openPoint === null) {
    progress.onPhase('verifying')
    const { signal } = new AbortController()
    const summary = await verifyBackup(path, { onProgress, onPart: part => audit.take(part, signal) })
    if (summary.lostRanges === undefined) return summary
    throw damageError(
      `${file} is intact but incomplete, because the archive was damaged when the backup was made.`,
      [],
      summary,
    )
  }
  return await untilStopped(io, 'the verification is incomplete', async signal => {
    const damage = new Set<string>()
    const read = async (skipsDamage: boolean): Promise<BackupSummary> => {
      const point = await openPoint({ signal, skipsDamage, onDamage: message => damage.add(message) })
      progress.onPhase(skipsDamage ? 'looking for more damage' : 'verifying')
      return await readToEnd(point(), file, {
        onProgress,
        ...(skipsDamage ? {} : { onPart: part => audit.take(part, signal) }),
      })
    }
    try {
      return await read(false)
    } catch (error) {
      if (!hasCode(error, 'FILE_DAMAGED')) throw error
      const salvaged = await read(true).catch((failure: unknown) => {
        if (!hasCode(failure, 'FILE_DAMAGED', 'ENTITY_NOT_FOUND')) throw failure
        damage.add(failure.message)
        return null
      })
      throw damageError(error.message, [...damage], salvaged, error.details)
    }
  })
}

/** `salvaged` is what `restore --skip-damaged` would recover, or null if it would fail, too. */
function damageError(
  heading: string,
  damage: readonly string[],
  salvaged: BackupSummary | null,
  details: unknown = {},
): GlynError {
  const lostRanges = salvaged?.lostRanges ?? []
  const lines = [
    heading,
    ...(damage.length === 0 ? [] : ['All damage:', ...damage.map(message => `  ${message}`)]),
    ...(lostRanges.length === 0 ? [] : ['Lost log entries:', ...listRanges(lostRanges)]),
    ...(salvaged === null
      ? []
      : [
          `\`glyn-node restore --skip-damaged\` recovers ${counted(salvaged.events, 'event')}, as of ${salvaged.takenAt}.`,
        ]),
  ]
  return new GlynError('FILE_DAMAGED', lines.join('\n'), {
    details: { ...(details as object), damage, lostRanges },
  })
}

/** Parses `--keep`. Null means that all backups are kept. Throws INVALID_ARGUMENT. */
function checkKeep(input: string | undefined, name: BackupName | null): number | null {
  if (input === undefined) return null
  const keep = Number(input)
  if (!Number.isSafeInteger(keep) || keep < 1)
    throw new GlynError('INVALID_ARGUMENT', `--keep is ${input}; allowed: a whole number from 1`)
  if (name !== null && name.pattern !== null) return keep
  throw new GlynError(
    'INVALID_ARGUMENT',
    '--keep needs an existing folder or a file name with {date}, so that the older backups can be identified',
  )
}

async function withBar<Result>(
  io: Io,
  what: string,
  work: (onProgress: (header: BackupHeader, entries: number) => void) => Promise<Result>,
): Promise<Result> {
  const bar = createProgressBar(io, what)
  try {
    return await work((header, entries) => bar.update(entries, entriesIn(header), `${entries} entries`))
  } finally {
    bar.stop()
  }
}

function put(io: Io, bytes: Buffer): Promise<void> {
  return new Promise((done, fail) => io.stdout.write(bytes, error => (error == null ? done() : fail(error))))
}

async function printSummary(
  io: Io,
  file: string,
  {
    flags,
    summary,
    what,
    removed,
    keys,
    keyLocation,
  }: {
    readonly flags: { readonly json?: boolean }
    readonly summary: BackupSummary
    readonly what: string
    readonly removed?: readonly string[]
    readonly keys?: KeyAuditReport
    readonly keyLocation?: string | undefined
  },
): Promise<void> {
  const output = file === '-' ? io.stderr : io.stdout
  const warnings = headerWarnings(summary)
  if (flags.json === true)
    return await writeJson(output, {
      file,
      ...summary,
      warnings,
      ...(keys === undefined ? {} : { keys }),
      ...(keyLocation === undefined ? {} : { keyLocation }),
      ...(removed === undefined ? {} : { removed }),
    })
  const { cluster, takenAt, bytes, entries, events, commands, hash, token } = summary
  const deleted = summary.removedLater?.aggregates ?? []
  const lines = [
    `${file === '-' ? 'the backup' : file} is ${what}: ${counted(entries, 'entry', 'entries')}, ${bytes} bytes`,
    `cluster  ${cluster.clusterId}, topic ${cluster.topic}, scope ${cluster.scope}, ${counted(cluster.partitions, 'partition')}, ${counted(cluster.replicas, 'replica')}`,
    `started  ${summary.requested === undefined ? takenAt : describeTime(summary)}`,
    `holds    ${counted(events, 'event')} of ${counted(commands, 'command')}`,
    `hash     ${hash}`,
    `token    ${token}`,
    ...(keys === undefined ? [] : describeKeys(keys)),
    ...(keyLocation === undefined ? [] : [`keys     ${keyLocation}; a restore needs them too`]),
    ...(removed === undefined || removed.length === 0 ? [] : [`removed  ${removed.join(', ')}`]),
    ...(deleted.length === 0
      ? []
      : [`Deleted after the restore point: ${deleted.length}`, ...listAggregates(deleted)]),
    ...warnings.map(warning => `WARNING: ${warning}`),
  ]
  await writeLine(output, lines.join('\n'))
}
