// `state` shows the current or a past state of an aggregate.
import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, createPaint, writeJson, writeLine } from '../io.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node state bank_account acc-1
  $ glyn-node state bank_account acc-1 --json | jq .state.balance

  # Show the state after the third event
  $ glyn-node state bank_account acc-1 --at 3

  # Show the state at a point in time
  $ glyn-node state bank_account acc-1 --at 2026-03-01T12:00Z

The current state includes every command that was acknowledged before the call.

Exit code: 5 if the aggregate has no events.`

interface StateFlags extends TargetFlags {
  readonly timeout: string
  readonly at?: string
  readonly json?: boolean
}

export function createStateCommand({ io }: CommandContext): Command {
  const command = new Command('state')
    .description('Shows the state of an aggregate.')
    .argument('<type>', 'the aggregate type, such as bank_account')
    .argument('<id>', 'the aggregate id')
    .option(
      '--at <sequence|time>',
      'show the state after the event with this sequence, or at this time (UTC)',
    )
    .option('--timeout <duration>', 'how long to keep retrying', '10s')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (type: string, id: string, flags: StateFlags) => {
      const timeoutMs = parseDuration('--timeout', flags.timeout)
      await withMemberClient(io, flags, async client => {
        const loaded = await suggesting(
          { UNKNOWN_AGGREGATE_TYPE: type },
          client.loadAggregate(type, id, { timeoutMs, ...(flags.at === undefined ? {} : { at: flags.at }) }),
        )
        if (loaded.sequence === 0) {
          const then =
            flags.at === undefined
              ? 'not found: it has no events. Check the type and the id'
              : `had no events at ${flags.at}`
          throw new GlynError('ENTITY_NOT_FOUND', `${type} ${JSON.stringify(id)} ${then}`)
        }
        if (flags.json === true) return await writeJson(io.stdout, loaded)
        const paint = createPaint(io, io.stdout)
        const { partition, index } = loaded.position
        const details = paint('dim', `sequence ${loaded.sequence}, partition ${partition}, index ${index}`)
        await writeLine(io.stdout, `${paint('bold', aggregateName({ type, id }))}  ${details}`)
        await writeLine(io.stdout, JSON.stringify(loaded.state, null, 2))
      })
    },
  )
}
