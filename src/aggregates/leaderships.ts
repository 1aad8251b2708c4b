// Tracks the partitions that a host leads and the state of each leadership. Raft reports when a leadership begins and
// ends. The state of an ended leadership is never reused, even if this node leads the partition again.
import { GlynError } from '../core/errors.ts'
import type { GroupStatus } from '../core/partitions/group-status.ts'
import { peerIdOf } from '../core/partitions/replica-id.ts'
import type { RoleChange } from '../raft/raft.ts'
import type { AggregateActor, Proposal } from './aggregate-actor.ts'
import type { Journal, PartitionJournal } from './journal.ts'

export interface Leadership {
  readonly partition: number
  readonly term: number
  readonly journal: PartitionJournal
  /** The actors in use. */
  readonly actors: Map<string, AggregateActor>
  readonly loading: Map<string, Loading>
  /**
   * The pending proposals in order, by aggregate and command id. A repeated command waits for the first one's proposal.
   */
  readonly pendingProposals: Map<string, Proposal>
  /** The number of unanswered calls. */
  calls: number
  /** Set while the partition is closed for a restore point. See `closed-partition.ts`. */
  closed: { readonly opened: Promise<void>; readonly open: () => void } | undefined
  /** Set while an ordered batch waits for its stamps, and resolves after that. See `PreparedAppends`. */
  held?: Promise<void> | undefined
  /** The last stop of writes, or undefined until the log was searched for one. See `write-gate.ts`. */
  stop: { readonly epoch: number; readonly stage: 'closed' | 'sealed' } | undefined
}

/** An actor that is loading, and the number of callers that wait for it. */
export interface Loading {
  readonly actor: Promise<AggregateActor>
  refCount: number
}

export interface Leaderships {
  /** Throws NOT_LEADER unless this node leads the partition and may serve. */
  serving(partition: number): Leadership
  /** Returns the leadership even if it may not serve yet. */
  of(partition: number): Leadership | undefined
  all(): Iterable<Leadership>
  isCurrent(leadership: Leadership): boolean
  /** Returns the error for callers, which names the leader if this replica knows it. */
  notLeader(partition: number): GlynError
  roleChanged(partition: number, change: RoleChange): void
  loseAll(): void
}

export function createLeaderships(init: {
  readonly statusOf: (partition: number) => GroupStatus | undefined
  readonly journal: Pick<Journal, 'lead'>
  /** Called after the leadership has ended. */
  readonly onLost: (leadership: Leadership) => void
}): Leaderships {
  const { statusOf, journal, onLost } = init
  const current = new Map<number, Leadership>()
  const refusal = (partition: number): GlynError => notLeader(partition, statusOf(partition))

  function begin(partition: number, term: number): Leadership {
    const leadership = {
      partition,
      term,
      journal: journal.lead(partition, term),
      actors: new Map(),
      loading: new Map(),
      pendingProposals: new Map(),
      calls: 0,
      closed: undefined,
      stop: undefined,
    }
    current.set(partition, leadership)
    return leadership
  }

  function lose(leadership: Leadership): void {
    current.delete(leadership.partition)
    leadership.journal.end()
    leadership.closed?.open()
    onLost(leadership)
  }

  return {
    serving(partition) {
      const leadership = current.get(partition)
      if (leadership?.journal.canServe() === true) return leadership
      throw refusal(partition)
    },
    of: partition => current.get(partition),
    all: () => current.values(),
    isCurrent: leadership => current.get(leadership.partition) === leadership,
    notLeader: refusal,
    roleChanged(partition, { role, term, canServe }) {
      let leadership = current.get(partition)
      if (leadership !== undefined && (role !== 'leader' || term !== leadership.term)) {
        lose(leadership)
        leadership = undefined
      }
      if (role !== 'leader') return
      leadership ??= begin(partition, term)
      if (canServe) leadership.journal.serve()
    },
    loseAll() {
      for (const leadership of [...current.values()]) lose(leadership)
    },
  }
}

/** `details` names the leader, if known, so that routers can follow. The caller may retry with the same command id. */
export function notLeader(partition: number, status: GroupStatus | undefined): GlynError {
  const known = status?.role === 'leader' ? null : (status?.leader ?? null)
  const leader = known === null ? null : peerIdOf(known)
  const who = leader === null ? 'and knows of no leader' : `the leader is ${leader}`
  return new GlynError('NOT_LEADER', `this node does not lead partition ${partition}, ${who}`, {
    details: { partition, leader, term: status?.term ?? 0 },
  })
}

/** The command may or may not be in the log. A retry with the same id finds out. */
export const unknownOutcome = (partition: number): GlynError =>
  new GlynError(
    'OUTCOME_UNKNOWN',
    `leadership of partition ${partition} was lost before the commit was known`,
  )
