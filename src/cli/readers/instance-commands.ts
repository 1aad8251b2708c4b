// The subcommands `instances`, `end` and `wait` of `processes`.
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import {
  type InstanceEnd,
  type InstanceList,
  type ListInstancesOptions,
  runStatuses,
} from '../../api/readers/processes-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import { parseDelay } from '../../core/text/delay.ts'
import { formatDuration } from '../../core/text/format.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import { parseCount, parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, type Io, write, writeJson } from '../io.ts'
import { confirm } from '../output/confirm.ts'
import { formatLines, showText } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { type TargetFlags, withControlClient } from '../target.ts'

const pageMax = 1000
const instancesMax = 100_000

type Flags = TargetFlags & Readonly<Record<'limit' | 'reason' | 'timeout', string>> & Optional
type Optional = Pick<ListInstancesOptions, 'status' | 'runStatus' | 'step' | 'after'> &
  Partial<Record<'idle' | 'run' | 'fromSequence', number> & Record<'json' | 'yes', true>>

const count = (option: string) => (text: string) => parseCount(option, text, Number.MAX_SAFE_INTEGER)
const ending = { what: 'ending an instance', done: 'ended' }

export function addInstanceCommands(parent: Command, { io }: CommandContext): void {
  function add(name: string, description: string, example: string): Command {
    const command = new Command(name).description(description)
    parent.addCommand(command.addHelpText('after', `\nExamples:\n  $ ${example}`))
    return command.argument('<process>', 'the name of the process manager')
  }
  add(
    'instances',
    'Lists the instances of a process manager, or the runs of a workflow, by id.',
    'glyn-node processes instances transfer --status running --idle 1h',
  )
    .option('--status <status>', 'running or ended')
    .option('--run-status <status>', `for a workflow: ${runStatuses.join(', ')}`)
    .option('--step <name>', 'for a workflow: the step, command or wait that the runs are at')
    .option('--idle <duration>', 'the minimum time since the last step, such as 90s, 2h or 7d', parseDelay)
    .option(
      '--limit <n>',
      `list at most this many, up to ${pageMax} (default: 100; with --json, all or an error)`,
    )
    .option('--after <id>', 'continue after this id')
    .action((name: string, _: object, command: Command) => listInstances(io, name, command.optsWithGlobals()))
  add(
    'end',
    'Ends an instance and its timers, without compensation.',
    'glyn-node processes end transfer ann/2 --reason "paid in cash"',
  )
    .argument('<id>', 'the id of the instance')
    .requiredOption('--reason <text>', 'why it is ended, which its story shows')
    .option('--run <n>', 'the run to end, which is required for a restarted instance', count('--run'))
    .option('--yes', 'do not ask for confirmation')
    .action(async (name: string, id: string, _: object, command: Command) => {
      const { run = 1, reason, ...flags } = command.optsWithGlobals<Flags>()
      if (!flags.yes)
        await confirm(io, 'end', 'The instance loses its timers, and compensates nothing.', ending)
      await withControlClient(io, flags, async ({ processes }) => {
        const end = await suggesting(
          { ENTITY_NOT_FOUND: name },
          processes.endInstance(name, id, reason, { run }),
        )
        await (flags.json ? writeJson(io.stdout, end) : write(io.stdout, formatEnd(id, end)))
      })
    })
  add(
    'wait',
    'Waits until an instance has ended, and prints its last state.',
    'glyn-node processes wait transfer ann/2 --timeout 1m',
  )
    .argument('<id>', 'the id of the instance, which need not have begun')
    .option('--timeout <duration>', 'how long to wait before exiting with 4', '10s')
    .option('--from-sequence <n>', 'wait for the first end at this step or later', count('--from-sequence'))
    .action(async (name: string, id: string, _: object, command: Command) => {
      const { fromSequence, timeout, ...flags } = command.optsWithGlobals<Flags>()
      const options = {
        timeoutMs: parseDuration('--timeout', timeout),
        ...(fromSequence && { fromSequence }),
      }
      await withControlClient(io, flags, async ({ processes }) => {
        const end = await suggesting({ ENTITY_NOT_FOUND: name }, processes.waitForEnd(name, id, options))
        if (!flags.json) await write(io.stdout, formatEnd(id, end))
        await writeJson(io.stdout, flags.json ? end : end.state)
      })
    })
}

/** Follows the pages until it has enough instances, because a filter can leave many of them empty. */
async function listInstances(
  io: Io,
  name: string,
  { status, runStatus, step, idle, ...flags }: Flags,
): Promise<void> {
  const wantsAll = flags.json === true && flags.limit === undefined
  const limit = wantsAll ? instancesMax : parseCount('--limit', flags.limit ?? '100', pageMax)
  const filter = {
    ...(status && { status }),
    ...(runStatus && { runStatus }),
    ...(step !== undefined && { step }),
    ...(idle && { idleMs: idle }),
  }
  let list: InstanceList = { aggregateType: '', instances: [], next: flags.after ?? null }
  await withControlClient(io, flags, async ({ processes }) => {
    do {
      const options = {
        ...filter,
        limit: Math.min(pageMax, limit - list.instances.length),
        after: list.next ?? '',
      }
      const page = await suggesting({ ENTITY_NOT_FOUND: name }, processes.listInstances(name, options))
      list = { ...page, instances: [...list.instances, ...page.instances] }
    } while (list.next !== null && list.instances.length < limit)
  })
  if (wantsAll && list.next !== null)
    throw new GlynError(
      'MESSAGE_TOO_LARGE',
      `there are more than ${limit} instances. List them in parts, with --limit and --after`,
    )
  if (flags.json) return await writeJson(io.stdout, list)
  const isWorkflow = list.instances[0]?.steps !== undefined
  const rows = list.instances.map(one => [
    one.id,
    `${one.runStatus ?? one.status}${one.isParked ? ', parked' : ''}`,
    formatDuration(Math.max(0, Date.now() - Date.parse(one.lastStepAt))),
    ...[one.timers, one.version, one.steps?.join(', ') ?? one.run].map(value =>
      showText(String(value ?? '')),
    ),
  ])
  const head = ['instance', 'status', 'idle', 'timers', 'version', isWorkflow ? 'step' : 'run']
  await write(io.stdout, rows.length === 0 ? 'no instances\n' : formatTable(io, head, rows))
  if (list.next !== null) await write(io.stdout, formatLines([`Continue with --after ${quoted(list.next)}`]))
}

function formatEnd(id: string, { endedBy, reason, endedAt, pendingCommands }: InstanceEnd): string {
  if (endedBy === null) return formatLines([`${id} has ended, and its steps were removed.`])
  return formatLines([
    `${id} was ended at ${endedAt} by ${endedBy === 'code' ? 'its own code.' : `an operator: ${reason}`}`,
    pendingCommands.length === 0 ? 'No command is under way.' : 'These commands are still under way:',
    ...pendingCommands.map(({ command, aggregate }) => `  ${command} to ${aggregateName(aggregate)}`),
  ])
}
