// The cluster view: problems with advice, members, activity and partitions.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { MemberStatus, NodeStatus, PlacementStatus } from '../api/node-api.ts'
import { describeNotes, describeProblems } from '../api/status/describe-problems.ts'
import { formatDuration } from '../core/text/format.ts'
import { Activity } from './activity.tsx'
import { call, usePolled } from './calls.ts'
import { confirm, Failure, Section, TableHead, useDoing } from './elements.tsx'
import { formatCount, formatNumber, formatSince, formatTime, withoutIds } from './format.ts'
import { useHrefOfReader } from './reader-kinds.ts'
import { resumeCluster } from './resume-cluster.ts'
import { useMay } from './rights.ts'
import { hrefOf } from './routes.ts'
import { adviceOf, describeDatabaseTolerance, describeFaultTolerance } from './words.ts'

export function ClusterView({ status }: { readonly status: NodeStatus }): JSX.Element {
  const { node, cluster } = status
  const members = membersOf(status.members)
  const gone = members.filter(({ reachable }) => !reachable).length
  return (
    <main>
      <h1 class="unseen">Cluster</h1>
      <Problems status={status} />
      <Section
        id="members"
        title="Members"
        about={
          gone === 0
            ? formatCount(members.length, 'node')
            : `${gone} of ${formatCount(members.length, 'node')} cannot be reached`
        }
      >
        <Members status={status} members={members} />
        {gone > 0 && status.database === undefined && <FaultTolerance status={status} members={members} />}
        {gone > 0 && status.database?.problem === null && (
          <DatabaseTolerance status={status} members={members} />
        )}
      </Section>
      <Activity />
      <Section id="partitions" title="Partitions" wide>
        <Partitions status={status} members={members} />
      </Section>
      <p class="dim wide">
        glyn-node {node.version}, up for {formatDuration(node.uptimeSeconds * 1000)}, topic {cluster.topic},{' '}
        {describeStorage(status)}
      </p>
    </main>
  )
}

function describeStorage({ node, database }: NodeStatus): string {
  if (database !== undefined) return `log in ${database.location}, cache in ${node.dataDirectory ?? 'memory'}`
  return node.dataDirectory ?? 'all in memory'
}

function Problems({ status }: { readonly status: NodeStatus }): JSX.Element | null {
  const problems = describeProblems(status, Date.now())
  const hrefOfReader = useHrefOfReader()
  if (problems.length + status.notes.length === 0) return null
  return (
    <section class="wide" aria-labelledby="problems">
      <h2 id="problems" class="unseen">
        Problems and fixes
      </h2>
      <ol class="problems">
        {problems.map(({ promise, weight, who, what, todo, subject }) => {
          return (
            <li key={`${who.join()} ${what}`} class={weight === 'passing' ? 'quiet' : weight}>
              <strong>
                {who.length > 0 && `on ${who.join(', ')}: `}
                {withoutIds(what)}
              </strong>
              {todo !== null && subject === undefined && <span>{adviceOf(todo)}</span>}
              {promise === 'resumed' && <ResumeButton />}
              {subject !== undefined &&
                (subject.hasFailures ? (
                  <a href={hrefOf(['processing', subject.kind, subject.name])}>Show the failures</a>
                ) : (
                  <a href={hrefOfReader(subject.kind, subject.name)}>Show details</a>
                ))}
            </li>
          )
        })}
        {describeNotes(status).map(({ text, needsAction }) => (
          <li key={text} class={needsAction ? 'warning' : 'quiet'}>
            {needsAction && <strong>Needs action</strong>}
            <span>{withoutIds(text)}</span>
          </li>
        ))}
      </ol>
    </section>
  )
}

function ResumeButton(): JSX.Element | null {
  const doing = useDoing()
  const may = useMay()
  const resume = (): void => void doing.run(async () => ((await resumeCluster()) ? 'Resumed.' : ''))
  if (!may('operate')) return null
  return (
    <>
      <button type="button" aria-disabled={doing.isBusy} onClick={resume}>
        Resume the cluster
      </button>
      {doing.said}
    </>
  )
}

const membersOf = (members: readonly MemberStatus[]): readonly MemberStatus[] =>
  members
    .filter(({ state }) => state !== 'removed')
    .sort((a, b) => a.name.localeCompare(b.name) || a.peerId.localeCompare(b.peerId))

/** The letters of the nodes: A, B, … Z, AA. */
const letter = (index: number): string =>
  (index < 26 ? '' : letter(Math.floor(index / 26) - 1)) + String.fromCharCode(65 + (index % 26))

function Members(props: {
  readonly status: NodeStatus
  readonly members: readonly MemberStatus[]
}): JSX.Element {
  const { status, members } = props
  const newest = Math.max(...members.map(({ level }) => level))
  return (
    <table aria-labelledby="members">
      <TableHead texts={['Node', 'State', 'Code']} numbers={['Partitions led']} />
      <tbody>
        {members.map((member, index) => (
          <tr key={member.peerId}>
            <th scope="row">
              <span class={`node ${member.reachable ? '' : 'gone'}`} aria-hidden="true">
                {letter(index)}
              </span>
              {member.name}
            </th>
            <td class={member.reachable ? '' : 'bad'}>
              {stateOf(member, {
                isSelf: member.peerId === status.node.peerId,
                isOlder: member.level < newest,
              })}
            </td>
            <td>{member.codeVersion == null ? 'unknown' : <code>{member.codeVersion}</code>}</td>
            <td class="number">
              <meter
                min={0}
                max={Math.max(1, status.cluster.partitions)}
                value={member.leads}
                aria-hidden="true"
              />{' '}
              {formatNumber(member.leads)}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

/** Shown while a node is down: the remaining fault tolerance, and what the operator can do. */
function FaultTolerance({ status, members }: PartitionProps): JSX.Element {
  const { answer } = usePolled<PlacementStatus>('v1/placement', 5000)
  const doing = useDoing()
  const may = useMay()
  const { replicas, replaceAfterMs } = status.cluster
  const there = members.filter(({ reachable }) => reachable)
  const full = there.filter(({ role, state }) => role === 'full' && state === 'active').length
  const remove = ({ name, peerId }: MemberStatus): void =>
    void doing.run(async () => {
      const isSure = await confirm({
        title: `Remove ${name}?`,
        text: 'The node can never rejoin with this identity, and data that only it had is lost. Remove it only if its machine is permanently lost. The next node that joins replaces it.',
        action: 'Remove',
      })
      if (!isSure) return ''
      await call(`v1/members/${encodeURIComponent(peerId)}`, { method: 'DELETE' })
      return `${name} is removed.`
    })
  const tolerance =
    answer === null
      ? null
      : describeFaultTolerance(
          answer.partitions,
          new Set(there.map(one => one.peerId)),
          status.problemDetails,
        )
  return (
    <div class="tolerance">
      <h3>Fault tolerance</h3>
      {tolerance === null ? (
        <p class="dim">Loading …</p>
      ) : (
        <p class={tolerance.isBad ? 'bad' : ''}>{tolerance.words}</p>
      )}
      {members
        .filter(({ reachable }) => !reachable)
        .map(member => (
          <p key={member.peerId}>
            {takenOver(member, { canReplace: full >= replicas && replaceAfterMs > 0, replaceAfterMs })}{' '}
            {may('operate') && (
              <button type="button" aria-disabled={doing.isBusy} onClick={() => remove(member)}>
                Remove {member.name}
              </button>
            )}
          </p>
        ))}
      {doing.said}
    </div>
  )
}

/** Takes the place of `FaultTolerance` if a database commits the log. No operator needs to remove a node then. */
function DatabaseTolerance({ status, members }: PartitionProps): JSX.Element {
  const full = members.filter(({ role, reachable }) => role === 'full' && reachable).length
  const { isBad, words } = describeDatabaseTolerance(full, status.problemDetails)
  return (
    <div class="tolerance">
      <h3>Fault tolerance</h3>
      <p class={isBad ? 'bad' : ''}>{words}</p>
      <p>The database has all events. A node is removed a minute after its last heartbeat.</p>
    </div>
  )
}

function takenOver(
  { name, isMissing, unreachableSince }: MemberStatus,
  { canReplace, replaceAfterMs }: { readonly canReplace: boolean; readonly replaceAfterMs: number },
): string {
  if (isMissing && canReplace) return `Other nodes have taken over the replicas of ${name}.`
  if (!canReplace) return `No other node can take over the replicas of ${name}. Restart it, or add a node.`
  return `At ${formatTime(Date.parse(unreachableSince ?? '') + replaceAfterMs)}, other nodes will take over the replicas of ${name}.`
}

function stateOf(
  { state, role, reachable, unreachableSince, lastWords }: MemberStatus,
  { isSelf, isOlder }: { readonly isSelf: boolean; readonly isOlder: boolean },
): string {
  const words = [
    isSelf ? 'this node' : reachable ? 'reachable' : `unreachable for ${formatSince(unreachableSince)}`,
  ]
  if (lastWords !== null) words.push(`shutdown reason: ${lastWords}`)
  if (state === 'draining') words.push('is leaving')
  if (role === 'query') words.push('answers queries only')
  if (isOlder) words.push('runs an older release')
  return words.join(', ')
}

interface PartitionProps {
  readonly status: NodeStatus
  readonly members: readonly MemberStatus[]
}

/** Shows a one-line summary. The details are loaded when it is expanded. */
function Partitions({ status, members }: PartitionProps): JSX.Element {
  const [isOpen, setOpen] = useState(false)
  const { withoutLeader, withoutReplica, moving } = status.partitionCounts
  const { partitions } = status.cluster
  const parts = [
    ...(withoutLeader > 0 ? [<span class="bad">{formatNumber(withoutLeader)} without a leader</span>] : []),
    // A cache that is down leaves no partition with fewer copies in the database.
    ...(withoutReplica > 0 && status.database === undefined
      ? [<span class="wait">{formatNumber(withoutReplica)} with a replica missing</span>]
      : []),
    ...(moving > 0 ? [<span class="wait">{formatNumber(moving)} moving</span>] : []),
  ]
  return (
    <>
      <p>
        {parts.length === 0
          ? `${partitions === 1 ? 'The partition and the controller have' : `All ${formatNumber(partitions)} partitions and the controller have`} a leader${status.database === undefined ? ' and their replicas' : ''}.`
          : parts.flatMap((part, index) => [
              index === 0 ? `Of ${formatNumber(partitions)} and the controller: ` : ', ',
              part,
            ])}
      </p>
      <details onToggle={event => setOpen(event.currentTarget.open)}>
        <summary>Leaders and replicas</summary>
        {isOpen && <PartitionList status={status} members={members} />}
      </details>
    </>
  )
}

/** With more partitions than this, tiles show only the leader. */
const tilesMax = 130

function PartitionList({ members }: PartitionProps): JSX.Element {
  const { answer, error } = usePolled<PlacementStatus>('v1/placement', 3000)
  if (answer === null) return error === null ? <p class="dim">Loading …</p> : <Failure error={error} />
  const reachable = new Set(members.filter(member => member.reachable).map(({ peerId }) => peerId))
  const moves = Map.groupBy(answer.moves, ({ partition }) => partition)
  return (
    <>
      <ul class="legend" aria-hidden="true">
        {legend.map(([name, words]) => (
          <li key={words}>
            <span class={`node ${name}`}>A</span> {words}
          </li>
        ))}
      </ul>
      <ul
        class={`partitions ${answer.partitions.length > tilesMax ? 'many' : ''}`}
        tabIndex={0}
        aria-label="Partitions"
      >
        {answer.partitions.map(partition => {
          const { id } = partition
          const moving = moves.get(id) ?? []
          const leader =
            partition.leader !== null && reachable.has(partition.leader) ? partition.leader : null
          const seats = members.flatMap((member, index) => {
            const role = roleOf(member.peerId, { ...partition, leader }, moving)
            return role === null ? [] : [{ member, index, ...role }]
          })
          const said = seats.map(
            ({ member, words }) =>
              `${member.name} ${words}${member.reachable ? '' : ' and cannot be reached'}`,
          )
          return (
            <li key={id} class={leader === null ? 'headless' : moving.length > 0 ? 'moving' : ''}>
              <span class="unseen">
                {id === 0 ? 'Controller' : `Partition ${id}`}: {leader === null && 'no leader; '}
                {said.join(', ')}
              </span>
              <b aria-hidden="true">{id === 0 && answer.partitions.length <= tilesMax ? 'control' : id}</b>
              <span class="nodes" aria-hidden="true">
                {seats.map(({ member, index, name }) => (
                  <span key={member.peerId} class={`node ${name} ${member.reachable ? '' : 'gone'}`}>
                    {letter(index)}
                  </span>
                ))}
              </span>
            </li>
          )
        })}
      </ul>
    </>
  )
}

const legend = [
  ['leads', 'leader'],
  ['', 'voter'],
  ['learns', 'learner'],
  ['comes', 'being added'],
  ['goes', 'being removed'],
  ['gone', 'unreachable'],
] as const

function roleOf(
  peerId: string,
  { leader, voters, learners }: Pick<PlacementStatus['partitions'][number], 'leader' | 'voters' | 'learners'>,
  moves: PlacementStatus['moves'],
): { readonly name: string; readonly words: string } | null {
  const move = moves.find(each => each.peerId === peerId)
  if (move?.to === 'none') return { name: 'goes', words: 'is being removed' }
  if (peerId === leader) return { name: 'leads', words: 'is the leader' }
  if (move !== undefined) return { name: 'comes', words: 'is being added' }
  if (voters.includes(peerId)) return { name: '', words: 'is a voter' }
  return learners.includes(peerId) ? { name: 'learns', words: 'is a learner' } : null
}
