// `status` shows the node, its cluster, its queries, handlers and processes, and their problems.

import { Command } from 'commander'
import type { NodeStatus } from '../../api/node-api.ts'
import { describeKind, describeState, describeWork } from '../../api/readers/describe-calls.ts'
import type { QueryStatus } from '../../api/readers/queries-api.ts'
import { describeNotes, describeProblems } from '../../api/status/describe-problems.ts'
import { clustersOf } from '../../core/history/history-identity.ts'
import { levelOf } from '../../core/level.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { counted } from '../../core/text/counted.ts'
import { formatDuration, formatIds } from '../../core/text/format.ts'
import { describeOneNode } from '../cluster/one-node.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { formatRoutes } from '../output/routes-table.ts'
import { formatLines } from '../output/show-value.ts'
import { findPositions, formatExcerpt } from '../output/source-excerpt.ts'
import { formatRemoved, formatTable } from '../output/table.ts'
import {
  addPeerOptions,
  addTargetOptions,
  isLocalNode,
  type TargetFlags,
  withMemberClient,
} from '../target.ts'

const examples = `
Examples:
  $ glyn-node status
  $ glyn-node status --json | jq '.partitions[] | select(.leader == null)'

  # In a script or a monitoring job
  $ glyn-node status --check || echo 'the cluster needs attention'`

export function createStatusCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('status')
    .description('Shows the node, its cluster, queries and reactions, and any problems.')
    .option('--check', 'exit with 1 if there is any problem')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (flags: TargetFlags & { readonly check?: boolean; readonly json?: boolean }) => {
      await withMemberClient(io, flags, async client => {
        const status = await client.status()
        if (flags.json === true) await writeJson(io.stdout, status)
        else
          await write(io.stdout, formatStatus(io, status, io.stdout.isTTY === true && isLocalNode(io, flags)))
        if (flags.check === true && status.problems.length > 0) setExitCode(1)
      })
    },
  )
}

function formatStatus(io: Io, status: NodeStatus, readsSource: boolean): string {
  const paint = createPaint(io, io.stdout)
  const { node, cluster, partitions, queries } = status
  const names = new Map(status.members.map(member => [member.peerId, member.name]))
  const leaderless = partitions.filter(partition => partition.leader === null)
  const led = partitions.filter(partition => partition.leader === node.peerId)
  const replicas =
    status.database === undefined
      ? `up to ${counted(cluster.replicas, 'voter')} each`
      : 'cached on every full node'
  const summary = [
    `node       ${paint('bold', node.name)} ${node.peerId}, ${node.state}, up ${formatSeconds(node.uptimeSeconds)}, version ${node.version}\n`,
    formatDatabase(status),
    formatStore(status),
    formatDisk(status),
    `cluster    ${cluster.id}, topic ${cluster.topic}, scope ${cluster.scope}, level ${levelOf(cluster)}\n`,
    formatArchive(status),
    formatKeyCopy(status),
    formatUpgrade(status),
    formatOrder(status),
    `partitions ${cluster.partitions} and the controller, ${replicas}; this node leads ${led.length}; ` +
      (leaderless.length === 0
        ? 'all have a leader\n'
        : `${paint('red', `without a leader: ${leaderless.map(({ id }) => id).join(' ')}`)}\n`),
    formatZones(status),
    ...formatCopies(status),
  ]
  const parts = [
    formatLines(summary.filter(line => line !== '').map(line => line.trimEnd())),
    `\n${formatMembers(io, status, names)}`,
  ]
  if (queries.length > 0) parts.push(`\n${formatQueries(io, status)}`)
  if (status.reactions.length > 0) parts.push(`\n${formatReactions(io, status)}`)
  if (status.routes?.length) parts.push(`\n${formatRoutes(io, status.routes)}`)
  parts.push(`\n${formatProblems(io, status, readsSource)}`)
  return parts.join('')
}

const labels = { critical: 'problem:', warning: 'problem:', info: 'problem:', passing: 'wait:' } as const

/** Another member's builds are known only as notes of the health check `queries`. */
function describeHealthy({ queries, noteDetails }: NodeStatus): string {
  const partitions = 'Every partition has its replicas and a leader'
  if (queries.some(query => buildProgressOf(query) !== undefined))
    return `${partitions}. A read model is being built.`
  return noteDetails.some(({ promise }) => promise === 'queries')
    ? `${partitions}.`
    : `${partitions}, and every query keeps up.`
}

const buildProgressOf = ({ building, incomplete }: QueryStatus) => (incomplete ?? building)?.progress

function describeQueryState(query: QueryStatus): string {
  const progress = buildProgressOf(query)
  if (progress === undefined) return query.state
  const percent = progress.total === 0 ? 0 : Math.floor((100 * progress.done) / progress.total)
  return `${query.state}, ${query.incomplete === undefined ? 'next version' : 'incomplete'}: ${percent}% built`
}

/** Lists each problem with its remedy below it. */
function formatProblems(io: Io, status: NodeStatus, readsSource: boolean): string {
  const paint = createPaint(io, io.stdout)
  const descriptions = describeProblems(status, Date.now())
  const fine = descriptions.length > 0 ? [] : [`${paint('green', 'No problems.')} ${describeHealthy(status)}`]
  const problems = descriptions.flatMap(({ weight, who, what, todo, error }) => {
    const colour = weight === 'critical' ? 'red' : weight === 'passing' ? 'dim' : 'yellow'
    const label = paint(colour, labels[weight].padEnd(8))
    const said = `${label} ${who.length === 0 ? '' : `on ${who.join(', ')}: `}${what}`
    const positions = error?.stack ? findPositions(error.stack, error.message) : []
    const excerpt = formatExcerpt(positions, { cwd: io.cwd, paint, readsSource })
    return [
      said,
      ...[...excerpt, ...(todo === null ? [] : [asCalled(io, todo)])].map(line => `         ${line}`),
    ]
  })
  const notes = describeNotes(status).map(
    ({ text, needsAction }) =>
      `${needsAction ? paint('yellow', 'note:    [needs action]') : paint('dim', 'note:   ')} ${text}`,
  )
  return formatLines([...problems, ...fine, ...notes])
}

function formatDatabase({ database }: NodeStatus): string {
  if (database === undefined) return ''
  const { location, problem, oldestSnapshotMs } = database
  const state = problem === null ? 'commits the log' : `${problem.kind} since ${problem.since}`
  // Every statement holds a snapshot for a moment.
  const snapshot =
    oldestSnapshotMs === null || oldestSnapshotMs < 10_000
      ? ''
      : `; its oldest snapshot is ${formatDuration(oldestSnapshotMs)} old`
  return `database   ${location}, ${state}${snapshot}\n`
}

function formatStore({ store, database }: NodeStatus): string {
  const saved = Math.round((store.savesBytes ?? 0) / 1024 ** 2)
  const advice =
    saved === 0 ? '' : `; --compress-after 1000000 would free about ${saved} MiB of it for new events`
  return `${database === undefined ? 'store' : 'cache'}      ${store.location}${advice}\n`
}

function formatDisk({ disk }: NodeStatus): string {
  if (disk === null) return ''
  const gibibytes = (bytes: number): string => (bytes / 1024 ** 3).toFixed(1)
  const { freeBytes, totalBytes, daysLeft } = disk
  const left =
    daysLeft === null || daysLeft > 3650
      ? ''
      : `, full in ${counted(daysLeft, 'day')} at the rate of the last week`
  return `disk       ${gibibytes(freeBytes)} of ${gibibytes(totalBytes)} GiB free${left}\n`
}

function formatArchive({ archive }: NodeStatus): string {
  if (archive === undefined || archive === null) return ''
  const { location, restorePoint, completeUntil, problem, copying, left } = archive
  const ago = (time: string): string => formatDuration(Math.max(0, Date.now() - Date.parse(time)))
  const point =
    restorePoint === null
      ? 'no restore point yet'
      : `restore point of ${restorePoint}, ${completeUntil === null ? 'not confirmed to be complete' : `complete until ${ago(completeUntil)} ago`}`
  const progress =
    copying === null ? '' : `, ${Math.floor((100 * copying.done) / copying.total)} % of the rest copied`
  const old =
    left === undefined
      ? ''
      : `; this node has offloaded the events of ${counted(left.entries, 'old entry', 'old entries')} to it`
  return `archive    ${location}: ${point}${progress}${old}${problem === null ? '' : `; ${problem}`}\n`
}

function formatKeyCopy({ archive }: NodeStatus): string {
  if (archive?.keys == null) return ''
  const { location, copiedAt, problem } = archive.keys
  const age =
    copiedAt == null
      ? 'not copied yet'
      : `copied ${formatDuration(Math.max(0, Date.now() - Date.parse(copiedAt)))} ago`
  return `keys       ${location}: ${age}${problem === null ? '' : `; ${problem}`}\n`
}

export function formatCopies({ members }: NodeStatus): readonly string[] {
  return members.flatMap(({ name, copying }) => {
    if (copying === undefined || copying === null) return []
    const { done, total, leftMs } = copying
    const left = leftMs === null ? '' : `, about ${formatDuration(leftMs)} left`
    const percent = Math.floor((100 * done) / total)
    return `copying    ${name} has ${percent} % of the history of its new replicas (${done} of ${total} entries)${left}\n`
  })
}

function formatZones({ cluster: { zones } }: NodeStatus): string {
  if (zones.length === 0) return ''
  const stopping = zones.filter(({ stops }) => stops.length > 0)
  const without = stopping.map(({ name, stops }) => {
    const partitions = stops.filter(id => id !== controllerPartition)
    const controller = partitions.length < stops.length ? ['the controller'] : []
    const data = partitions.length > 0 ? [`partition ${formatIds(partitions)}`] : []
    return `without ${name}, ${[...controller, ...data].join(' and ')} would stop`
  })
  const what = stopping.length === 0 ? 'every partition survives the loss of one' : without.join('; ')
  return `zones      ${zones.map(({ name }) => name).join(', ')}; ${what}\n`
}

/** Returns an empty string unless an upgrade is in progress. */
function formatUpgrade({ cluster, members }: NodeStatus): string {
  const leftMs = cluster.levelRisesInMs
  if (leftMs !== null)
    return `upgrade    all members run the new release, and can be rolled back for ${formatDuration(leftMs)}; until then, features that need the new release are refused\n`
  const present = members.filter(({ state }) => state !== 'removed')
  const newest = Math.max(...present.map(levelOf))
  const older = present.filter(member => levelOf(member) < newest)
  if (levelOf(cluster) >= newest) return ''
  if (older.length === 0)
    return cluster.levelHeldBy === undefined
      ? ''
      : `upgrade    all members run the new release, and can be rolled back while --hold-level is set on ${cluster.levelHeldBy.join(', ')}; until then, features that need the new release are refused\n`
  const names = older.map(({ name }) => name).join(', ')
  return `upgrade    still on the older release: ${names}; every member can still be rolled back to the previous release\n`
}

function formatOrder({ cluster: { causalOrder, id, history } }: NodeStatus): string {
  if (causalOrder?.since == null) return ''
  const { since, leftOut } = causalOrder
  const without = leftOut.length === 0 ? '' : `; readers continue without partition ${formatIds(leftOut)}`
  const isRestored = history !== undefined && clustersOf(history).some(cluster => cluster !== id)
  const earlier = isRestored ? '; the restored history keeps any stamps that it had' : ''
  return `order      causal, with stamps since ${since}${earlier}${without}\n`
}

function formatMembers(io: Io, status: NodeStatus, names: ReadonlyMap<string, string>): string {
  const paint = createPaint(io, io.stdout)
  const countLed = (peerId: string): number =>
    status.partitions.filter(partition => partition.leader === peerId).length
  const present = status.members.filter(({ state }) => state !== 'removed')
  const removed = status.members.length - present.length
  const table = formatTable(
    io,
    ['member', 'peer id', 'state', 'role', 'leads', 'code', 'addresses'],
    present.map(member => [
      `${names.get(member.peerId) ?? ''}${member.peerId === status.node.peerId ? ' (this)' : ''}`,
      member.peerId,
      member.reachable ? member.state : paint('red', `${member.state}, not reachable`),
      member.role,
      String(countLed(member.peerId)),
      member.codeVersion ?? 'unknown',
      member.addresses,
    ]),
  )
  return removed === 0 ? table : `${table}${paint('dim', asCalled(io, formatRemoved(removed)))}\n`
}

function formatQueries(io: Io, { queries }: NodeStatus): string {
  const paint = createPaint(io, io.stdout)
  return formatTable(
    io,
    ['query', 'version', 'state', 'behind', 'last error'],
    queries.map(query => [
      query.name,
      String(query.version),
      describeQueryState(query) === 'running' ? query.state : paint('yellow', describeQueryState(query)),
      String(query.lag),
      query.lastError === null ? '' : `${query.lastError.message} (${query.lastError.time})`,
    ]),
  )
}

function formatReactions(io: Io, status: NodeStatus): string {
  const { reactions } = status
  const paint = createPaint(io, io.stdout)
  const table = formatTable(
    io,
    ['reaction', 'kind', 'state', 'runs for', 'behind', 'timers', 'last error'],
    reactions.map(reaction => {
      const { name, kind, partitions, lag, timers, lastError } = reaction
      const state = describeState(reaction)
      return [
        name,
        describeKind(reaction),
        state === 'running' ? state : paint('yellow', state),
        counted(partitions, 'partition'),
        String(lag),
        kind === 'process' ? String(timers) : '',
        lastError === null ? '' : `${lastError.message} (${lastError.time})`,
      ]
    }),
  )
  const work = reactions.flatMap(reaction =>
    describeWork(reaction, Date.now()).map(line => `${reaction.name}: ${line}`),
  )
  const scope = describeOneNode(
    status,
    node =>
      `These tables show only ${node}. ${asCalled(io, '`glyn-node handlers` and `glyn-node processes`')} show the totals of the cluster.`,
  )
  const lines = [...work, ...scope]
  return lines.length === 0 ? table : `${table}\n${formatLines(lines)}`
}

function formatSeconds(seconds: number): string {
  const days = Math.floor(seconds / 86_400)
  const hours = Math.floor((seconds % 86_400) / 3600)
  const minutes = Math.floor((seconds % 3600) / 60)
  if (days > 0) return `${days}d ${hours}h`
  if (hours > 0) return `${hours}h ${minutes}m`
  return minutes > 0 ? `${minutes}m ${Math.floor(seconds % 60)}s` : `${Math.floor(seconds)}s`
}
