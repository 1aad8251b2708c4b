// `stats` shows the statistics of a node or of one aggregate's history.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { AggregateStats, SystemStats } from '../../api/status/inspection.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { formatLines } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { formatCount } from '../readers/queries-table.ts'
import {
  addPeerOptions,
  addTargetOptions,
  type TargetFlags,
  withControlClient,
  withMemberClient,
} from '../target.ts'

const examples = `
Examples:
  # Show the size of the node's history, and its counters since it started
  $ glyn-node stats
  $ glyn-node stats --json | jq '.store.aggregates[] | {type, aggregates, events}'

  # Show an aggregate's sequence, size, first and last event, and snapshot
  $ glyn-node stats bank_account acc-1

The storage figures cover only the partitions with a replica on this node.`

export function createStatsCommand({ io }: CommandContext): Command {
  const command = new Command('stats')
    .description('Shows the statistics of a node, or of one aggregate.')
    .argument('[type]', 'the aggregate type, such as bank_account; omit it for the node')
    .argument('[id]', 'the aggregate id')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (
      type: string | undefined,
      id: string | undefined,
      flags: TargetFlags & { readonly json?: boolean },
    ) => {
      if (type !== undefined && id === undefined)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `the id of the ${type} is missing; allowed: stats <type> <id>`,
        )
      if (type === undefined || id === undefined) {
        if (flags.peer !== undefined)
          throw new GlynError(
            'INVALID_ARGUMENT',
            '--peer works only with stats <type> <id>. For the statistics of a node, name it with --data-dir or --url',
          )
        return await withControlClient(io, flags, async client => {
          const stats = await client.systemStats()
          return flags.json === true
            ? await writeJson(io.stdout, stats)
            : await write(io.stdout, ofNode(io, stats))
        })
      }
      await withMemberClient(io, flags, async client => {
        const stats = await suggesting({ UNKNOWN_AGGREGATE_TYPE: type }, client.aggregateStats(type, id))
        if (flags.json === true) await writeJson(io.stdout, stats)
        else await write(io.stdout, ofAggregate(io, stats))
      })
    },
  )
}

function ofNode(io: Io, { node, store, commands, queries, mesh, quarantined }: SystemStats): string {
  const paint = createPaint(io, io.stdout)
  const { accepted, replayed, rejected, failed, pending } = commands
  const lines = [
    `node       ${paint('bold', node.name)} ${node.peerId}, up ${node.uptimeSeconds} s, ${inBytes(node.memoryBytes)} of memory`,
    `store      ${formatCount(store.events)} ${store.events === 1 ? 'event' : 'events'} in ${formatCount(store.entries)} ${store.entries === 1 ? 'entry' : 'entries'} of ${counted(store.partitions, 'partition')}, ${inBytes(store.bytes)}, ${formatCount(store.commits)} ${store.commits === 1 ? 'commit' : 'commits'}`,
    `commands   ${formatCount(accepted)} accepted, ${formatCount(rejected)} rejected, ${formatCount(failed)} failed, ${formatCount(replayed)} replayed, ${pending} in flight`,
    `queries    ${queries.running} of ${queries.total} running, ${formatCount(queries.lagMax)} behind; ${formatCount(queries.answered)} ${queries.answered === 1 ? 'question' : 'questions'} answered, ${formatCount(queries.failed)} failed`,
    `mesh       ${mesh.connected + 1} of ${counted(mesh.members, 'member')} reachable; this node leads ${counted(mesh.leads, 'partition')}`,
    ...(quarantined === 0 ? [] : [paint('red', `quarantine ${counted(quarantined, 'aggregate')}`)]),
  ]
  const rows = store.aggregates.map(({ type, aggregates, events, kinds }) => [
    type,
    formatCount(aggregates),
    formatCount(events),
    kinds.map(kind => `${kind.type} v${kind.version}: ${formatCount(kind.events)}`),
  ])
  const table =
    rows.length === 0 ? '' : `\n${formatTable(io, ['type', 'aggregates', 'events', 'kinds'], rows)}`
  const scope = `This shows only ${node.name}, and the events of the partitions with a replica on it.`
  return `${formatLines(lines)}${table}${mesh.members > 1 ? `\n${formatLines([scope])}` : ''}`
}

function ofAggregate(io: Io, stats: AggregateStats): string {
  const paint = createPaint(io, io.stdout)
  const {
    aggregate,
    position,
    leader,
    sequence,
    bytes,
    firstTime,
    lastTime,
    snapshot,
    pending,
    quarantined,
  } = stats
  const size = bytes === null ? 'too many to measure their size' : inBytes(bytes)
  const lines = [
    paint('bold', aggregateName(aggregate)),
    `events     ${formatCount(sequence)}, ${size}`,
    `first      ${firstTime ?? ''}`,
    `last       ${lastTime ?? ''}`,
    `snapshot   ${
      snapshot === null
        ? 'none'
        : `sequence ${snapshot.sequence}, ${inBytes(snapshot.bytes)}, ${snapshot.time}${snapshot.isCurrent ? '' : ', ignored: written by a different version of the code'}`
    }`,
    `pending    ${counted(pending, 'command')}`,
    `leader     ${leader.name} ${leader.peerId}, partition ${position.partition}`,
    ...(quarantined === null ? [] : [paint('red', `quarantined: ${quarantined.reason}`)]),
  ]
  return formatLines(lines)
}

function inBytes(bytes: number): string {
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit += 1
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`
}
