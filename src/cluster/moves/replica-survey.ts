// Asks the leaders which replicas each group actually has. The controller's log holds only the desired placement.

import type { GroupStatus } from '../../core/partitions/group-status.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Configuration } from '../../raft/configuration.ts'
import { answersOf, type MemberCalls } from '../member-calls.ts'

const surveyTimeoutMs = 1000

/** A group's configuration as one replica reports it. */
export interface GroupConfiguration {
  readonly partition: number
  readonly term: number
  /**
   * Whether the report is authoritative: the replica leads, has committed in its term, and the configuration is
   * committed.
   */
  readonly isSure: boolean
  /** The peer id of the leader. */
  readonly leader: string | null
  /** The index of the configuration's entry. */
  readonly index: number
  readonly configuration: Configuration
}

/**
 * The reports by partition: the authoritative one, or else those of replicas that know no leader, or none. The latter
 * count only if every member has answered, because a member that did not answer may be the leader.
 */
export type GroupConfigurations = ReadonlyMap<number, readonly GroupConfiguration[]>

/** A configuration that is not an entry of the log has no index, and needs no commit. */
type SurveyedStatus = GroupStatus & { readonly configurationIndex?: number }

export interface ReplicaSurveyInit {
  readonly members: MemberCalls
  readonly statuses: () => readonly (readonly [partition: number, status: SurveyedStatus])[]
  /** The other members that are believed to be working. */
  readonly peers: () => readonly string[]
}

export interface ReplicaSurvey {
  /** Asks every working member, and waits at most one second. */
  gather(): Promise<GroupConfigurations>
}

export function createReplicaSurvey(init: ReplicaSurveyInit): ReplicaSurvey {
  const localReports = (): GroupConfiguration[] =>
    init
      .statuses()
      .filter(([, { role, leader }]) => role === 'leader' || leader === null)
      .map(([partition, { configurationIndex: index = 0, ...status }]) => ({
        partition,
        term: status.term,
        leader: status.leader === null ? null : peerIdOf(status.leader),
        isSure: status.role === 'leader' && status.canServe && index <= status.commitIndex,
        index,
        configuration: status.configuration,
      }))

  const reports = init.members.method<undefined, readonly GroupConfiguration[]>(
    'cluster.seats',
    'open-in-outage',
    localReports,
  )

  return {
    async gather() {
      const replies = await reports.onAll(undefined, { peerIds: init.peers(), timeoutMs: surveyTimeoutMs })
      const isIncomplete = replies.some(({ failure }) => failure !== null)
      const table = new Map<number, readonly GroupConfiguration[]>()
      for (const report of [...localReports(), ...answersOf(replies).flat()]) {
        if (isIncomplete && !report.isSure) continue
        table.set(report.partition, mergeReport(table.get(report.partition) ?? [], report))
      }
      return table
    },
  }
}

/** Merges a report into the known ones. The authoritative report with the highest term replaces all others. */
function mergeReport(
  known: readonly GroupConfiguration[],
  next: GroupConfiguration,
): readonly GroupConfiguration[] {
  const sure = known.find(({ isSure }) => isSure)
  if (sure === undefined) return next.isSure ? [next] : [...known, next]
  return next.isSure && next.term > sure.term ? [next] : known
}
