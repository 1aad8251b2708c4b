// `publish` sends a transient message, which is not an event, to the queries on all nodes.
import { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { readData } from '../arguments/parse-arguments.ts'
import { type CommandContext, createPaint, writeJson, writeLine } from '../io.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node publish Refresh
  $ glyn-node publish RateChanged currency=EUR rate:=1.08
  $ glyn-node publish Viewed by=ann --aggregate bank_account/acc-1
  $ echo '{"rate":1.08}' | glyn-node publish RateChanged --data -

Every query with an \`onMessage\` function receives the message, on every
reachable node. Messages are not stored, have no order, and are delivered at
most once. Use an event for anything that must not be lost. See
docs/connect/subscriptions.md.`

interface PublishFlags extends TargetFlags {
  readonly data?: string
  readonly aggregate?: string
  readonly json?: boolean
}

export function createPublishCommand({ io }: CommandContext): Command {
  const command = new Command('publish')
    .description('Sends a transient message to the queries on all nodes.')
    .argument('<type>', 'the type of the message, such as RateChanged')
    .argument('[pairs...]', 'the data of the message: key=text, or key:=json')
    .option('--data <json>', 'the data as JSON, @file, or - for stdin')
    .option('--aggregate <type/id>', 'the aggregate that the message is about')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (type: string, pairs: string[], flags: PublishFlags) => {
      const data = await readData(io, { data: flags.data, pairs })
      const aggregate = flags.aggregate === undefined ? {} : { aggregate: parseAggregate(flags.aggregate) }
      await withMemberClient(io, flags, async client => {
        const published = await client.publish({ type, data, ...aggregate })
        if (flags.json === true) return await writeJson(io.stdout, published)
        const paint = createPaint(io, io.stdout)
        const { peers, id } = published
        const whom = peers === 0 ? 'this node alone' : `this node and ${counted(peers, 'other')}`
        await writeLine(io.stdout, `${paint('green', 'published')} ${type} to ${whom}  ${paint('dim', id)}`)
      })
    },
  )
}

function parseAggregate(text: string): { readonly type: string; readonly id: string } {
  const index = text.indexOf('/')
  if (index > 0 && index < text.length - 1) return { type: text.slice(0, index), id: text.slice(index + 1) }
  throw new GlynError('INVALID_ARGUMENT', `--aggregate is ${JSON.stringify(text)}; allowed: <type>/<id>`)
}
