// A verified JWT and its permissions. The signature is verified once, and everything that can change is checked on each
// use: the time, the key and the rules.

import { hash } from 'node:crypto'
import type { Quota, TurnWait, UserSession } from '../../api/access/users-api.ts'
import { coversCall, type Rights, type UserCall } from '../../core/access/rights.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { userIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { CodeGuard } from '../../time/code-guard.ts'
import type { CurrentRules, Rules } from './current-rules.ts'
import type { UserRights } from './grants.ts'
import { checkConditions } from './members/check-conditions.ts'
import { candidatesFor } from './members/conditional-grants.ts'
import { stateTimes, type TenantStates } from './members/tenant-states.ts'
import { limitRule } from './run-rule.ts'
import type { UserQuotas } from './user-quotas.ts'
import type { InTurn } from './user-turns.ts'
import { expiredJwt, invalidJwt, type VerifiedJwt, type Verifier } from './verify-jwt.ts'

/** 132 bits in base64url. */
const digestLength = 22

export interface SessionParts {
  readonly clock: Pick<Clock, 'wallTime'>
  readonly rules: Pick<CurrentRules, 'get' | 'reportFailure'>
  readonly codeGuard: CodeGuard
  readonly quotas: UserQuotas
  readonly inTurn: InTurn
  readonly states: TenantStates
  /** Returns whether the node still accepts the JWTs of this verifier. */
  accepts(verifier: Verifier): boolean
}

type Current = ReturnType<UserSession['current']> & UserRights

export class Session implements UserSession {
  readonly type = 'user'
  readonly subject: string
  readonly commandIdScope: string
  readonly #jwt: VerifiedJwt
  readonly #parts: SessionParts
  /** A refusal is kept too, so that repeated requests do not run the application's code again. */
  #applied: { readonly rules: Rules; readonly result: Current | { readonly error: unknown } } | undefined

  constructor(jwt: VerifiedJwt, parts: SessionParts) {
    const { iss, sub } = jwt.payload
    this.subject = sub
    const digest = hash('sha256', JSON.stringify([iss, sub]), 'base64url').slice(0, digestLength)
    this.commandIdScope = `${userIdPrefix}${digest}/`
    this.#jwt = jwt
    this.#parts = parts
  }

  /** If false, the signature must be verified again. */
  get isVerified(): boolean {
    const { verifier, key } = this.#jwt
    return this.#parts.accepts(verifier) && verifier.keys.usable().has(key)
  }

  /** The number of permissions, which determines the memory that the session needs. */
  get size(): number {
    const result = this.#resultOf(this.#parts.rules.get())
    return 'rights' in result ? result.rights.length + 2 * result.conditional.length : 0
  }

  current(): Current {
    const { clock, rules, accepts } = this.#parts
    const { expiresAtMs, verifier } = this.#jwt
    if (clock.wallTime() >= expiresAtMs) throw expiredJwt()
    const inForce = rules.get()
    if (!this.isVerified)
      throw accepts(verifier) && verifier.keys.outage() === null
        ? invalidJwt('the identity provider has withdrawn its key')
        : new GlynError('UNAVAILABLE', 'the keys of this JWT are no longer cached. Repeat the request')
    const result = this.#resultOf(inForce)
    if ('error' in result) throw result.error
    return result
  }

  rightsFor(call: UserCall, { isOptional } = { isOptional: false }): Rights | Promise<Rights> {
    const { rights, conditional } = this.current()
    if (conditional.length === 0 || coversCall(rights, call)) return rights
    const { states, rules } = this.#parts
    return checkConditions({
      evaluate: (condition, state) => {
        const input = `the condition on ${aggregateName(condition)}`
        const rule = { id: this.subject, input, kind: `conditions on ${condition.type}` }
        return limitRule(this.#parts.codeGuard, rule, () => condition.holds(state))
      },
      candidates: candidatesFor(conditional, call),
      states,
      isOptional,
      onRead: () => this.charge('requests', 1),
      onConditionFailed: error => rules.reportFailure(error, this.subject),
    })
  }

  holdsMs(call: UserCall): number {
    const { rights, conditional } = this.current()
    if (coversCall(rights, call)) return Number.POSITIVE_INFINITY
    const tenants = candidatesFor(conditional, call).flatMap(({ conditions }) => conditions)
    const ageMs = Math.max(0, ...tenants.map(this.#parts.states.ageMsOf))
    // An older state has granted the call only if its leader could not be reached.
    return stateTimes.removalMs - Math.min(ageMs, stateTimes.recentMs)
  }

  inTurn<Result>(wait: TurnWait, work: (timeoutMs: number) => Promise<Result>): Promise<Result> {
    return this.#parts.inTurn(this.commandIdScope, this.#parts.rules.get().limits, wait, work)
  }

  countRequest(): void {
    this.#parts.quotas.countRequest(this.commandIdScope, this.#parts.rules.get().limits)
  }

  charge(quota: Quota, amount: number): number {
    return this.#parts.quotas.charge(this.commandIdScope, this.#parts.rules.get().limits, quota, amount)
  }

  countStream(): () => void {
    return this.#parts.quotas.countStream(this.commandIdScope, this.#parts.rules.get().limits)
  }

  #resultOf(rules: Rules): Current | { readonly error: unknown } {
    if (this.#applied?.rules === rules) return this.#applied.result
    try {
      this.#applied = { rules, result: { ...rules.apply(this.#jwt.payload), limits: rules.limits } }
    } catch (error) {
      this.#applied = { rules, result: { error } }
    }
    return this.#applied.result
  }
}
