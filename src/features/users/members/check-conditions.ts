// Decides which of a call's conditional grants hold. A cached state can grant a call, but only a new one can refuse it.

import type { Rights } from '../../../core/access/rights.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { fullMessage, GlynError } from '../../../core/errors.ts'
import type { Candidate, Condition } from './conditional-grants.ts'
import { keyOf, stateTimes, type TenantState, type TenantStates } from './tenant-states.ts'

export interface ConditionCheck {
  readonly candidates: readonly Candidate[]
  readonly states: TenantStates
  /** If true, the result refuses no call, so a recent state is enough either way. */
  readonly isOptional: boolean
  /** Calls the application's code. */
  evaluate(condition: Condition, state: unknown): boolean
  /** Called for each read that only this call has made necessary. */
  onRead(): void
  onConditionFailed(error: unknown): void
}

type FindState = (tenant: Condition) => TenantState | undefined

/** Returns the permissions whose conditions hold. Rejects with UNAVAILABLE if none does and a state is missing. */
export function checkConditions(check: ConditionCheck): Rights | Promise<Rights> {
  const recent: FindState = tenant => check.states.cached(tenant, stateTimes.recentMs)
  const granted = holding(check, recent)
  const isDecided = granted.length > 0 || (check.isOptional && tenantsOf(check.candidates).every(recent))
  return isDecided ? permissionsOf(granted) : askLeaders(check).then(permissionsOf)
}

async function askLeaders(check: ConditionCheck): Promise<readonly Candidate[]> {
  const { states } = check
  const usable: FindState = tenant => states.cached(tenant, stateTimes.usableMs)
  const earlier = holding(check, usable)
  if (earlier.length > 0) {
    await Promise.all(tenantsOf(earlier).map(states.confirm))
    const confirmed = holding({ ...check, candidates: earlier }, usable)
    if (confirmed.length > 0) return confirmed
  }

  const found = new Map<string, TenantState | undefined>()
  let failure: GlynError | undefined
  const reads = tenantsOf(check.candidates).map(async tenant => {
    if (!states.isReading(tenant)) check.onRead()
    try {
      found.set(keyOf(tenant), await states.read(tenant))
    } catch (error) {
      const text = `the rules for users need the state of ${aggregateName(tenant)}: ${fullMessage(error)}`
      failure = new GlynError('UNAVAILABLE', text)
    }
  })
  await Promise.all(reads)
  const granted = holding(check, tenant => found.get(keyOf(tenant)))
  if (granted.length === 0 && failure !== undefined) throw failure
  return granted
}

function holding(
  { candidates, evaluate, onConditionFailed }: ConditionCheck,
  find: FindState,
): readonly Candidate[] {
  function holds(condition: Condition): boolean {
    const found = find(condition)
    try {
      return found !== undefined && evaluate(condition, found.state)
    } catch (error) {
      onConditionFailed(error)
      return false
    }
  }
  return candidates.filter(({ conditions }) => conditions.every(holds))
}

const permissionsOf = (candidates: readonly Candidate[]): Rights =>
  candidates.map(({ permission }) => permission)

function tenantsOf(candidates: readonly Candidate[]): readonly Condition[] {
  const all = candidates.flatMap(({ conditions }) => conditions)
  return [...new Map(all.map(tenant => [keyOf(tenant), tenant])).values()]
}
