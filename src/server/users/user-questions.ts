// Applies the fixed parameters of a user's grants to a question.
import { GlynError } from '../../core/errors.ts'
import { type FixedParameters, hasValues, withFixed } from '../../core/fixed-parameters.ts'
import { choicesFor } from '../../core/rights.ts'
import type { Caller } from '../callers.ts'
import { describeCall, notGranted } from './user-caller.ts'

export interface AskedQuestion {
  readonly name: string
  readonly question: string
  readonly parameters: Readonly<Record<string, unknown>>
}

export interface GrantedQuestion {
  /** What the route must pass to the node instead of the caller's parameters. */
  readonly parameters: AskedQuestion['parameters']
  /** Throws if the caller may no longer get answers for these parameters. */
  check(): void
}

/** Authorises a question of any caller, including its parameters. Throws FORBIDDEN. */
export function grantQuestion(caller: Caller, asked: AskedQuestion): GrantedQuestion {
  const { name, question, parameters } = asked
  const about = { name, question }
  const { session } = caller
  const checkNames = (): void => caller.check('query', { about })
  checkNames()
  if (session === undefined) return { parameters, check: checkNames }
  const choicesNow = (): readonly FixedParameters[] | 'any' => choicesFor(session.current().rights, asked)
  const refuse = (): never => {
    throw notGranted(`${describeCall('query', about)} with these parameters`)
  }
  const choices = choicesNow()
  if (choices.length === 0) refuse()
  return {
    parameters: choices === 'any' ? parameters : withFixed(parameters, choices),
    check() {
      const now = choicesNow()
      if (now === 'any') return
      if (now.length === 0) refuse()
      // The query's thread checks only the values that were fixed at the start.
      if (choices !== 'any' && choices.every(checked => now.some(fixed => hasValues(fixed, checked)))) return
      throw new GlynError('UNAVAILABLE', 'the rules now fix other parameters. Open the watch again')
    },
  }
}
