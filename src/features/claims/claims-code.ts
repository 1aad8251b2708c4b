// Identifies the code that determines the claims of a type, and finds out whether all members run it.
import { createHash } from 'node:crypto'
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { fullMembers } from '../../cluster/versions/process-versions.ts'
import type { Mesh } from '../../mesh/mesh.ts'

const surveyTimeoutMs = 2000

const hashOf = (text: string): string => createHash('sha256').update(text).digest('base64url').slice(0, 22)

/** Hashes all of the aggregate's code, because a helper, `apply` or an upcaster can change the claims too. */
export function codeOf({ definition: { claims }, definitionId, recordHash }: AggregateBinding): string {
  const code = claims === undefined ? 'none' : hashOf(String(claims))
  return hashOf(`${code} ${recordHash ?? definitionId}`)
}

/** How far the log is known to hold no unreserved value of a type. */
export interface Verified {
  /** Names the code, the history and the secret of the registers. The rest is void if one of them differs. */
  readonly basis: string
  /** A position token. */
  readonly through: string
  /** The ids of the aggregates that could not be loaded. */
  readonly skipped: readonly string[]
}

interface MemberCode {
  readonly aggregateCode: string
  readonly verified: Verified | null
}

export interface RolloutNeeds {
  readonly mesh: Pick<Mesh, 'onPeerChange'>
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
}

/** What this node knows of the other members that can lead. */
export interface Rollout {
  /** Whether each reachable member reserves every value as this code spells it. */
  readonly isUniform: boolean
  readonly hasUnreachable: boolean
  /** A reachable member that may spell the values differently. */
  readonly obstacle: string | undefined
  readonly verified: readonly Verified[]
}

export interface Rollouts {
  /** Asks the members that have not answered since they connected, or all. */
  survey(type: string, whom: 'new' | 'all'): Promise<void>
  of(type: string, code: string): Rollout
  /** Counts the connections and disconnections of members. A member that restarts may run other code. */
  changes(): number
}

export function trackRollouts(
  needs: RolloutNeeds,
  verifiedOf: (binding: AggregateBinding) => Verified | null,
  signal: AbortSignal,
): Rollouts {
  const { members, state } = needs
  /** By peer and type. Null means that the member lacks the type. A peer's map is replaced when its connection changes. */
  const answers = new Map<string, Map<string, MemberCode | null | 'unreachable'>>()
  let changes = 0
  needs.mesh.onPeerChange(peerId => {
    if (answers.delete(peerId)) changes += 1
  })
  const askCode = members.method<string, MemberCode | null>('claims.code', 'closed-in-outage', type => {
    const binding = needs.aggregates.get(type)
    return binding === undefined ? null : { aggregateCode: codeOf(binding), verified: verifiedOf(binding) }
  })
  const others = () => fullMembers(state()).filter(({ peerId }) => peerId !== members.self)

  async function ask(peerId: string, type: string, whom: 'new' | 'all'): Promise<void> {
    const known = answers.getOrInsertComputed(peerId, () => new Map())
    if (whom === 'new' && known.has(type)) return
    const reply = await askCode.tryOn(peerId, type, { timeoutMs: surveyTimeoutMs, signal })
    // A member that is slow to answer still runs the code that it named before.
    if (reply.failure === null) known.set(type, reply.answer)
    else if (reply.failure === 'unreachable') known.set(type, reply.failure)
  }

  return {
    async survey(type, whom) {
      await Promise.all(others().map(({ peerId }) => ask(peerId, type, whom)))
    },
    of(type, code) {
      const rollout = { isUniform: true, hasUnreachable: false, obstacle: undefined as string | undefined }
      const verified: Verified[] = []
      for (const { peerId, name } of others()) {
        const answer = answers.get(peerId)?.get(type)
        if (answer === 'unreachable') rollout.hasUnreachable = true
        else if (answer?.aggregateCode !== code) {
          rollout.isUniform = false
          if (answer === undefined) rollout.obstacle ??= `${name} does not answer`
          else if (answer !== null) rollout.obstacle = `${name} runs other code for ${type}`
        } else if (answer.verified !== null) verified.push(answer.verified)
      }
      return { ...rollout, verified }
    },
    changes: () => changes,
  }
}
