// A signed-in user or a visitor as a caller. Its permissions are checked in the same way as those of an access token.

import type { EndUserSession, UserSession } from '../../api/access/users-api.ts'
import { type About, covers, type Verb } from '../../core/access/rights.ts'
import { userNamePrefix } from '../../core/access/user.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import type { Caller } from '../access/callers.ts'
import { type Pending, whenReady } from '../access/pending.ts'

const callers = new WeakMap<UserSession, Caller>()

export function callerOfSession(session: UserSession): Caller {
  return callers.getOrInsertComputed(session, () => createCaller(session))
}

/** The session of a visitor serves one request, so its caller is not cached. */
export function createCaller(session: EndUserSession): Caller {
  return {
    session,
    label: session.type === 'user' ? `the user ${JSON.stringify(session.subject)}` : 'a visitor',
    name: session.type === 'user' ? `${userNamePrefix}${session.subject}` : 'visitor',
    rights: () => [],
    mayDoEverything: () => false,
    may: (verb, about) => covers(session.current().rights, verb, { about }),
    maySome: verb => covers(session.current().rights, verb, { about: {}, isPart: true }),
    check(verb, options) {
      const { rights, possibleRights } = session.current()
      if (!covers(options.isPart === true ? possibleRights : rights, verb, options))
        throw notGranted(session, describeCall(verb, options.about))
    },
    checkToken: () => void session.current(),
  }
}

/** Like `caller.check`, but it also applies a user's grants that depend on an aggregate's state. */
export function authorize(caller: Caller, verb: Verb, about: About): Pending<void> {
  const { session } = caller
  if (session === undefined) return caller.check(verb, { about })
  return whenReady(session.rightsFor({ verb, about }), rights => {
    if (!covers(rights, verb, { about })) throw notGranted(session, describeCall(verb, about))
  })
}

/** The message repeats only what the caller has sent. A visitor gets UNAUTHORIZED, because signing in may help. */
export const notGranted = ({ type }: Pick<EndUserSession, 'type'>, what: string): GlynError =>
  type === 'user'
    ? new GlynError(
        'FORBIDDEN',
        `this user may not ${what}. \`may\` in config/users.ts lists what a user may do`,
      )
    : new GlynError(
        'UNAUTHORIZED',
        `a visitor may not ${what}. Sign in. \`public\` in config/users.ts lists the questions that need no JWT, each with all its parameters: a fixed value, or allow.anyValue`,
      )

export function describeCall(verb: Verb, { type, id, command, name, question }: About): string {
  const aggregate = type === undefined ? 'any aggregate' : showValue(`${type}/${id ?? ''}`)
  if (verb === 'execute')
    return `send ${command === undefined ? 'commands' : showValue(command)} to ${aggregate}`
  if (verb === 'query')
    return name === undefined ? 'ask questions' : `ask ${showValue(question)} of the query ${showValue(name)}`
  return `read the ${verb === 'load' ? 'state' : 'events'} of ${aggregate}`
}
