// `explain` shows where an aggregate is placed, why, and the lag of its replicas and queries.
import { Command } from 'commander'
import type { MemberApi } from '../../api/node-api.ts'
import type { Explanation, LeadershipChange, ReplicaExplanation } from '../../api/status/explanation.ts'
import { waitsOf } from '../../api/status/story-api.ts'
import { isTrouble, linesOfWait, type StoryWait } from '../../api/status/story-waits.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { isGlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { asOperand } from '../../machine/shell-syntax.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { formatLines, showText } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'
import { clockTime, withProgram } from './story.ts'

const examples = `
Examples:
  $ glyn-node explain bank_account acc-1
  $ glyn-node explain bank_account acc-1 --json | jq '.replicas[] | {name, behind}'

\`explain\` asks every reachable node, and also works without a leader. The
aggregate does not have to exist yet.`

/** The number of leadership changes printed as text. --json includes all retained ones. */
const changesShownMax = 8
/** `explain` must also answer while the leaders that a story needs do not. */
const storyTimeoutMs = 5000

export function createExplainCommand({ io }: CommandContext): Command {
  const command = new Command('explain')
    .description(
      'Shows the partition, leader and replicas of an aggregate, the lag of its replicas and queries, and its refused commands.',
    )
    .argument('<type>', 'the aggregate type, such as bank_account')
    .argument('<id>', 'the aggregate id')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (type: string, id: string, flags: TargetFlags & { readonly json?: boolean }) => {
      await withMemberClient(io, flags, async client => {
        const explanation = await client.explain(type, id)
        if (flags.json === true) await writeJson(io.stdout, explanation)
        else await write(io.stdout, formatExplanation(io, explanation, await troubleOf(client, explanation)))
      })
    },
  )
}

/** Returns what holds the aggregate up, or why that is unknown. */
async function troubleOf(
  client: Pick<MemberApi, 'story'>,
  { aggregate, leader }: Explanation,
): Promise<readonly StoryWait[] | string> {
  if (leader === null) return 'its partition has no leader'
  try {
    const story = await client.story(aggregateName(aggregate), {
      linkedOnly: true,
      timeoutMs: storyTimeoutMs,
    })
    return waitsOf(story).filter(isTrouble)
  } catch (error) {
    if (!isGlynError(error)) throw error
    return error.code === 'ENTITY_NOT_FOUND' ? [] : error.message
  }
}

function formatTrouble(io: Io, { aggregate }: Explanation, trouble: readonly StoryWait[] | string): string {
  const paint = createPaint(io, io.stdout)
  const found =
    typeof trouble === 'string'
      ? [`What it is waiting for is unknown: ${trouble}`]
      : trouble.flatMap(wait => linesOfWait(withProgram(io, wait), clockTime))
  const pointer = `To see all that it is waiting for: ${asCalled(io, 'glyn-node story')} ${asOperand(aggregateName(aggregate))}`
  return [...found.map(line => paint('yellow', showText(line))), showText(pointer), ''].join('\n')
}

function formatExplanation(io: Io, explanation: Explanation, trouble: readonly StoryWait[] | string): string {
  const paint = createPaint(io, io.stdout)
  const { aggregate, partition, partitions, leader, term, commitIndex, pending, queries, problems } =
    explanation
  const { group, refusalsSince } = explanation
  const elected = explanation.changes.find(
    change => change.type === 'elected' && change.peerId === leader?.peerId && change.term === term,
  )
  const since = elected === undefined ? '' : `, since ${elected.time}`
  const lines = [
    paint('bold', aggregateName(aggregate)),
    ...(group === undefined ? [] : [`group      ${showText(group)}`]),
    `partition  ${partition} of ${partitions}, by ${group === undefined ? 'its hash' : 'the hash of its group'}`,
    leader === null
      ? `leader     ${paint('red', 'none')}, term ${term}`
      : `leader     ${paint('bold', leader.name)} ${leader.peerId}, term ${term}${since}`,
    `committed  index ${commitIndex}`,
    `pending    ${formatPending(pending)}`,
    ...pending.oldest.map(
      ({ aggregate: of, commandId, index }) =>
        `           index ${index}: ${aggregateName(of)}, command ${commandId}`,
    ),
  ]
  const parts = [
    formatLines(lines),
    formatReplicas(io, explanation),
    `${paint('bold', 'placement')}\n${formatLines(explanation.why)}`,
    formatChanges(io, explanation.changes),
  ]
  if (queries.length > 0) {
    const rows = queries.map(({ name, node, state, reason = '', position, behind }) => [
      name,
      node,
      state === 'running' ? state : paint('yellow', state),
      String(position),
      String(behind),
      reason,
    ])
    parts.push(formatTable(io, ['query', 'node', 'state', 'index', 'behind', 'reason'], rows))
  }
  const { refusals } = explanation
  if (refusals.length > 0)
    parts.push(
      formatTable(
        io,
        ['refused', 'command', 'code', 'reason'],
        refusals.map(({ time, command, code, message }) => [time, command, code, message]),
      ),
    )
  if (refusalsSince !== undefined)
    parts.push(
      refusals.length === 0
        ? `No command was refused since ${refusalsSince}. The nodes may not remember earlier refusals.\n`
        : `The nodes may not remember refusals from before ${refusalsSince}.\n`,
    )
  if (explanation.quarantined !== null) parts.push(formatQuarantined(io, explanation.quarantined))
  parts.push(formatTrouble(io, explanation, trouble))
  if (problems.length > 0)
    parts.push(formatLines(problems.map(problem => `${paint('yellow', 'problem:')} ${problem}`)))
  else if (trouble.length === 0) parts.push(`${paint('green', 'No problems with this partition.')}\n`)
  return parts.join('\n')
}

function formatQuarantined(
  io: Io,
  { sequence, eventType, version, reason, since }: NonNullable<Explanation['quarantined']>,
): string {
  const paint = createPaint(io, io.stdout)
  return `${paint('red', 'quarantined')} since ${since}: it accepts no commands. Event ${sequence}, ${eventType} v${version}: ${showText(reason)}\n`
}

function formatPending({ commands, reads }: Explanation['pending']): string {
  if (commands + reads === 0) return 'nothing'
  return `${counted(commands, 'command')} and ${counted(reads, 'read')}`
}

function formatReplicas(io: Io, { replicas, ranking }: Explanation): string {
  const rankOf = (peerId: string): string => {
    const rank = ranking.find(node => node.peerId === peerId)?.rank
    return rank === undefined ? '' : String(rank)
  }
  return formatTable(
    io,
    ['replica', 'role', 'rank', 'index', 'behind', 'contact', 'peer id'],
    replicas.map(replica => [
      replica.name,
      formatSeat(replica),
      rankOf(replica.peerId),
      replica.matchIndex === null ? '?' : String(replica.matchIndex),
      replica.behind === null ? '?' : String(replica.behind),
      formatContact(io, replica),
      replica.peerId,
    ]),
  )
}

function formatSeat({ seat, isLeader, isWanted }: ReplicaExplanation): string {
  const leads = isLeader ? 'leader, ' : ''
  return `${leads}${seat}${isWanted ? '' : ', being removed'}`
}

function formatContact(io: Io, { isReachable, unreachableSince, isActive }: ReplicaExplanation): string {
  const paint = createPaint(io, io.stdout)
  if (!isReachable) return paint('red', `none since ${unreachableSince ?? ''}`)
  return isActive ? 'yes' : paint('yellow', 'connected, but not in contact with a leader')
}

function formatChanges(io: Io, changes: readonly LeadershipChange[]): string {
  const paint = createPaint(io, io.stdout)
  const shown = changes.slice(0, changesShownMax)
  const lines = shown.map(({ time, term, name, type, reason }) => {
    const what = { elected: 'elected', 'stepped-down': 'stepped down', stood: 'stood for election' }[type]
    const why = reason.replace(/^elected in term \d+: /, '')
    return `${time}  term ${term}  ${name} ${what}: ${why}`
  })
  const more = changes.length - shown.length
  const rest = more > 0 ? `and ${more} earlier; --json lists them\n` : ''
  const none = shown.length === 0 ? 'none since these nodes started\n' : ''
  return `${paint('bold', 'leadership changes')}\n${formatLines(lines)}${rest}${none}`
}
