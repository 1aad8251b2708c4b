// A machine that does not come back leaves its partitions with a replica too few: the next failure stops them. After a while its
// replicas go to others, as CockroachDB and Elasticsearch do it; when it comes back it gets its share again. A node that joins under
// the name of a missing member takes its place for good.
//
// Nothing here takes a vote away. It only marks members in the controller's log; the placement then prefers others, where there are
// enough of them, and a replica that is missed goes when the new one has caught up. So a wrong mark costs copies, and never data.
//
// One leader may have a bad link: a member counts as missed when a majority of the controller's voters does not reach it. A voter that
// does not answer knows nothing: neither that the member is missed nor that it is there. While it is silent, time stands still. Time also
// counts only while this node leads the controller, and looks without a pause: who was cut off, or stood still, knows nothing of the others.
import type { Cancel, Clock } from '../core/clock.ts'
import { formatDuration } from '../core/format.ts'
import { encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Placement } from '../core/placement.ts'
import { peerIdOf, type ReplicaId } from '../core/replica-id.ts'
import { answerOf, type Rpc } from '../mesh/rpc.ts'
import { majorityOf } from '../raft/quorum.ts'
import { repeat } from '../time/waiting.ts'
import {
  type ClusterNode,
  type ClusterState,
  type ControllerCommand,
  checkMember,
  levelForReplacing,
  members,
  replaceAfterMsDefault,
  replicaIdOfNode,
} from './cluster-state.ts'
import type { ControllerLog } from './controller-log.ts'
import { placementChanges } from './wanted-placement.ts'

const missingMethod = 'cluster.missing'
const askMsMax = 1000
const lookMs = 1000
/** A look that comes later than this comes after a pause. */
const lookMsMax = 5000
const submitTimeoutMs = 5000

export interface ReplacingTimes {
  /** After so long without a member, one that came under its name takes its place. */
  readonly byNameMs: number
  /** A member that is reached for so long is back. */
  readonly backMs: number
}

export const replacingTimes: ReplacingTimes = { byNameMs: 30_000, backMs: 10_000 }

/** For how long the controller's voters have said that they miss a member, or reach it. One of the two is 0; both while nobody knows. */
export interface Presence {
  readonly missedMs: number
  readonly reachedMs: number
}

/** The next mark that has to be made, or null. Pure. */
export function nextMark(
  state: ClusterState,
  presenceOf: (peerId: string) => Presence,
  { byNameMs, backMs }: ReplacingTimes,
): Extract<ControllerCommand, { readonly type: 'mark-node' }> | null {
  const { replaceAfterMs = replaceAfterMsDefault } = state.settings ?? {}
  for (const { peerId, state: lives, isMissing = false, replaces } of members(state)) {
    const { missedMs, reachedMs } = presenceOf(peerId)
    if (isMissing && reachedMs >= backMs) return { type: 'mark-node', peerId, isMissing: false }
    const other = replaces === undefined ? undefined : state.nodes.get(replaces)
    if (other !== undefined && other.state !== 'removed' && presenceOf(other.peerId).reachedMs >= backMs)
      return { type: 'mark-node', peerId, replaces: null }
    if (isMissing || lives !== 'active') continue
    const isOverdue = replaceAfterMs > 0 && missedMs >= replaceAfterMs && canBeSpared(state, peerId)
    if ((missedMs >= byNameMs && isRenewed(state, peerId, presenceOf)) || isOverdue)
      return { type: 'mark-node', peerId, isMissing: true }
  }
  return null
}

/** One that came under its name is there, or one that came in turn for that one. */
function isRenewed(state: ClusterState, peerId: string, presenceOf: (peerId: string) => Presence): boolean {
  return members(state).some(
    one =>
      one.replaces === peerId &&
      (presenceOf(one.peerId).reachedMs > 0 || isRenewed(state, one.peerId, presenceOf)),
  )
}

/** Somebody else can take a replica of it. With as many nodes as replicas nobody can, and everything stays as it is. */
function canBeSpared(state: ClusterState, peerId: string): boolean {
  const node = state.nodes.get(peerId)
  if (node === undefined) return false
  const id = replicaIdOfNode(node)
  const without = { ...state, nodes: new Map(state.nodes).set(peerId, { ...node, isMissing: true }) }
  const isThere = (other: ReplicaId): boolean => state.nodes.get(peerIdOf(other))?.isMissing !== true
  return Object.entries(placementChanges(without)).some(([partition, next]) => {
    const now = replicasOf(state.wanted.get(Number(partition)))
    return now.includes(id) && replicasOf(next).some(other => !now.includes(other) && isThere(other))
  })
}

const replicasOf = (placement: Placement | undefined): readonly ReplicaId[] =>
  placement === undefined ? [] : [...placement.voters, ...placement.learners]

/**
 * The member whose place a joining node takes: the only one with its name and role. A name that nobody has chosen, the end of the peer
 * id, says nothing.
 */
export function memberReplacedBy(
  state: ClusterState,
  { peerId, name, role }: ClusterNode,
): string | undefined {
  if (state.level < levelForReplacing || state.nodes.has(peerId) || peerId.endsWith(name)) return undefined
  const present = members(state)
  const others = present.filter(
    one => one.name === name && one.role === role && !present.some(({ replaces }) => replaces === one.peerId),
  )
  return others.length === 1 ? others[0]?.peerId : undefined
}

type View = 'missed' | 'reached' | 'unknown'

const unseen: Presence = { missedMs: 0, reachedMs: 0 }

function presenceAfter(before: Presence | undefined, view: View, elapsedMs: number): Presence {
  if (view === 'unknown') return before ?? unseen
  const name = view === 'missed' ? 'missedMs' : 'reachedMs'
  return { ...unseen, [name]: before === undefined ? 0 : before[name] + elapsedMs }
}

export interface MemberReplacing {
  start(): void
  stop(): void
}

export function createMemberReplacing(init: {
  readonly self: string
  readonly clock: Clock
  readonly log: Log
  readonly rpc: Rpc
  readonly controller: Pick<ControllerLog, 'state' | 'isLeader' | 'submit'>
  /** Peer ids of the controller's voters. */
  readonly voters: () => readonly string[]
  readonly isReachable: (peerId: string) => boolean
  readonly isMember: (peerId: string) => boolean
  readonly times?: ReplacingTimes | undefined
}): MemberReplacing {
  const { self, clock, log, rpc, controller, isReachable, times = replacingTimes } = init
  let stop: Cancel = () => {}
  let lookedAt = Number.NEGATIVE_INFINITY
  const seen = new Map<string, Presence>()

  const missingHere = (): readonly string[] =>
    members(controller.state()).flatMap(({ peerId }) => (isReachable(peerId) ? [] : [peerId]))

  rpc.serve(missingMethod, from => {
    checkMember(controller.state(), from)
    return encodeJson(missingHere())
  })

  const silence = 'cluster: a member did not say whom it misses'
  const ask = (peerId: string): Promise<readonly string[] | null> =>
    answerOf(init, peerId, { method: missingMethod, timeoutMs: askMsMax, silence })

  /** What the controller's voters know together of a member. */
  async function gatherViews(): Promise<(peerId: string) => View> {
    const here = missingHere()
    const voters = init.voters()
    const others = here.length === 0 ? [] : voters.filter(peerId => peerId !== self && isReachable(peerId))
    const answers = (await Promise.all(others.map(ask))).filter(answer => answer !== null)
    return peerId => {
      if (!here.includes(peerId)) return 'reached'
      const missing = answers.filter(answer => answer.includes(peerId)).length
      if (1 + missing >= majorityOf(voters.length)) return 'missed'
      return missing < answers.length ? 'reached' : 'unknown'
    }
  }

  async function look(): Promise<void> {
    const elapsedMs = clock.now() - lookedAt
    lookedAt = clock.now()
    const state = controller.state()
    if (!controller.isLeader() || state.level < levelForReplacing || elapsedMs > lookMsMax) {
      seen.clear()
      return
    }
    const viewOf = await gatherViews()
    for (const peerId of seen.keys()) if (!init.isMember(peerId)) seen.delete(peerId)
    for (const { peerId } of members(state))
      seen.set(peerId, presenceAfter(seen.get(peerId), viewOf(peerId), elapsedMs))
    const presenceOf = (peerId: string): Presence => seen.get(peerId) ?? unseen
    const mark = nextMark(controller.state(), presenceOf, times)
    if (mark === null || !controller.isLeader()) return
    await controller.submit(mark, { timeoutMs: submitTimeoutMs })
    tell(mark, presenceOf(mark.peerId))
  }

  function tell(
    { peerId, isMissing }: NonNullable<ReturnType<typeof nextMark>>,
    { missedMs }: Presence,
  ): void {
    const name = controller.state().nodes.get(peerId)?.name
    const fields = { peer: peerId, name }
    if (isMissing === true)
      log.warn(
        fields,
        `cluster: ${name} is missing for ${formatDuration(missedMs)}: its replicas go to others`,
      )
    else if (isMissing === false) log.info(fields, `cluster: ${name} is back, and gets its share again`)
    else
      log.warn(
        fields,
        `cluster: there are two members called ${name}, and both work: neither replaces the other`,
      )
  }

  return {
    start() {
      stop = repeat(clock, lookMs, () =>
        look().catch((error: unknown) =>
          log.warn({ error: String(error) }, 'cluster: a missing member could not be marked; trying again'),
        ),
      )
    },
    stop: () => stop(),
  }
}
