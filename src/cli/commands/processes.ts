// `processes` shows the status of process managers, pauses them, and manages their instances and refused commands.

import { Command } from 'commander'
import { describeState, describeWork } from '../../api/readers/describe-calls.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { refuseOtherCommand } from '../arguments/refuse-other-command.ts'
import { type CommandContext, type Io, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { formatLines } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../readers/dead-letters.ts'
import { addInstanceCommands } from '../readers/instance-commands.ts'
import { addPauseCommands, type PauseCommandSpec } from '../readers/pause-commands.ts'
import {
  type CountedInstances,
  countInstances,
  createMigrateCommand,
  describeInstances,
  describeRuns,
} from '../readers/process-instances.ts'
import { countCell, listReactions, type ReactionList, type ReactionRow } from '../readers/reaction-list.ts'
import { costCells, costHead } from '../readers/reader-cost.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node processes

  # Stop its events, timers and commands in the whole cluster
  $ glyn-node processes pause welcome

  # Migrate the idle instances to the active version
  $ glyn-node processes migrate welcome

  # List the refused commands, with their targets and reasons
  $ glyn-node processes refused

  # Resend the refused commands of one instance
  $ glyn-node processes retry welcome acc-1

  # Drop one command permanently
  $ glyn-node processes drop welcome 2.0/acc-1

A command is listed as refused if its aggregate rejected it or could not accept
it, and the process manager did not handle that itself. The same list has the
parked events, for which the process manager threw an error. Such an instance
waits until you retry or drop the event. See docs/runbooks/failed-events.md.

The table covers all members. A count with a "+" lacks some partitions, which a
line below the table names. With --json, these totals are in the field "cluster",
and "timers" and "lag" beside it cover the partitions that this node leads.

The column "ignored" counts events that arrived after their instance had ended,
since each node started. "events/s" and "busy" cover the last ten seconds. "busy"
is the share of that time in which the process manager handled an event or a
timer, or sent a command, on the busiest node.`

type Flags = TargetFlags & {
  readonly json?: boolean
  readonly instances: boolean
  readonly countTimeout: string
}

export function createProcessesCommand(context: CommandContext): Command {
  const { io } = context
  const processes = new Command('processes')
    .description(
      'Lists, pauses and resumes process managers, manages their instances, and retries or drops their refused commands.',
    )
    .option('--count-timeout <duration>', 'how long to count the instances of each version', '5s')
    .option('--no-instances', 'do not count the instances, which reads each of them')
    .option('--json', 'print the result as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(processes).action(async (flags: Flags) => {
    refuseOtherCommand(processes)
    const countMs = parseDuration('--count-timeout', flags.countTimeout)
    await withControlClient(io, flags, async client => {
      const list = await listReactions(client, 'process')
      const count = async ({ name, workflow }: ReactionRow) =>
        [name, await countInstances(client, name, countMs, workflow !== undefined)] as const
      const counts = new Map(flags.instances ? await Promise.all(list.rows.map(count)) : [])
      if (flags.json !== true) return await write(io.stdout, formatProcesses(io, list, counts))
      await writeJson(
        io.stdout,
        list.json.map(each => ({ ...each, instances: counts.get(each.name) ?? null })),
      )
    })
  })
  addInstanceCommands(processes, context)
  addPauseCommands(processes, context, pauses)
  return addDeadLetterCommands(processes.addCommand(createMigrateCommand(context)), context, deadLetters)
}

function formatProcesses(io: Io, list: ReactionList, counts: ReadonlyMap<string, CountedInstances>): string {
  if (list.rows.length === 0)
    return 'no processes; add a file to the processes folder of the config directory\n'
  const head = ['process', 'state', 'behind', 'timers', 'refused', 'ignored', ...costHead, 'last error']
  const rows = list.rows.map(each => [
    each.name,
    each.version === each.activeVersion && each.pausedBy === undefined && !each.areTimersPaused
      ? each.state
      : describeState(each),
    countCell(each, each.lag),
    countCell(each, each.timers),
    String(each.refused ?? 'unknown'),
    countCell(each, each.passedOver),
    ...costCells(each),
    list.errorOf(each),
  ])
  const lines = [
    ...list.notes,
    ...list.rows.flatMap(each => describeWork(each, Date.now()).map(line => `${each.name}: ${line}`)),
    ...[...counts].flatMap(([name, counted]) => {
      const described = counted.runs
        ? describeRuns(counted.runs, counted.versions)
        : [asCalled(io, describeInstances(name, counted))]
      return described.map(line => `${name}: ${line}`)
    }),
  ]
  return `${formatTable(io, head, rows)}${lines.length === 0 ? '' : `\n${formatLines(lines)}`}`
}

const pauses: PauseCommandSpec = {
  group: 'processes',
  argument: ['<process>', 'the name of the process manager'],
  examples: { pause: 'glyn-node processes pause welcome', resume: 'glyn-node processes resume welcome' },
  pause:
    'Stops the events, timers and commands of a process manager in the whole cluster, also across restarts. The pause counts as downtime.',
  resume: 'Resumes a paused process manager. Overdue timers fire after the earlier events.',
  paused: name =>
    `${name} is paused. This counts as downtime: no event is lost, but late and skipAfter apply, so timers may be dropped or skipped. Resume it with: glyn-node processes resume ${name}`,
}

const deadLetters: DeadLetterCommandSpec = {
  owner: 'process',
  listed: 'refused',
  list: {
    description:
      'Lists the refused commands of process managers and activities, and the parked events of process managers.',
    examples: `
Examples:
  $ glyn-node processes refused
  $ glyn-node processes refused welcome

  # Show the steps of an instance, which hold the data of its commands
  $ glyn-node events glyn.process.welcome acc-1

The first number of an entry is the sequence of the step that decided the
command.`,
  },
  retry: {
    description:
      'Resends refused commands, and redelivers parked events to their instances. If none matches, retries failing events at once.',
    examples: `
Examples:
  $ glyn-node processes retry welcome --all

  # Retry one command
  $ glyn-node processes retry welcome 2.0/acc-1

  # Retry the commands of one instance
  $ glyn-node processes retry welcome acc-1

Commands are sent in the order in which they were decided. For a workflow, this
also tries a stopped run or a failing step again at once. With --all, it does so
for every stopped or failing run.

Exit code: 1 if a command is refused again.`,
  },
  drop: {
    description: 'Drops refused commands and parked events permanently.',
    examples: `
Examples:
  $ glyn-node processes drop welcome acc-1
  $ glyn-node processes drop welcome --all --yes

The process manager is not notified of a dropped command. After you drop a
parked event, its instance continues with the events that waited behind it.`,
  },
  chosenBy: 'an entry (2.0/acc-1) or an instance (acc-1)',
  retried: 'sent',
  timeout: '60s',
}
