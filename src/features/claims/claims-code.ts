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
  /** A hash of the source of `claims`. */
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

interface MemberCode {
  readonly aggregateCode: string
  /** False while the member is about to make a pass due. */
  readonly isNoted: boolean
}

/** The names of reachable members that can lead. An unreachable member makes a pass due when it changes its code. */
export interface Rollout {
  readonly withOtherCode: readonly string[]
  /** They lack the type, do not answer, or run a release that does not enter duplicates in their register. */
  readonly unknown: readonly string[]
  readonly noting: readonly string[]
}

export type SurveyRollout = (binding: AggregateBinding) => Promise<Rollout>

export const isComplete = ({ withOtherCode, unknown }: Rollout): boolean =>
  withOtherCode.length + unknown.length === 0

export function createRolloutSurvey(
  needs: RolloutSurveyNeeds,
  isNoted: (binding: AggregateBinding) => boolean,
  signal: AbortSignal,
): SurveyRollout {
  const askCode = needs.members.method<string, MemberCode | null>('claims.code', 'closed-in-outage', type => {
    const binding = needs.aggregates.get(type)
    return binding === undefined
      ? null
      : { aggregateCode: codeOf(binding).aggregateCode, isNoted: isNoted(binding) }
  })
  return async binding => {
    const peerIds = fullMembers(needs.state()).map(({ peerId }) => peerId)
    const replies = await askCode.onAll(binding.definition.type, {
      peerIds,
      timeoutMs: surveyTimeoutMs,
      signal,
    })
    const { aggregateCode } = codeOf(binding)
    const namesOf = (matches: (code: MemberCode | null) => boolean): string[] =>
      replies
        .filter(
          reply => reply.failure !== 'unreachable' && matches(reply.failure === null ? reply.answer : null),
        )
        .map(({ name }) => name)
    return {
      withOtherCode: namesOf(code => code !== null && code.aggregateCode !== aggregateCode),
      unknown: namesOf(code => code === null),
      noting: namesOf(code => code?.isNoted === false),
    }
  }
}
