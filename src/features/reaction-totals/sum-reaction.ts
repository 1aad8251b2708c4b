// Combines the members' parts of one reaction, and finds the partitions that none of them covers.

import { countPaused } from '../../api/readers/describe-calls.ts'
import type { MissingPartitions, ReactionTotal } from '../../api/readers/reaction-totals.ts'
import { invariant } from '../../core/assert.ts'
import { newestError } from '../../plugin/error-text.ts'
import { sumWorkflowStatus } from '../../readers/process/workflow/workflow-status.ts'
import type { OwnReactionStatus } from '../../readers/reaction-host/reaction-status.ts'
import { sumCallStatus } from '../../readers/reactions/concurrent/call-status.ts'
import type { PartitionLeader, Share } from './ask-leaders.ts'

const worstFirst = ['failed', 'stopped', 'retrying', 'loading', 'running'] as const

/** The name and the file are those of the first share. */
export function sumReaction(
  shares: readonly Share[],
  leaders: readonly PartitionLeader[],
): Omit<ReactionTotal, 'refused'> {
  const statuses = shares.map(({ status }) => status)
  const [first] = statuses
  invariant(first !== undefined, 'a total has at least one share')
  const { name, formerly, kind, file } = first
  const all = (read: (status: OwnReactionStatus) => number | undefined): readonly number[] =>
    statuses.map(status => read(status) ?? 0)
  const state = worstFirst.find(one => statuses.some(status => status.state === one)) ?? first.state
  // The error that explains the state is preferred to a newer one from which a member has recovered.
  const lastError =
    newestError(statuses.filter(status => status.state === state).map(status => status.lastError)) ??
    newestError(statuses.map(status => status.lastError))
  const workflows = statuses.flatMap(({ workflow }) => workflow ?? [])
  const missing = findMissing(shares, leaders)
  const paused = sum(all(countPaused))
  const isPartlyPaused =
    paused > 0 && statuses.some(one => one.state !== 'loading' && countPaused(one) < one.partitions)
  return {
    name,
    ...(formerly === undefined ? {} : { formerly }),
    kind,
    ...(statuses.some(({ isActivity }) => isActivity) ? { isActivity: true } : {}),
    ...(workflows.length > 0 && { workflow: sumWorkflowStatus(workflows) }),
    file,
    ...versionsOf(statuses),
    state,
    partitions: leaders.length - sum(missing.map(({ partitions }) => partitions.length)),
    lag: sum(all(status => status.lag)),
    lagSeconds: Math.max(...all(status => status.lagSeconds)),
    timers: sum(all(status => status.timers)),
    parked: sum(all(status => status.parked)),
    passedOver: sum(all(status => status.passedOver)),
    lost: [],
    ...sumCallStatus(statuses),
    ...(isPartlyPaused && { pausedPartitions: paused }),
    eventsPerSecond: sum(all(status => status.eventsPerSecond)),
    busyShare: Math.max(...all(status => status.busyShare)),
    busyMs: sum(all(status => status.busyMs)),
    lastError,
    lastErrorNode: (lastError && shares.find(({ status }) => status.lastError === lastError)?.node) ?? null,
    isComplete: missing.length === 0,
    missing,
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0)

/** A process is held only if a leader has the wrong version. The versions of other members stop no work. */
function versionsOf(
  statuses: readonly OwnReactionStatus[],
): Pick<ReactionTotal, 'version' | 'activeVersion'> {
  const leading = statuses.filter(({ partitions }) => partitions > 0)
  const { version, activeVersion } =
    leading.find(one => one.version !== one.activeVersion) ?? leading[0] ?? statuses[0] ?? {}
  return version === undefined || activeVersion === undefined ? {} : { version, activeVersion }
}

function findMissing(
  shares: readonly Share[],
  leaders: readonly PartitionLeader[],
): readonly MissingPartitions[] {
  const groups = new Map<string, MissingPartitions>()
  for (const leader of leaders) {
    const reason = whyMissing(shares, leader)
    if (reason === null) continue
    const { node, partition } = leader
    const key = `${reason} ${node}`
    groups.set(key, { partitions: [...(groups.get(key)?.partitions ?? []), partition], node, reason })
  }
  return [...groups.values()]
}

function whyMissing(shares: readonly Share[], leader: PartitionLeader): MissingPartitions['reason'] | null {
  if (leader.peerId === null) return leader.reason
  const own = shares.filter(({ peerId }) => peerId === leader.peerId)
  if (own.some(({ covered }) => covered.includes(leader.partition))) return null
  return own.every(({ status }) => status.state === 'failed') ? 'not-loaded' : 'starting'
}
