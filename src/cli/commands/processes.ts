// `processes` shows the status of process managers and manages their refused commands.
import { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../dead-letters.ts'
import { type CommandContext, write, writeJson } from '../io.ts'
import { costCells, costHead } from '../reader-cost.ts'
import { showText } from '../show-value.ts'
import { formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node processes

  # List the refused commands, with their targets and reasons
  $ glyn-node processes refused

  # Resend the refused commands of one instance
  $ glyn-node processes retry welcome acc-1

  # Drop one command permanently
  $ glyn-node processes drop welcome 2.0/acc-1

A command is listed as refused if its aggregate rejected it or could not accept
it, and the process did not handle that itself. The same list has the events for
which the process threw an error. Such an instance waits until you retry or drop
the event. See docs/failed-events.md.

The column "ignored" counts events that arrived after their instance had ended,
since this node started. "events/s" and "busy" cover the last ten seconds. "busy"
is the share of that time in which the process delivered an event or a timer, or
sent a command.`

type Flags = TargetFlags & { readonly json?: boolean }

export function createProcessesCommand(context: CommandContext): Command {
  const { io } = context
  const processes = new Command('processes')
    .description('Lists the process managers, and retries or drops their refused commands.')
    .option('--json', 'print the result as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(processes).action(async (flags: Flags) => {
    const [other] = processes.args
    if (other !== undefined) {
      const names = processes.commands.map(command => command.name()).join(', ')
      const text = `processes has no command ${JSON.stringify(other)}; allowed: ${names}, or no subcommand for the list`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
    await withControlClient(io, flags, async client => {
      const found = (await client.status()).reactions.filter(({ kind }) => kind === 'process')
      if (flags.json === true) return await writeJson(io.stdout, found)
      const rows = found.map(each => [
        each.name,
        each.state,
        String(each.lag),
        String(each.timers),
        // A node of the first release reports neither count.
        String(each.refused ?? 'unknown'),
        String(each.passedOver ?? 'unknown'),
        ...costCells(each),
        showText(each.lastError?.message ?? ''),
      ])
      const head = ['process', 'state', 'behind', 'timers', 'refused', 'ignored', ...costHead, 'last error']
      const none = 'no processes; add a file to the processes folder of the config directory\n'
      await write(io.stdout, rows.length === 0 ? none : formatTable(io, head, rows))
    })
  })
  return addDeadLetterCommands(processes, context, deadLetters)
}

const deadLetters: DeadLetterCommandSpec = {
  owner: 'process',
  listed: 'refused',
  list: {
    description:
      'Lists the refused commands of processes and activities, and the events at which processes failed.',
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
    description: 'Resends refused commands, and redelivers failed events to their instances.',
    examples: `
Examples:
  $ glyn-node processes retry welcome --all

  # Retry one command
  $ glyn-node processes retry welcome 2.0/acc-1

  # Retry the commands of one instance
  $ glyn-node processes retry welcome acc-1

Commands are sent in the order in which they were decided.

Exit code: 1 if a command is refused again.`,
  },
  drop: {
    description: 'Drops refused commands and failed events permanently.',
    examples: `
Examples:
  $ glyn-node processes drop welcome acc-1
  $ glyn-node processes drop welcome --all --yes

The process is not notified of a dropped command. After you drop a failed event,
its instance continues with the events that waited behind it.`,
  },
  chosenBy: 'an entry (2.0/acc-1) or an instance (acc-1)',
  retried: 'sent',
  timeout: '60s',
  toJson: (process, commands) => ({ process, commands }),
}
