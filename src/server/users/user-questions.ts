// Applies the fixed parameters of a user's grants to a question.

import { asVisitor, type FixedParameters, hasValues, withFixed } from '../../core/access/fixed-parameters.ts'
import { choicesFor, type Rights } from '../../core/access/rights.ts'
import { GlynError } from '../../core/errors.ts'
import type { Caller } from '../access/callers.ts'
import { type Pending, whenReady } from '../access/pending.ts'
import { describeCall, notGranted } from './user-caller.ts'

type Choices = readonly FixedParameters[] | 'any'

export interface AskedQuestion {
  readonly name: string
  readonly question: string
  readonly parameters: Readonly<Record<string, unknown>>
}

export interface GrantedQuestion {
  /** What the route must pass to the node instead of the caller's parameters. */
  readonly parameters: AskedQuestion['parameters']
  /** Throws if the caller may no longer get answers for these parameters. */
  check(): Pending<void>
}

/** Authorises a question of any caller, including its parameters. Throws FORBIDDEN. */
export function grantQuestion(caller: Caller, asked: AskedQuestion): Pending<GrantedQuestion> {
  const { name, question, parameters } = asked
  const about = { name, question }
  const { session } = caller
  if (session === undefined) {
    const check = (): void => caller.check('query', { about })
    check()
    return { parameters, check }
  }
  caller.check('query', { about, isPart: true })
  const call = { verb: 'query', about, parameters } as const
  const choicesOf = (rights: Rights): Choices => {
    const choices = choicesFor(rights, asked)
    if (choices.length === 0)
      throw notGranted(session, `${describeCall('query', about)} with these parameters`)
    return choices
  }
  return whenReady(session.rightsFor(call), checked => {
    const choices = choicesOf(checked)
    // Permissions are immutable, and a watch is checked before each update.
    function checkRights(rights: Rights): void {
      if (rights !== checked) checkStillFixed(choices, choicesOf(rights))
      checked = rights
    }
    return {
      parameters: toAsk(parameters, choices, session.type === 'visitor'),
      check: () => whenReady(session.rightsFor(call), checkRights),
    }
  })
}

function toAsk(parameters: AskedQuestion['parameters'], choices: Choices, isVisitor: boolean) {
  if (isVisitor) return asVisitor(parameters, choices === 'any' ? [{}] : choices)
  return choices === 'any' ? parameters : withFixed(parameters, choices)
}

/** The query's thread checks only the values that were fixed at the start. */
function checkStillFixed(first: Choices, now: Choices): void {
  if (now === 'any') return
  if (first !== 'any' && first.every(checked => now.some(fixed => hasValues(fixed, checked)))) return
  throw new GlynError('UNAVAILABLE', 'the rules now fix other parameters. Open the watch again')
}
