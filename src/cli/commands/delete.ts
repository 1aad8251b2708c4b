// `delete`: removes the events of an aggregate on every node, or shows what blocks that.
import { Command } from 'commander'
import type { Deletion } from '../../api/history/deletion.ts'
import { suggesting } from '../../api/input/suggest.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { counted } from '../../core/text/counted.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, type Io, writeJson, writeLine } from '../io.ts'
import { confirm, requireTerminal } from '../output/confirm.ts'
import { showText } from '../output/show-value.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node delete order o-300

  # Skip the confirmation, in a script
  $ glyn-node delete order o-300 --yes

The aggregate accepts no more commands, and its id cannot be used again.

Queries, reactions and consumers that read the aggregate must handle
all of its events first. Until they have, nothing is deleted, and the command
names them. Backups keep the events. To erase personal data there too, see
docs/build/erasure.md.

Exit code: 0 if the aggregate is deleted, 4 if something blocks the deletion.`

interface DeleteFlags extends TargetFlags {
  readonly yes?: boolean
  readonly timeout?: string
  readonly json?: boolean
}

const deleting = { what: 'deleting', done: 'deleted' }

export function createDeleteCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('delete')
    .description('Removes all events of an aggregate from the history, on every node.')
    .argument('<type>', 'the aggregate type')
    .argument('<id>', 'the aggregate id')
    .option('--yes', 'skip the confirmation prompt')
    .option(
      '--timeout <duration>',
      'how long to wait for readers that have not handled all of its events',
      '10s',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (type: string, id: string, flags: DeleteFlags) => {
    const timeoutMs = parseDuration('--timeout', flags.timeout ?? '10s')
    await withControlClient(io, flags, async client => {
      if (flags.yes !== true) {
        requireTerminal(io, deleting)
        const { events } = await suggesting({ UNKNOWN_AGGREGATE_TYPE: type }, client.aggregateStats(type, id))
        const what = `${counted(events, 'event')} of ${aggregateName({ type, id })}`
        await confirm(io, id, `${showText(what)} will be deleted permanently, on every node.`, deleting)
      }
      const deletion = await client.deleteAggregate(type, id, { timeoutMs })
      if (!deletion.isDeleted) setExitCode(4)
      if (flags.json === true) await writeJson(io.stdout, deletion)
      else await show(io, deletion)
    })
  })
}

async function show(
  io: Io,
  { aggregate: { type, id }, isDeleted, waitsFor, notReached, warnings = [] }: Deletion,
): Promise<void> {
  const list = async (items: Deletion['waitsFor']): Promise<void> => {
    for (const { text, nodes } of items)
      await writeLine(io.stdout, `- ${showText(text)} (on ${nodes.join(', ')})`)
  }
  const name = showText(aggregateName({ type, id }))
  if (isDeleted) {
    await writeLine(io.stdout, `${name} is deleted`)
    await writeLine(io.stdout, '\nIts data can remain in these places:')
    await list(notReached)
  } else {
    const why =
      waitsFor.length === 0
        ? 'it keeps receiving commands. Stop the sender and try again'
        : 'these block the deletion:'
    await writeLine(io.stdout, `${name} is not deleted yet: ${why}`)
    await list(waitsFor)
  }
  if (warnings.length === 0) return
  await writeLine(io.stdout, '\nWarning: these readers do not declare that they handle a deletion:')
  await list(warnings)
}
