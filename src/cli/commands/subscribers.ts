// `subscribers` shows which nodes run which queries.
import { Command } from 'commander'
import type { NodeSubscribers } from '../../api/node-api.ts'
import { counted } from '../../core/text/counted.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { formatTable } from '../output/table.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node subscribers
  $ glyn-node subscribers --json | jq '.[] | select(.state == "unknown").name'

A member that does not answer in time is listed as unknown. It may still be
running queries.`

interface SubscribersFlags extends TargetFlags {
  readonly timeout: string
  readonly json?: boolean
}

export function createSubscribersCommand({ io }: CommandContext): Command {
  const command = new Command('subscribers')
    .description('Shows which nodes run which queries.')
    .option('--timeout <duration>', 'how long to wait for each node', '2s')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(async (flags: SubscribersFlags) => {
    const timeoutMs = parseDuration('--timeout', flags.timeout)
    await withMemberClient(io, flags, async client => {
      const nodes = await client.subscribers({ timeoutMs })
      if (flags.json === true) await writeJson(io.stdout, nodes)
      else await write(io.stdout, formatNodes(io, nodes))
    })
  })
}

function formatNodes(io: Io, nodes: readonly NodeSubscribers[]): string {
  const paint = createPaint(io, io.stdout)
  return formatTable(
    io,
    ['node', 'peer id', 'query', 'version', 'state', 'behind', 'note'],
    nodes.flatMap(({ name, peerId, state, queries, error }) => {
      if (state === 'unknown') return [[name, peerId, '', '', paint('red', 'unknown'), '', error ?? '']]
      if (queries.length === 0) return [[name, peerId, '', '', 'no queries', '', '']]
      return queries.map(query => [
        name,
        peerId,
        query.name,
        String(query.version),
        query.state === 'running' ? query.state : paint('yellow', query.state),
        String(query.lag),
        query.messages === undefined ? '' : formatMessages(query.messages),
      ])
    }),
  )
}

function formatMessages({
  handled,
  failed,
  dropped,
}: {
  readonly handled: number
  readonly failed: number
  readonly dropped: number
}): string {
  const parts = [`${counted(handled, 'message')} handled`]
  if (failed > 0) parts.push(`${failed} failed`)
  if (dropped > 0) parts.push(`${dropped} dropped`)
  return parts.join(', ')
}
