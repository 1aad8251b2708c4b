// Calls a node of the test cluster as a signed-in user or a visitor. The calls pass the same checks as those of the HTTP server.

import {
  type EndUserSession,
  type SignedInUsers,
  type UserSession,
  usersOf,
} from '../../api/access/users-api.ts'
import { createOwnWrites, type OwnWrites } from '../../api/commands/own-writes.ts'
import { readingOwnWrites } from '../../api/commands/reading-own-writes.ts'
import type { GlynNode } from '../../api/glyn-node.ts'
import { checkingArguments } from '../../api/input/call-fields.ts'
import type { ExecuteOptions, NodeApi } from '../../api/node-api.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { Command } from '../../core/aggregate/command.ts'
import { GlynError } from '../../core/errors.ts'
import { createLocalIssuer, type UsersDefinition } from '../../features/users/index.ts'
import type { Caller } from '../../server/access/callers.ts'
import { authorize, createCaller, notGranted } from '../../server/users/user-caller.ts'
import { executeAsUser } from '../../server/users/user-commands.ts'
import { grantQuestion } from '../../server/users/user-questions.ts'
import { createOneAtATime } from '../../time/waiting.ts'
import { checkSubject, type GivenClaims, typeOf } from '../given-user.ts'
import type { TestUser } from './test-cluster.ts'
import type { TimeDriver } from './time-driver.ts'

/** No test advances its clock this far beyond 1970. */
const validForMs = 1000 * 365 * 86_400_000

/** Runs a call on a node, and the clock meanwhile. */
type OnNode = (call: (node: GlynNode) => Promise<unknown>) => Promise<unknown>
type CallAsUser = (node: GlynNode, caller: Caller, session: EndUserSession) => Promise<unknown>
type LoadOptions = Parameters<NodeApi['loadAggregate']>[2]

export interface TestUsers {
  /** Replaces the keys of the identity provider. The nodes have no sockets, so the new key need not be secret. */
  withTestKeys(users: UsersDefinition): UsersDefinition
  as(claims: GivenClaims | null, onNode: OnNode): TestUser
  signInAs(claims: GivenClaims): (node: GlynNode) => Promise<UserSession>
}

function requireUsers(node: GlynNode): SignedInUsers {
  const users = usersOf(node)
  if (users !== undefined) return users
  throw new GlynError(
    'INVALID_ARGUMENT',
    'this test cluster has no users. Pass a configDirectory that has a users.ts, or pass the result of defineUsers as users.',
  )
}

function visit(node: GlynNode): EndUserSession {
  const session = requireUsers(node).visitorAt('127.0.0.1')
  if (session === undefined) throw notGranted({ type: 'visitor' }, 'make any call')
  return session
}

export function createTestUsers(driver: TimeDriver): TestUsers {
  const issuer = createLocalIssuer('glyn-node:test', 'test cluster')
  const signIns = createOneAtATime()
  /** By `sub`. A user reads their own writes, however often the test calls `as`. */
  const sessions = new Map<string | undefined, OwnWrites>()
  let commands = 0

  function signInAs(claims: GivenClaims): ReturnType<TestUsers['signInAs']> {
    const { sub: subject } = checkSubject(claims)
    let jwt: string | undefined

    /** Cryptography takes real time. Virtual time stops meanwhile, and calls keep their order, so that a seed repeats its run. */
    return async node => {
      const users = requireUsers(node)
      const resume = driver.hold()
      const session = signIns.run(async () => {
        jwt ??= (await issuer.sign({ subject, claims, validForMs }, 0)).jwt
        return await users.sessionOf(jwt)
      })
      return await session.finally(resume)
    }
  }

  function as(claims: GivenClaims | null, onNode: OnNode): TestUser {
    const signIn = claims === null ? visit : signInAs(claims)
    const signedIn = (call: CallAsUser): Promise<unknown> =>
      onNode(async node => {
        const session = await signIn(node)
        return await call(node, createCaller(session), session)
      })

    const user = {
      execute: (target: AnyAggregate | string, id: string, command: Command, options: ExecuteOptions = {}) =>
        signedIn(async (node, caller, session) => {
          const type = typeOf(target)
          const about = { type, id, command: command.type }
          if (session.type === 'visitor') throw notGranted(session, 'send commands')
          await authorize(caller, 'execute', about)
          commands += 1
          const { commandId = `test-command-${commands}` } = options
          return await executeAsUser({ caller, session }, about, { ...options, commandId }, scoped =>
            node.execute(type, id, command, scoped),
          )
        }),
      query: (query: string | { readonly name: string }, question: string, sent = {}, options = {}) =>
        signedIn(async (node, caller) => {
          const name = typeof query === 'string' ? query : query.name
          const { parameters } = await grantQuestion(caller, { name, question, parameters: sent })
          return await node.query(name, question, parameters, options)
        }),
      loadAggregate: (target: AnyAggregate | string, id: string, options: LoadOptions) =>
        signedIn(async (node, caller) => {
          const about = { type: typeOf(target), id }
          await authorize(caller, 'load', about)
          if (options?.at !== undefined) await authorize(caller, 'events', about)
          return await node.loadAggregate(about.type, id, options)
        }),
    }
    const writes = sessions.getOrInsertComputed(claims?.sub, createOwnWrites)
    // The types of definitions exist only at compile time.
    return checkingArguments(readingOwnWrites(user, writes)) as TestUser
  }

  return { as, signInAs, withTestKeys: users => ({ ...users, jwt: issuer.jwt }) }
}
