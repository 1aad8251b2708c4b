// `check` tests new application code against a real history, before the code is deployed.

import { createReadStream, existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { Command, Option } from 'commander'
import { toLocation } from '../../api/history/archive-location.ts'
import { controlSocketName } from '../../api/http/control-socket.ts'
import { describeKind } from '../../api/readers/describe-calls.ts'
import { reportTable, type Sides } from '../../api/readers/describe-verification.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { toFileError } from '../../machine/file-error.ts'
import { type CheckOptions, type CheckReport, checkRelease } from '../../offline/check/check-release.ts'
import { acceptableChecks, plural, type ReleaseFinding } from '../../offline/check/finding.ts'
import { keysOfCopy, keysOfDirectory } from '../../offline/history/decrypt-history.ts'
import { fromBackup, fromDataDirectory, fromNode } from '../../offline/history/read-history.ts'
import { keepYoungHeapSmall } from '../../plugin/release-memory.ts'
import { configOf, directoryOf } from '../arguments/config-directory.ts'
import { collect } from '../arguments/parse-arguments.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type ArchivedFlags, openArchived, openLocation } from '../history/archived.ts'
import { findKeys } from '../history/backup-keys.ts'
import { createReadProgress, type ReadProgress } from '../history/read-progress.ts'
import { type CommandContext, createPaint, type Io, writeJson, writeLine } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, openControlClient, type TargetFlags } from '../target.ts'

const examples = `
Examples:
  # Run this before every deployment
  $ glyn-node check --config new/config --against old/config --url https://prod.example.org

  # Read a backup instead of a node
  $ glyn-node check --against old/config --backup shop.backup

  # Read a data directory, whether or not its node is running
  $ glyn-node check --against old/config --data-dir /var/lib/glyn

  # Check 5% of the aggregates in an archive
  $ glyn-node check --against old/config --backup s3://backups/shop --sample 5

  # Accept that the states of orders are meant to change
  $ glyn-node check --against old/config --accept state:order

--config names the new code. The check imports the definitions in both
directories, but never calls a handler, an activity or a function query, and it
does not change the history. See
docs/operate/check.md.

Exit code: 1 if a check fails, or if a part could not be checked.`

interface CheckFlags extends TargetFlags, ArchivedFlags {
  readonly against?: string
  readonly backup?: string
  readonly keys?: string
  readonly sample?: string
  readonly accept?: readonly string[]
  readonly showValues?: boolean
  readonly json?: boolean
}

type Source = Pick<CheckOptions, 'readHistory' | 'openKeys'> & { close?(): Promise<void> }

export function createCheckCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('check')
    .description('Tests new application code against the real history, before you deploy it.')
    .option('--against <dir>', 'the config directory of the code that runs now')
    .option('--backup <location>', 'read the history from this backup file or archive, instead of a node')
    .option('--at <time>', 'with an archive: read up to this time (default: the newest restore point)')
    .option('--cluster <id>', 'with an archive: the cluster to read, if it has several')
    .option(
      '--keys <location>',
      'the folder or URL of the keys (default: where the cluster saved them)',
      text => toLocation(text, io.cwd),
    )
    .option('--sample <percent>', 'check only this percentage of the aggregates')
    .option('--accept <finding>', 'accept an intended change, such as state:order; repeatable', collect)
    .option('--show-values', 'print values from events, states and rows, which may be personal data')
    // Both flags state the default, and pipelines were told to pass them.
    .addOption(new Option('--strict').hideHelp())
    .addOption(new Option('--fail-on-risk').hideHelp())
    .option('--json', 'print the report as one JSON object')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (flags: CheckFlags) => {
    const options = {
      config: configOf(io, flags),
      against: flags.against === undefined ? null : directoryOf(io, '--against', flags.against),
      samplePercent: parsePercent(flags.sample),
      accept: flags.accept?.map(checkAccepted),
      showsValues: flags.showValues,
    }
    const report = await untilStopped(io, 'the check is incomplete', async signal => {
      const progress = createReadProgress(io, 'check', { isJson: flags.json })
      let source: Source | undefined
      const restoreHeap = keepYoungHeapSmall()
      try {
        source = await (flags.backup === undefined
          ? openNode(io, flags, progress)
          : openBackup(io, flags.backup, flags, progress))
        const openKeys =
          flags.keys === undefined ? source.openKeys : keysOfCopy(await openLocation(flags.keys, progress))
        return await checkRelease({
          ...options,
          readHistory: source.readHistory,
          openKeys,
          signal,
          onProgress: progress.onCount,
        })
      } finally {
        restoreHeap()
        progress.stop()
        await source?.close?.()
      }
    })
    const isComplete = countOf(report, 'skipped') === 0
    const ok = countOf(report, 'failed') === 0 && countUnchecked(report) === 0
    if (!ok) setExitCode(1)
    if (flags.json === true) await writeJson(io.stdout, { ok, isComplete, ...report })
    else await writeLine(io.stdout, formatReport(io, report, ok, options.samplePercent))
  })
}

function parsePercent(input: string | undefined): number {
  const percent = Number(input?.replace(/%$/, '') ?? 100)
  if (percent > 0 && percent <= 100) return percent
  throw new GlynError(
    'INVALID_ARGUMENT',
    `--sample is ${input}; allowed: a percentage above 0 and up to 100, such as 5`,
  )
}

function checkAccepted(value: string): string {
  if (acceptableChecks.some(check => value === check || value.startsWith(`${check}:`))) return value
  throw new GlynError(
    'INVALID_ARGUMENT',
    `--accept is ${value}; allowed: one of ${acceptableChecks.join(', ')}, optionally with a name, as in state:order`,
  )
}

async function openBackup(
  io: Io,
  location: string,
  flags: CheckFlags,
  progress: ReadProgress,
): Promise<Source> {
  if (flags.url !== undefined || flags.dataDir !== undefined)
    throw new GlynError('INVALID_ARGUMENT', 'Name only one history: --backup, --url or --data-dir.')
  const path = resolve(io.cwd, location)
  const openPoint = await openArchived(location, path, flags, progress)
  async function* bytes(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    if (openPoint !== null) return yield* (await openPoint({ signal }))()
    try {
      yield* location === '-' ? io.stdin : createReadStream(path)
    } catch (error) {
      throw toFileError(error, path)
    }
  }
  const file = openPoint === null && location !== '-' ? path : null
  return { readHistory: fromBackup(location, bytes), openKeys: keysOfCopy(findKeys(file, null, progress)) }
}

/** Reads from the running node, or from its data directory if it is not running. */
async function openNode(io: Io, flags: CheckFlags, progress: ReadProgress): Promise<Source> {
  if (flags.at !== undefined || flags.cluster !== undefined)
    throw new GlynError('INVALID_ARGUMENT', '--at and --cluster need an archive. Name it with --backup.')
  const client = await openControlClient(io, flags)
  const directory = dirname(client.name)
  const isLocal = client.name.endsWith(controlSocketName) && existsSync(join(directory, 'glyn.db'))
  let isStopped = false
  return {
    async readHistory(reading) {
      try {
        return await fromNode(client.name, client)(reading)
      } catch (error) {
        if (!isLocal || !hasCode(error, 'NODE_NOT_RUNNING')) throw error
        isStopped = true
        // A copy of a project may have a stale copy of its data.
        progress.warn(`no node runs on ${directory}, so its database is checked`)
        return await fromDataDirectory(directory)(reading)
      }
    },
    // A running node decrypts the events itself, and can ask other members for keys that it lacks.
    openKeys: async (cluster, signal) =>
      isStopped ? await keysOfDirectory(directory)(cluster, signal) : null,
    close: () => client.close(),
  }
}

const sidesOfRelease: Sides = { live: 'before', replay: 'after', missing: 'added', extra: 'removed' }

const countOf = ({ findings }: CheckReport, state: ReleaseFinding['state']): number =>
  findings.filter(one => one.state === state).length

const countUnchecked = ({ findings }: CheckReport): number =>
  findings.filter(one => one.state === 'skipped' && one.isOutsideSample !== true).length

/** In the order of the report, which ends with what matters most. */
const marks = {
  ok: ['green', '✓', ''],
  accepted: ['green', '✓', 'accepted: '],
  skipped: ['yellow', '?', 'not checked: '],
  warning: ['yellow', '!', ''],
  failed: ['red', '✗', ''],
} as const

function formatReport(io: Io, report: CheckReport, ok: boolean, samplePercent: number): string {
  const paint = createPaint(io, io.stdout)
  const lines = Object.entries(marks).flatMap(([state, [style, mark, prefix]]) =>
    report.findings
      .filter(one => one.state === state)
      .flatMap(one => {
        const { name, text, remedy, accept } = one
        const advice = [
          ...(one.tables ?? []).flatMap(table => reportTable(table, sidesOfRelease)),
          ...(remedy?.split('\n') ?? []),
          ...(accept === null ? [] : [`If this is intended, add --accept ${accept}`]),
        ]
        return [
          `${paint(style, mark)} ${showText(`${describeKind(one)}${name === '' ? '' : ` ${name}`}: ${prefix}${text}`)}`,
          ...(state === 'accepted' ? [] : advice.map(line => `    ${asCalled(io, showText(line))}`)),
        ]
      }),
  )
  const [failed, skipped] = [countOf(report, 'failed'), countUnchecked(report)]
  const sample = samplePercent < 100 ? `a sample of ${samplePercent} % of the aggregates, from ` : ''
  const unchecked = `${plural(skipped, 'part')} could not be checked`
  const verdict =
    failed > 0
      ? `${plural(failed, 'check')} failed.${skipped === 0 ? '' : ` ${unchecked}.`}`
      : skipped > 0
        ? `${unchecked}.`
        : `All checks passed against ${sample}${plural(report.events, 'event')}.`
  return [...lines, '', paint(ok ? 'green' : 'red', verdict)].join('\n')
}
