// Counts the instances of a process manager by version, and migrates the idle ones. Both follow the API's pages.
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { InstanceCounts, MigratedInstances, RunCounts } from '../../api/readers/processes-api.ts'
import { timeoutMsMax } from '../../api/timeouts.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { isGlynError } from '../../core/errors.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, type Io, write, writeJson, writeLine } from '../io.ts'
import { createProgressBar } from '../output/progress-bar.ts'
import { formatLines } from '../output/show-value.ts'
import { type TargetFlags, withControlClient } from '../target.ts'
import { formatCount } from './queries-table.ts'

/** The field `instances` of `processes --json`. */
export interface CountedInstances extends Pick<InstanceCounts, 'versions' | 'ended' | 'runs'> {
  /** Null if not even the first page was read. */
  readonly activeVersion: number | null
  readonly isComplete: boolean
  /** Why the counts are incomplete, or null. */
  readonly reason: string | null
}

/** Even the last page of a count gets this long, so that a short time limit is not reported as a failed leader. */
const pageTimeoutMs = 3000
const stepsListedMax = 10
const failuresListedMax = 100
const progressLineMs = 5000

const formatInstances = (count: number): string =>
  `${formatCount(count)} ${count === 1 ? 'instance' : 'instances'}`

/** Counts until `timeoutMs` has passed. A failure of the node ends the count too, and becomes its `reason`. */
export async function countInstances(
  client: ControlClient,
  name: string,
  timeoutMs: number,
  isWorkflow = false,
): Promise<CountedInstances> {
  const untilMs = performance.now() + timeoutMs
  const byVersion = new Map<number, number>()
  let activeVersion: number | null = null
  let ended = 0
  let runs: RunCounts | undefined
  const result = (reason: string | null): CountedInstances => ({
    activeVersion,
    versions: [...byVersion]
      .sort(([a], [b]) => a - b)
      .map(([version, instances]) => ({ version, instances })),
    ended,
    ...(runs && { runs }),
    isComplete: reason === null,
    reason,
  })
  try {
    for (let cursor = {}; ;) {
      const leftMs = isWorkflow ? Math.min(timeoutMsMax, Math.max(pageTimeoutMs, timeoutMs)) : pageTimeoutMs
      const page = await client.processes.countInstances(name, { ...cursor, timeoutMs: leftMs })
      runs = page.runs
      for (const { version, instances } of page.versions)
        byVersion.set(version, (byVersion.get(version) ?? 0) + instances)
      ended += page.ended
      activeVersion = page.activeVersion
      if (page.next === null) return result(null)
      if (performance.now() >= untilMs) return result('the time ran out; raise --count-timeout')
      cursor = { after: page.next }
    }
  } catch (error) {
    if (!isGlynError(error)) throw error
    return result(error.message)
  }
}

export function describeInstances(name: string, counted: CountedInstances): string {
  const { activeVersion, versions, ended, reason } = counted
  if (activeVersion === null) return `the instances were not counted: ${reason}`
  const running = versions.map(({ version, instances }) => {
    const isMarked = version === activeVersion && (activeVersion > 1 || versions.length > 1)
    return `${formatInstances(instances)} at version ${version}${isMarked ? ' (active)' : ''}`
  })
  const counts = [...running, ...(ended > 0 ? [`${formatCount(ended)} ended`] : [])].join(', ')
  if (reason !== null) return `the count is incomplete (${reason}). So far: ${counts || 'none'}`
  if (running.length === 0) return ended === 0 ? 'no instances' : `no running instances, ${counts}`
  const hasOutdated = versions.some(({ version }) => version < activeVersion)
  return hasOutdated ? `${counts}. Migrate the older ones with: glyn-node processes migrate ${name}` : counts
}

/** Returns one line for the statuses, one for the versions unless all are 1, and one for each common step. */
export function describeRuns(runs: RunCounts, versions: InstanceCounts['versions']): readonly string[] {
  const statuses = Object.entries(runs.statuses).filter(([, count]) => count > 0)
  const byVersion = versions.map(
    ({ version, instances }) => `${formatCount(instances)} at version ${version}`,
  )
  const steps = runs.steps.slice(0, stepsListedMax).map(({ step, runs, failing }) => {
    const trouble = failing === 0 ? '' : ` (${formatCount(failing)} failing)`
    return `${formatCount(runs)} at step ${step}${trouble}`
  })
  return [
    statuses.map(([status, count]) => `${formatCount(count)} ${status}`).join(', ') || 'no runs',
    ...(versions.some(({ version }) => version > 1) ? [byVersion.join(', ')] : []),
    ...steps,
    ...(runs.steps.length > stepsListedMax ? ['--json lists more steps'] : []),
  ]
}

const examples = `
Examples:
  $ glyn-node processes migrate fees

An instance is migrated with its next event or timer. This command migrates the
others, so that you can delete old migrations, and so that the timers that a
migration moves get their new times. It sends no command itself.

You can stop it with Ctrl-C and run it again at any time. See
docs/build/process-migrations.md.

Exit code: 1 if an instance could not be migrated.`

export function createMigrateCommand({ io, setExitCode }: CommandContext): Command {
  return new Command('migrate')
    .description('Migrates all running instances of a process manager to its active version.')
    .argument('<process>', 'the name of the process manager')
    .addHelpText('after', examples)
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<TargetFlags & { readonly json?: boolean }>()
      await withControlClient(io, flags, async client => {
        const migrating = untilStopped(
          io,
          'the migrations so far are kept. Run it again to continue',
          signal => migrateAll(io, client, name, signal),
        )
        const result = await suggesting({ ENTITY_NOT_FOUND: name }, migrating)
        if (result.failedCount > 0) setExitCode(1)
        if (flags.json === true) await writeJson(io.stdout, result)
        else await write(io.stdout, formatLines(describeMigration(result)))
      })
    })
}

interface Migration extends Omit<MigratedInstances, 'next'> {
  readonly process: string
  /** `failed` lists only the first of them. */
  readonly failedCount: number
}

async function migrateAll(
  io: Io,
  client: ControlClient,
  name: string,
  signal: AbortSignal,
): Promise<Migration> {
  const progress = createProgress(io, name)
  let all: Migration = { process: name, version: 0, examined: 0, migrated: 0, failedCount: 0, failed: [] }
  try {
    let total: number | undefined
    for (let cursor = {}; ;) {
      const page = await client.processes.migrateInstances(name, { ...cursor, signal })
      // If a newer version became active meanwhile, the earlier pages are outdated again.
      if (all.examined > 0 && page.version !== all.version) return await migrateAll(io, client, name, signal)
      all = {
        process: name,
        version: page.version,
        examined: all.examined + page.examined,
        migrated: all.migrated + page.migrated,
        failedCount: all.failedCount + page.failed.length,
        failed: [...all.failed, ...page.failed].slice(0, failuresListedMax),
      }
      if (page.next === null) return all
      cursor = { after: page.next }
      total ??= all.examined + (await countRest(client, name, { after: page.next, signal }))
      await progress.show(all, Math.max(total, all.examined))
    }
  } finally {
    progress.stop()
  }
}

async function countRest(
  client: ControlClient,
  name: string,
  { after, signal }: { readonly after: string; readonly signal: AbortSignal },
): Promise<number> {
  let count = 0
  for (let next: string | null = after; next !== null;) {
    const page: InstanceCounts = await client.processes.countInstances(name, { after: next, signal })
    count += page.versions.reduce((sum, { instances }) => sum + instances, page.ended)
    next = page.next
  }
  return count
}

/** Draws a bar on a terminal. Elsewhere it writes a line to stderr every few seconds. */
function createProgress(io: Io, name: string) {
  const bar = createProgressBar(io, name)
  let writtenAtMs = Number.NEGATIVE_INFINITY
  return {
    stop: bar.stop,
    async show({ examined, migrated }: Migration, total: number): Promise<void> {
      const note = `${formatCount(examined)} of ${formatInstances(total)} examined, ${formatCount(migrated)} migrated`
      bar.update(examined, total, note)
      if (io.stderr.isTTY === true || performance.now() - writtenAtMs < progressLineMs) return
      writtenAtMs = performance.now()
      await writeLine(io.stderr, `${name}: ${note}`)
    },
  }
}

function describeMigration({
  process,
  version,
  migrated,
  failed,
  failedCount,
}: Migration): readonly string[] {
  const done = `${process}: ${formatInstances(migrated)} migrated to version ${version}`
  if (failedCount === 0) return [`${done}. No running instance has an older version.`]
  const more = failedCount - failed.length
  return [
    ...failed.map(({ instance, message }) => `${instance}: ${message}`),
    ...(more > 0 ? [`and ${formatCount(more)} more`] : []),
    `${done}, and ${formatCount(failedCount)} failed. Those are unchanged. Correct the migration, deploy it, and run this command again.`,
  ]
}
