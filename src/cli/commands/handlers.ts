// `handlers` shows the status of event handlers and activities, pauses and resumes them, and manages their parked events.

import { Command } from 'commander'
import { describeKind, describeState, describeWork } from '../../api/readers/describe-calls.ts'
import { refuseOtherCommand } from '../arguments/refuse-other-command.ts'
import { type CommandContext, write, writeJson } from '../io.ts'
import { formatLines } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../readers/dead-letters.ts'
import { addPauseCommands, type PauseCommandSpec } from '../readers/pause-commands.ts'
import { countCell, listReactions } from '../readers/reaction-list.ts'
import { costCells, costHead } from '../readers/reader-cost.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  # List the handlers and activities, with their state in the whole cluster
  $ glyn-node handlers

  # Stop new calls in the whole cluster
  $ glyn-node handlers pause charge

  # List the parked events, and retry that of one aggregate
  $ glyn-node handlers parked
  $ glyn-node handlers retry mail acc-1

The table covers all members. A count with a "+" lacks some partitions, which a
line below the table names. With --json, these totals are in the field "cluster",
and the other fields cover the partitions that this node leads.

The columns "events/s" and "busy" cover the last ten seconds. "busy" is the share
of that time in which at least one call was running, on the busiest node.

A handler parks failed events if its definition has \`onError: 'park'\`. See
docs/runbooks/failed-events.md.`

export function createHandlersCommand(context: CommandContext): Command {
  const { io } = context
  const handlers = new Command('handlers')
    .description('Shows, pauses and resumes event handlers and activities, and manages their parked events.')
    .option('--json', 'print the result as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(handlers).action(async (flags: TargetFlags & { readonly json?: boolean }) => {
    refuseOtherCommand(handlers)
    await withControlClient(io, flags, async client => {
      const { rows: found, json, notes, errorOf } = await listReactions(client, 'handler')
      if (flags.json === true) return await writeJson(io.stdout, json)
      const rows = found.map(each => [
        each.name,
        describeState(each),
        countCell(each, each.lag),
        countCell(each, each.parked),
        ...costCells(each),
        errorOf(each),
      ])
      const kinds = [...new Set(found.map(describeKind))].sort().join(' or ')
      const head = [kinds, 'state', 'behind', 'parked', ...costHead, 'last error']
      const none = 'no handlers; add a file to the handlers folder of the config directory\n'
      await write(io.stdout, rows.length === 0 ? none : formatTable(io, head, rows))
      const work = found.flatMap(each => describeWork(each, Date.now()).map(line => `${each.name}: ${line}`))
      const lines = [...notes, ...work]
      if (lines.length > 0) await write(io.stdout, `\n${formatLines(lines)}`)
    })
  })
  addPauseCommands(handlers, context, pauses)
  return addDeadLetterCommands(handlers, context, deadLetters)
}

const pauses: PauseCommandSpec = {
  group: 'handlers',
  argument: ['<handler>', 'the name of the handler or the activity'],
  examples: { pause: 'glyn-node handlers pause charge', resume: 'glyn-node handlers resume charge' },
  pause:
    'Stops new calls of a handler or an activity in the whole cluster, also across restarts. Running calls finish.',
  resume: 'Resumes a paused handler or activity.',
  paused: name =>
    `${name} is paused, and its running calls will finish. Resume it with: glyn-node handlers resume ${name}`,
}

const deadLetters: DeadLetterCommandSpec = {
  owner: 'handler',
  listed: 'parked',
  list: {
    description:
      'Lists the events that were parked after repeated failures. Later events of their aggregates wait.',
    examples: `
Examples:
  $ glyn-node handlers parked
  $ glyn-node handlers parked mail`,
  },
  retry: {
    description:
      'Redelivers parked events, followed by the events that wait behind them. If none matches, retries failing events at once.',
    examples: `
Examples:
  $ glyn-node handlers retry mail --all

  # Retry one event
  $ glyn-node handlers retry mail bank_account/acc-1/7

  # Retry the parked event of one aggregate
  $ glyn-node handlers retry mail acc-1

If the call fails again, the event is parked again.`,
  },
  drop: {
    description:
      'Drops parked events permanently, and continues with the later events of their aggregates. An activity records the result of onGiveUp.',
    examples: `
Examples:
  $ glyn-node handlers drop mail acc-1
  $ glyn-node handlers drop mail --all --yes`,
  },
  chosenBy: 'an event (bank_account/acc-1/7) or an aggregate (acc-1)',
  retried: 'queued for redelivery',
  timeout: '10s',
}
