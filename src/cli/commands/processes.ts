// `processes` shows the status of process managers and manages their refused commands.
import { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'
import { addDeadLetterCommands, type DeadLetterCommandSpec } from '../dead-letters.ts'
import { type CommandContext, write, writeJson } from '../io.ts'
import { showText } from '../show-value.ts'
import { formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node processes                          all of them, and how many of their commands were refused
  $ glyn-node processes refused                  which, to whom, and why
  $ glyn-node processes retry welcome acc-1      sends those of an instance again
  $ glyn-node processes drop welcome 2.0/acc-1   this one is never sent again

A command is refused when its aggregate says no to it, or cannot take it, and the process has not dealt with that itself. An event
at which the code of the process threw is in the same list: its instance waits until you retry or drop it.`

type Flags = TargetFlags & { readonly json?: boolean }

export function createProcessesCommand(context: CommandContext): Command {
  const { io } = context
  const processes = new Command('processes')
    .description('Shows the processes (process managers), and what became of commands that were refused.')
    .option('--json', 'JSON for programs')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(processes).action(async (flags: Flags) => {
    const [other] = processes.args
    if (other !== undefined) {
      const names = processes.commands.map(command => command.name()).join(', ')
      const text = `processes has no command ${JSON.stringify(other)}; allowed: ${names}, or nothing to list them`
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
        showText(each.lastError?.message ?? ''),
      ])
      const head = ['process', 'state', 'behind', 'timers', 'refused', 'after the end', 'last error']
      const none = 'no processes; they are files in the processes folder of the config directory\n'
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
  $ glyn-node processes refused            of every process
  $ glyn-node processes refused welcome

The data of a command are in the step that decided it. Its sequence is the first number of the entry:
  $ glyn-node events glyn.process.welcome acc-1`,
  },
  retry: {
    description: 'Sends refused commands again, and tells instances again of events that they failed at.',
    examples: `
Examples:
  $ glyn-node processes retry welcome 2.0/acc-1    this command
  $ glyn-node processes retry welcome acc-1        those of this instance
  $ glyn-node processes retry welcome --all

They are sent in the order in which they were decided. Exit code 1 when some were refused again.`,
  },
  drop: {
    description: 'Gives up refused commands, and events that instances failed at, for ever.',
    examples: `
Examples:
  $ glyn-node processes drop welcome acc-1
  $ glyn-node processes drop welcome --all --yes

The process is not told of refusals. After an event that is dropped, its instance goes on with what waited behind it.`,
  },
  chosenBy: 'an entry (2.0/acc-1) or an instance (acc-1)',
  retried: 'sent',
  timeout: '60s',
  toJson: (process, commands) => ({ process, commands }),
}
