// `stop-writes` and `resume-writes` stop a cluster at one point of its history, and continue it.
import { Command } from 'commander'
import { type StoppedWrites, stopRestMs } from '../../api/history/write-stop.ts'
import { timeoutMsMax } from '../../api/timeouts.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  # Make a backup that lacks nothing
  $ glyn-node stop-writes
  $ glyn-node backup last.backup

  # Give slow handlers more time
  $ glyn-node stop-writes --wait 5m

Commands continue until the running calls and leases have ended, and then fail
with UNAVAILABLE. Reads and backups keep working. The stop survives restarts,
and lasts until glyn-node resume-writes. If it fails, repeat it.`

const resumeExamples = `
Examples:
  $ glyn-node resume-writes

WARNING: Never resume a cluster that a restored or regrouped one has replaced.
Both would fire the same timers and call the same handlers.`

type Flags = TargetFlags & { readonly json?: boolean }

export function createStopWritesCommand({ io }: CommandContext): Command {
  const command = new Command('stop-writes')
    .description('Stops all commands, reactions and timers of the cluster. Reads continue.')
    .option('--wait <duration>', 'how long running calls and leases may take', '30s')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (flags: Flags & { readonly wait: string }) => {
    const waitMs = parseDuration('--wait', flags.wait)
    const timeoutMs = waitMs + stopRestMs
    if (timeoutMs > timeoutMsMax)
      throw new GlynError('INVALID_ARGUMENT', `--wait is ${flags.wait}; allowed: up to 9m`)
    await withControlClient(io, flags, async client => {
      if (flags.json === true)
        return await writeJson(io.stdout, await client.stopWrites({ waitMs, timeoutMs }))
      await writeLine(io.stderr, `Waiting up to ${flags.wait} for running calls and leases`)
      for (const line of describe(await client.stopWrites({ waitMs, timeoutMs })))
        await writeLine(io.stdout, showText(line))
    })
  })
}

function* describe(stopped: StoppedWrites): Generator<string> {
  yield 'Writes are stopped, and reads continue. To undo this, run glyn-node resume-writes.'
  if (stopped.archive !== null) yield `The archive ${stopped.archive} is up to date.`
  for (const { kind, name, count, events } of stopped.unfinished)
    yield `${kind} ${name} has not finished ${counted(count, 'event')}, which it may receive again: ${events.join(', ')}${count > events.length ? ', …' : ''}`
  for (const name of stopped.laggingProjections)
    yield `projection ${name} has not reached the end. Let it catch up before you regroup.`
  const subscriptions = Map.groupBy(stopped.subscriptionsWithoutHistory, ({ node, filter }) => {
    const isAll = Object.keys(filter).length === 0
    return `on ${node} to ${isAll ? 'all events' : JSON.stringify(filter)}`
  })
  for (const [what, { length }] of subscriptions)
    yield `${counted(length, 'subscription')} ${what} sent no history, so a regrouped cluster cannot recognise the position.`
  for (const name of stopped.silentMembers) yield `${name} did not answer, so its subscriptions are unknown.`
}

export function createResumeWritesCommand({ io }: CommandContext): Command {
  const command = new Command('resume-writes')
    .description('Lets commands, reactions and timers continue after stop-writes.')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', resumeExamples)
  return addTargetOptions(command).action(async (flags: Flags) => {
    await withControlClient(io, flags, async client => {
      const resumed = await client.resumeWrites()
      if (flags.json === true) return await writeJson(io.stdout, resumed)
      await writeLine(io.stdout, resumed.wasStopped ? 'Writes are resumed.' : 'Writes were not stopped.')
    })
  })
}
