// `snapshot` shows an aggregate's snapshot, which lets a node load it without replaying from the first event.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { SnapshotRebuildProgress, SnapshotRebuildSummary } from '../../api/status/inspection.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { untilStopped } from '../exit/stopping.ts'
import { type CommandContext, createPaint, type Io, writeJson, writeLine } from '../io.ts'
import { createJsonProgress, createTerminalBar } from '../output/progress-bar.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node snapshot bank_account acc-1

  # Rebuild all snapshots of a type from the first event
  $ glyn-node snapshot rebuild bank_account

A snapshot is only a cache of the events. See
docs/build/aggregates.md#snapshots.

Exit code: 5 if the aggregate has no snapshot.`

interface SnapshotFlags extends TargetFlags {
  readonly timeout: string
  readonly json?: boolean
}

export function createSnapshotCommand(context: CommandContext): Command {
  const { io } = context
  const command = new Command('snapshot')
    .description('Shows the snapshot that the leader has of an aggregate, or rebuilds snapshots.')
    .argument('<type>', 'the aggregate type, such as bank_account')
    .argument('<id>', 'the aggregate id')
    .option('--timeout <duration>', 'how long to keep retrying', '10s')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  addTargetOptions(command).action(async (type: string, id: string, flags: SnapshotFlags) => {
    const timeoutMs = parseDuration('--timeout', flags.timeout)
    await withControlClient(io, flags, async client => {
      const snapshot = await suggesting(
        { UNKNOWN_AGGREGATE_TYPE: type },
        client.latestSnapshot(type, id, { timeoutMs }),
      )
      if (snapshot === null)
        throw new GlynError('ENTITY_NOT_FOUND', `${type} ${JSON.stringify(id)} has no snapshot`)
      if (flags.json === true) return await writeJson(io.stdout, snapshot)
      const paint = createPaint(io, io.stdout)
      const { sequence, position, time, bytes, isCurrent, definition } = snapshot
      const details = `sequence ${sequence}, partition ${position.partition}, index ${position.index}, ${time}, ${bytes} bytes`
      await writeLine(io.stdout, `${paint('bold', aggregateName({ type, id }))}  ${paint('dim', details)}`)
      if (!isCurrent)
        await writeLine(
          io.stdout,
          paint('yellow', `ignored: it was written by a different version of the code (${definition})`),
        )
      await writeLine(io.stdout, JSON.stringify(snapshot.state, null, 2))
    })
  })
  return command.addCommand(createSnapshotRebuildCommand(context))
}

// `snapshot rebuild` rebuilds snapshots from the first event and compares them with the previous ones.

const snapshotRebuildExamples = `
Examples:
  $ glyn-node snapshot rebuild bank_account acc-1

  # Rebuild every aggregate that has a snapshot, or is due for one
  $ glyn-node snapshot rebuild bank_account

The leader replays each aggregate from its first event, at no more than half
speed, while commands continue. A state that differs from the replay is
reported. It means that \`apply\` was not pure, or that a package it uses has
changed. Ctrl-C stops after the current aggregate.

Exit code: 1 if a snapshot differed or could not be rebuilt.`

type RebuildFlags = TargetFlags & { readonly json?: boolean }

function createSnapshotRebuildCommand({ io, setExitCode }: CommandContext): Command {
  return new Command('rebuild')
    .description('Rebuilds snapshots from the first event, and compares them with the previous ones.')
    .argument('<type>', 'the aggregate type, such as bank_account')
    .argument('[id]', 'the aggregate id (default: all aggregates of the type)')
    .addHelpText('after', snapshotRebuildExamples)
    .action(async (type: string, id: string | undefined, _: object, command: Command) => {
      const flags = command.optsWithGlobals<RebuildFlags>()
      const report = createReport(io, flags.json === true)
      await untilStopped(io, 'the snapshots rebuilt so far are kept', signal =>
        withControlClient(io, flags, async client => {
          const summary = await suggesting(
            { UNKNOWN_AGGREGATE_TYPE: type },
            client.rebuildSnapshots(type, {
              ...(id === undefined ? {} : { id }),
              signal,
              onProgress: report.show,
            }),
          )
          report.close()
          if (flags.json === true) await writeJson(io.stdout, { event: 'rebuilt', ...summary })
          else await printSummary(io, type, summary)
          if (summary.failed + summary.busy + summary.differencesTotal > 0) setExitCode(1)
        }),
      ).finally(() => report.close())
    })
}

async function printSummary(io: Io, type: string, summary: SnapshotRebuildSummary): Promise<void> {
  const paint = createPaint(io, io.stdout)
  const { rebuilt, failed, busy, failures, differences, differencesTotal } = summary
  const nameOf = ({ id }: { readonly id: string }): string => aggregateName({ type, id })
  for (const { aggregate, error } of failures)
    await writeLine(io.stdout, `${paint('red', 'failed')}   ${nameOf(aggregate)}: ${showText(String(error))}`)
  for (const { aggregate, where, sequence, found, replayed } of differences) {
    const what = where === 'snapshot' ? 'its snapshot' : 'its state in memory'
    await writeLine(
      io.stdout,
      `${paint('yellow', 'differs')}  ${nameOf(aggregate)}, sequence ${sequence}: ${what} was ${found}, but its events give ${replayed}`,
    )
  }
  const left = [
    failed > 0 ? `${failed} failed` : '',
    busy > 0 ? `${busy} skipped because they were busy` : '',
  ]
  const parts = [
    `${counted(rebuilt, 'snapshot')} rebuilt`,
    ...left.filter(text => text !== ''),
    differencesTotal === 0 ? 'no differences' : `${differencesTotal} differed and were corrected`,
  ]
  await writeLine(io.stdout, parts.join(', '))
}

interface Report {
  show(progress: SnapshotRebuildProgress): void
  close(): void
}

function createReport(io: Io, isJson: boolean): Report {
  if (isJson) return { show: createJsonProgress(io, 'rebuilding'), close() {} }
  const paint = createPaint(io, io.stderr)
  const bar = createTerminalBar(io, `${paint('cyan', '{bar}')}  {value} of {total}  {current}`)
  if (bar === null) return { show() {}, close() {} }
  let isStarted = false
  return {
    show({ done, total, current }) {
      const text = current === null ? '' : `${current.aggregate.id}, event ${current.sequence}`
      if (!isStarted) bar.start(total, done, { current: text })
      isStarted = true
      bar.setTotal(total)
      bar.update(done, { current: text })
    },
    close() {
      if (isStarted) bar.stop()
      isStarted = false
    },
  }
}
