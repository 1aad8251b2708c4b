// `placement` draws a chart of which node holds which partition.
import { Command } from 'commander'
import type { PlacementStatus } from '../../api/node-api.ts'
import { counted } from '../../core/text/counted.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node placement
  $ glyn-node placement --json | jq '.nodes[] | {name, leads}'`

/** Width of the longest bar. */
const barColumns = 32
/** The maximum number of moves that are listed individually. */
const movesShownMax = 10
/** The number of partitions in one block of the chart. */
const blockColumns = 64

export function createPlacementCommand({ io }: CommandContext): Command {
  const command = new Command('placement')
    .description('Shows the leader, voters and learners of each partition. Partition 0 is the controller.')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (flags: TargetFlags & { readonly json?: boolean }) => {
      await withMemberClient(io, flags, async client => {
        const placement = await client.placement()
        if (flags.json === true) return await writeJson(io.stdout, placement)
        const { members } = await client.status()
        const unreachable = members.filter(({ state, reachable }) => state !== 'removed' && !reachable)
        await write(
          io.stdout,
          formatPlacement(io, placement) +
            formatGroups(placement) +
            formatStrategy(placement) +
            formatMoves(io, placement, unreachable),
        )
      })
    },
  )
}

function formatPlacement(io: Io, placement: PlacementStatus): string {
  const { partitions, nodes } = placement
  const paint = createPaint(io, io.stdout)
  const width = Math.max(4, ...nodes.map(node => node.name.length))
  const blocks: string[] = []
  for (let first = 0; first < partitions.length; first += blockColumns) {
    const columns = partitions.slice(first, first + blockColumns)
    const tens = columns.map(({ id }) => (id % 10 === 0 ? String(Math.floor(id / 10) % 10) : ' ')).join('')
    const ones = columns.map(({ id }) => String(id % 10)).join('')
    const rows = nodes.map(node => {
      const marks = columns.map(column => markOf(node.peerId, column)).join('')
      const isLast = first + blockColumns >= partitions.length
      const counts = isLast ? `  leads ${node.leads}, votes ${node.votes}, learns ${node.learns}` : ''
      return `${node.name.padEnd(width)}  ${marks}${paint('dim', counts)}`
    })
    blocks.push(
      [
        paint('dim', `${' '.repeat(width)}  ${tens}`),
        paint('dim', `${' '.repeat(width)}  ${ones}`),
        ...rows,
      ].join('\n'),
    )
  }
  const legend = paint('dim', 'L leader, v voter, l learner, · no replica, ? voter without a known leader')
  return `${blocks.join('\n\n')}\n\n${legend}\n\n${formatSpread(io, placement)}\n`

  function markOf(peerId: string, partition: PlacementStatus['partitions'][number]): string {
    if (partition.leader === peerId) return paint('green', 'L')
    if (partition.voters.includes(peerId)) return partition.leader === null ? paint('red', '?') : 'v'
    return partition.learners.includes(peerId) ? 'l' : paint('dim', '·')
  }
}

/** Draws a bar for each node, showing the partitions that it leads and then its other replicas. */
function formatSpread(io: Io, { nodes }: PlacementStatus): string {
  const paint = createPaint(io, io.stdout)
  const width = Math.max(4, ...nodes.map(node => node.name.length))
  const most = Math.max(1, ...nodes.map(({ votes, learns }) => votes + learns))
  const columns = (count: number): number => Math.round((count / most) * Math.min(most, barColumns))
  return nodes
    .map(({ name, leads, votes, learns, wantedLeads, wantedReplicas }) => {
      const held = votes + learns
      const led = Math.min(columns(held), columns(leads))
      const bar = `${paint('green', '█'.repeat(led))}${'▒'.repeat(columns(held) - led)}`
      const space = ' '.repeat(columns(most) - columns(held))
      const replicas = `replicas ${held}${held === wantedReplicas ? '' : paint('yellow', ` of ${wantedReplicas} wanted`)}`
      const leaderships = `leaderships ${leads}${leads === wantedLeads ? '' : paint('yellow', `, wanted ${wantedLeads}`)}`
      return `${name.padEnd(width)}  ${bar}${space}  ${replicas}, ${leaderships}\n`
    })
    .join('')
}

function formatGroups({ groups = [], partitions, nodes }: PlacementStatus): string {
  const lines = groups.map(({ name, partition, aggregateTypes }) => {
    const leader = partitions.find(({ id }) => id === partition)?.leader
    const node = nodes.find(({ peerId }) => peerId === leader)
    const led = node === undefined ? 'without a known leader' : `led by ${node.name}`
    return `group ${name} is in partition ${partition}, ${led}: ${aggregateTypes.join(', ')}\n`
  })
  return lines.length === 0 ? '' : `${lines.join('')}\n`
}

/** The strategy matters only with more nodes than replicas. */
function formatStrategy({ strategy, copiesToSwitch = 0 }: PlacementStatus): string {
  if (copiesToSwitch === 0 && strategy !== 'ring') return ''
  const [how, other] =
    strategy === 'ring'
      ? ["Followers are their leader's neighbours on a ring. Zones and full copies come first.", 'hash']
      : ['A hash places the replicas. A ring would give each node fewer peers and an even share.', 'ring']
  return `${how}\n\`glyn-node settings placement=${other}\` would copy ${counted(copiesToSwitch, 'replica')}.\n\n`
}

function formatMoves(
  io: Io,
  { moves, asWanted }: PlacementStatus,
  unreachable: readonly { readonly name: string }[],
): string {
  const paint = createPaint(io, io.stdout)
  const names = unreachable.map(({ name }) => name).join(', ')
  const warning = names === '' ? '' : `${names} cannot be reached. Check \`glyn-node status\`.\n`
  if (warning !== '' && moves.length === 0) return warning
  if (asWanted) return `${paint('green', 'All replicas and leaders are placed as planned.')}\n`
  if (moves.length === 0)
    return 'No replicas are moving. Leaderships are being transferred, or the placement is being planned.\n'
  const lines = moves
    .slice(0, movesShownMax)
    .map(({ partition, name, from, to }) => `  partition ${partition} on ${name}: ${from} → ${to}\n`)
  const more = moves.length > movesShownMax ? `  and ${moves.length - movesShownMax} more\n` : ''
  return `replicas that are moving:\n${lines.join('')}${more}${warning}`
}
