// Manages the named access tokens of the HTTP API. They are stored in the controller's log, which every member reads.
import { randomBytes } from 'node:crypto'
import { hashOfToken, secretPrefix, type TokenStatus, type TokensApi } from '../../api/access/tokens-api.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { ReadOptions } from '../../api/readers/queries-api.ts'
import type { CatchUp } from '../../cluster/controller/catch-up.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import { waitUntil } from '../../cluster/joining/enter-cluster.ts'
import { type AccessToken, isExpired, parseRights } from '../../core/access/rights.ts'
import { userNamePrefix } from '../../core/access/user.ts'
import { checkName } from '../../core/aggregate/names.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { checkMoment, type Moment, momentText } from '../../time/moment.ts'

const timeoutMsDefault = 10_000
/**
 * Tokens are limited because each node holds all of them in memory, and the controller's log keeps them permanently.
 */
const tokensMax = 1000
const rightsMax = 100

const secretBytes = 32

const toStatus = ({ name, may, created, expires }: AccessToken): TokenStatus => ({
  name,
  may,
  created,
  expires: expires ?? null,
})

export function createTokensApi(init: {
  readonly tokens: () => ReadonlyMap<string, AccessToken>
  readonly controller: Pick<ControllerLog, 'submit'>
  readonly catchUp: CatchUp
  readonly clock: Clock
}): TokensApi {
  const { tokens, controller, clock } = init
  const now = (): string => new Date(clock.wallTime()).toISOString()

  /** Another node may just have changed the token, so this node's copy is no reason to refuse a request. */
  const catchUp = ({ timeoutMs = timeoutMsDefault }: ReadOptions): Promise<void> =>
    init.catchUp({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })

  function find(name: string): AccessToken {
    const found = tokens().get(name)
    if (found !== undefined) return found
    const allowed = [...tokens().keys()]
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `there is no token ${JSON.stringify(name)}; existing tokens: ${allowed.join(', ') || 'none'}`,
      { details: { allowed } },
    )
  }

  /** Resolves once this node has applied the change, so that the next request to this node sees it. */
  async function change(
    command: Parameters<ControllerLog['submit']>[0],
    isKnown: () => boolean,
    options: ReadOptions,
  ): Promise<void> {
    const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? timeoutMsDefault)
    const until = clock.now() + timeoutMs
    await controller.submit(command, { timeoutMs })
    const isInTime = await waitUntil(isKnown, { clock, timeoutMs: Math.max(1, until - clock.now()) })
    if (!isInTime)
      throw new GlynError(
        'TIMEOUT',
        `the tokens were changed, but the change did not reach this node within ${timeoutMs} ms`,
      )
  }

  return {
    list: async () => [...tokens().values()].sort((a, b) => (a.name < b.name ? -1 : 1)).map(toStatus),

    async create(name, { may, expires, ...options }) {
      checkName('the name of the token', name)
      if (name.startsWith(userNamePrefix))
        throw new GlynError(
          'INVALID_ARGUMENT',
          `the name of the token begins with ${userNamePrefix}, which marks users in \`glyn.by\`. Choose another name`,
        )
      checkRights(may)
      if (tokens().has(name)) await catchUp(options)
      const created = now()
      const known = tokens().get(name)
      const taken = (): GlynError =>
        new GlynError(
          'INVALID_ARGUMENT',
          `a token ${JSON.stringify(name)} already exists. Choose another name, or revoke that token first`,
        )
      if (known !== undefined && !isExpired(known, created)) throw taken()
      if (known === undefined && tokens().size >= tokensMax)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `the limit of ${tokensMax} tokens is reached; revoke some first`,
        )
      const secret = `${secretPrefix}${randomBytes(secretBytes).toString('base64url')}`
      const token: AccessToken = {
        name,
        hash: hashOfToken(secret),
        may: [...may],
        created,
        ...(expires === undefined || expires === null ? {} : { expires: checkExpires(expires, created) }),
      }
      await change(
        { type: 'create-token', token },
        () => {
          const found = tokens().get(name)
          return found !== undefined && found.hash !== known?.hash
        },
        options,
      )
      if (tokens().get(name)?.hash !== token.hash) throw taken()
      return { ...toStatus(token), token: secret }
    },

    async allow(name, may, options = {}) {
      checkRights(may)
      if (!tokens().has(name)) await catchUp(options)
      const known = find(name)
      if (new Set([...known.may, ...may]).size > rightsMax)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `a token has at most ${rightsMax} permissions; use \`*\` in a permission to match any characters`,
        )
      const isKnown = (): boolean => {
        const now = tokens().get(name)
        return now === undefined || may.every(right => now.may.includes(right))
      }
      await change({ type: 'extend-token', name, may }, isKnown, options)
      return toStatus(find(name))
    },

    async revoke(name, options = {}) {
      if (!tokens().has(name)) await catchUp(options)
      const { hash } = find(name)
      await change({ type: 'revoke-token', name }, () => tokens().get(name)?.hash !== hash, options)
    },
  }
}

function checkRights(may: unknown): void {
  if (
    !Array.isArray(may) ||
    may.length === 0 ||
    may.length > rightsMax ||
    may.some(one => typeof one !== 'string')
  )
    throw new GlynError(
      'INVALID_ARGUMENT',
      `may is ${showValue(may)}; allowed: a list of 1 to ${rightsMax} permissions, such as ["query balance"]`,
    )
  parseRights(may as readonly string[])
}

function checkExpires(expires: Moment, created: string): string {
  const allowed = 'a future time in ISO 8601, such as 2030-01-31T00:00:00Z'
  const time = new Date(checkMoment('expires', momentText(expires), allowed)).toISOString()
  // ISO 8601 strings sort chronologically.
  if (time > created) return time
  throw new GlynError('INVALID_ARGUMENT', `expires is ${JSON.stringify(expires)}; allowed: ${allowed}`)
}
