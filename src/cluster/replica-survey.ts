// Which replicas each group has, asked of those who know: the leaders. The controller's log says what is wanted; only the
// groups themselves say what is.

import { encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf } from '../core/replica-id.ts'
import { answerOf, type Rpc } from '../mesh/rpc.ts'
import type { Configuration } from '../raft/configuration.ts'
import type { RaftStatus } from '../raft/raft.ts'

const surveyMethod = 'cluster.seats'
const surveyTimeoutMs = 1000

/** What one replica says of its group. */
export interface GroupConfiguration {
  readonly partition: number
  readonly term: number
  /** Committed: it leads, has committed in its term, and the configuration is committed. */
  readonly isSure: boolean
  /** Peer id. */
  readonly leader: string | null
  /** The index of the configuration's entry. */
  readonly index: number
  readonly configuration: Configuration
}

/**
 * By partition: the committed one, or what the replicas say that know of no leader, or nothing. What those say counts only when every
 * member has answered: one that is silent may lead, and know better.
 */
export type GroupConfigurations = ReadonlyMap<number, readonly GroupConfiguration[]>

export interface ReplicaSurveyInit {
  readonly rpc: Rpc
  readonly log: Log
  readonly statuses: () => readonly (readonly [partition: number, status: RaftStatus])[]
  /** Members that work, as far as anybody knows. */
  readonly peers: () => readonly string[]
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
}

export interface ReplicaSurvey {
  /** Asks every member that works, and waits for at most a second. */
  gather(): Promise<GroupConfigurations>
}

export function createReplicaSurvey(init: ReplicaSurveyInit): ReplicaSurvey {
  const { rpc } = init

  const here = (): GroupConfiguration[] =>
    init
      .statuses()
      .filter(([, { role, leader }]) => role === 'leader' || leader === null)
      .map(([partition, status]) => ({
        partition,
        term: status.term,
        leader: status.leader === null ? null : peerIdOf(status.leader),
        isSure:
          status.role === 'leader' && status.canServe && status.configurationIndex <= status.commitIndex,
        index: status.configurationIndex,
        configuration: status.configuration,
      }))

  rpc.serve(surveyMethod, from => {
    init.checkMember(from)
    return encodeJson(here())
  })

  const silence = 'cluster: a member did not say whom its groups seat'
  const ask = (peerId: string): Promise<readonly GroupConfiguration[] | null> =>
    answerOf(init, peerId, { method: surveyMethod, timeoutMs: surveyTimeoutMs, silence })

  return {
    async gather() {
      const answers = await Promise.all(init.peers().map(ask))
      const isSomebodySilent = answers.includes(null)
      const table = new Map<number, readonly GroupConfiguration[]>()
      for (const seating of [...here(), ...answers.flatMap(answer => answer ?? [])]) {
        if (isSomebodySilent && !seating.isSure) continue
        table.set(seating.partition, better(table.get(seating.partition) ?? [], seating))
      }
      return table
    },
  }
}

/** The sure one of the highest term stands alone. */
function better(
  known: readonly GroupConfiguration[],
  next: GroupConfiguration,
): readonly GroupConfiguration[] {
  const sure = known.find(({ isSure }) => isSure)
  if (sure === undefined) return next.isSure ? [next] : [...known, next]
  return next.isSure && next.term > sure.term ? [next] : known
}
