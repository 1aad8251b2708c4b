// Identifies the code that determines the claims of a type, and finds out whether all members run it.
import { createHash } from 'node:crypto'
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { fullMembers } from '../../cluster/versions/process-versions.ts'

const surveyTimeoutMs = 2000

/** Stands for the hash of `claims` while a type has no such function. */
export const noClaims = 'none'

export interface ClaimsCode {
  /** A hash of the source of `claims`. Releases before 0.12.0 compute it too. */
  readonly code: string
  /** A hash of all of the aggregate's code, because a helper, `apply` or an upcaster can change the claims too. */
  readonly aggregateCode: string
}

const hashOf = (text: string): string => createHash('sha256').update(text).digest('base64url').slice(0, 22)

export function codeOf({ definition: { claims }, definitionId, recordHash }: AggregateBinding): ClaimsCode {
  const code = claims === undefined ? noClaims : hashOf(String(claims))
  return { code, aggregateCode: hashOf(`${code} ${recordHash ?? definitionId}`) }
}

export interface RolloutSurveyNeeds {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
}

/**
 * Whether every reachable member that can lead runs this code, on a release that enters duplicates in their register. A
 * member that returns with other code notes that in the marker.
 */
export type IsRolledOut = (binding: AggregateBinding) => Promise<boolean>

export function createRolloutSurvey(needs: RolloutSurveyNeeds, signal: AbortSignal): IsRolledOut {
  const askCode = needs.members.method<string, string | null>('claims.code', type => {
    const binding = needs.aggregates.get(type)
    return binding === undefined ? null : codeOf(binding).aggregateCode
  })
  return async binding => {
    const peerIds = fullMembers(needs.state()).map(({ peerId }) => peerId)
    const replies = await askCode.onAll(binding.definition.type, {
      peerIds,
      timeoutMs: surveyTimeoutMs,
      signal,
    })
    const { aggregateCode } = codeOf(binding)
    return replies.every(reply =>
      reply.failure === null ? reply.answer === aggregateCode : reply.failure === 'unreachable',
    )
  }
}
