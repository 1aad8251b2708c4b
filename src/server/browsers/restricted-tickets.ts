// Signs and verifies restricted tickets: `glyn_ticket.<claims>.<signature>`. Nodes store nothing, because the key is
// derived from the issuer's access token.
import { createHash, timingSafeEqual } from 'node:crypto'
import type { Ticket, TicketScope } from '../../api/access/ticket-api.ts'
import { secretPrefix } from '../../api/access/tokens-api.ts'
import type { About, Verb } from '../../core/access/rights.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Caller, Callers } from '../access/callers.ts'
import { createSigners, sign } from './ticket-signers.ts'

export const ticketPrefix = `${secretPrefix}ticket.`

/** A scope as a ticket holds it. Parameters are hashed, so that the ticket stays short. */
export interface Grant {
  readonly verb: Extract<Verb, 'query' | 'events'>
  readonly about: About
  readonly parametersHash?: string
}

/** The signature covers all of the claims. */
interface Claims extends Grant {
  /** The name of the access token that issued the ticket, or null for the token of the node. */
  readonly issuer: string | null
  readonly expiresAtMs: number
}

export interface TicketHolder extends Caller {
  readonly grant: Grant
}

export interface RestrictedTickets {
  /** The route must have checked that the issuer has the permission itself. */
  create(issuer: Caller, scope: TicketScope, validForMs: number): Promise<Ticket>
  /** Throws UNAUTHORIZED if the ticket was altered or has expired, or if its issuer's token is no longer valid. */
  holderOf(ticket: string): Promise<TicketHolder>
}

export function createRestrictedTickets(
  init: { readonly token: string | undefined; readonly callers: Callers; clusterId(): string },
  now: () => number = Date.now,
): RestrictedTickets {
  const findSigner = createSigners(init)
  async function find(
    name: string | null,
  ): Promise<{ readonly caller: Caller; readonly key: string } | null> {
    const signer = await findSigner(name)
    if (signer === null) return null
    // Without a token, anyone could compute the signer's key. All members know the id of the cluster, but pages do not.
    const secret = name === null && init.token === undefined ? init.clusterId() : signer.key
    return { caller: signer.caller, key: sign(secret, 'glyn-node:restricted-ticket') }
  }
  return {
    async create({ name }, scope, validForMs) {
      const signer = await find(name)
      if (signer === null)
        throw new GlynError('UNAUTHORIZED', `the token ${JSON.stringify(name)} was revoked`)
      const claims: Claims = { ...toGrant(scope), issuer: name, expiresAtMs: now() + validForMs }
      const encoded = Buffer.from(JSON.stringify(claims)).toString('base64url')
      return {
        ticket: `${ticketPrefix}${encoded}.${sign(signer.key, encoded)}`,
        expiresAt: new Date(claims.expiresAtMs).toISOString(),
      }
    },
    async holderOf(ticket) {
      const [, encoded = '', signature = ''] =
        /^([\w-]+)\.([\w-]{43})$/.exec(ticket.slice(ticketPrefix.length)) ?? []
      const claims = parseClaims(encoded)
      const signer = await find(claims.issuer)
      if (signer === null || !timingSafeEqual(Buffer.from(signature), Buffer.from(sign(signer.key, encoded))))
        throw invalidTicket()
      const holder = createHolder(claims, signer.caller, now)
      holder.checkToken()
      return holder
    },
  }
}

const invalidTicket = (): GlynError =>
  new GlynError(
    'UNAUTHORIZED',
    'the ticket is not valid: it was altered, or this node does not accept the access token that issued it. Get a new ticket',
  )

/** Only `issuer` may be used before the signature is verified. */
function parseClaims(encoded: string): Claims {
  let claims: Claims | null
  try {
    claims = JSON.parse(Buffer.from(encoded, 'base64url').toString()) as Claims | null
  } catch {
    throw invalidTicket()
  }
  if (claims !== null && (claims.issuer === null || typeof claims.issuer === 'string')) return claims
  throw invalidTicket()
}

export const toGrant = (scope: TicketScope): Grant =>
  scope.type === 'events'
    ? { verb: 'events', about: { type: scope.aggregateType, id: scope.aggregateId } }
    : {
        verb: 'query',
        about: { name: scope.query, question: scope.question },
        parametersHash: hashParameters(scope.parameters),
      }

/** The order of an object's fields does not matter. Any other difference changes the hash. */
function hashParameters(parameters: unknown): string {
  const sortFields = (_name: string, value: unknown): unknown =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value
  try {
    return createHash('sha256').update(JSON.stringify(parameters, sortFields)).digest('base64url')
  } catch (cause) {
    throw new GlynError('INVALID_ARGUMENT', `the parameters are nested too deeply: ${messageOf(cause)}`, {
      cause,
    })
  }
}

/** Compares names literally. In a permission `*` is a wildcard, but in a ticket it is an ordinary character. */
export const isGranted = (grant: Grant, verb: Verb, about: About, isPart = false): boolean =>
  verb === grant.verb &&
  Object.entries(grant.about).every(([subject, value]) => {
    const wanted = about[subject as keyof About]
    return wanted === value || (isPart && wanted === undefined)
  })

export function outsideGrant({ verb, about }: Grant): GlynError {
  const allowed =
    verb === 'query'
      ? `the question ${JSON.stringify(about.question)} of the query ${about.name}, with the parameters that it was issued for`
      : `the events of ${about.type} ${JSON.stringify(about.id)}`
  return new GlynError(
    'FORBIDDEN',
    `this ticket opens only ${allowed}. Other requests need a ticket of their own`,
  )
}

function createHolder(
  { issuer: name, expiresAtMs, ...grant }: Claims,
  issuer: Caller,
  now: () => number,
): TicketHolder {
  const checkToken = (): void => {
    issuer.checkToken()
    if (now() >= expiresAtMs)
      throw new GlynError(
        'UNAUTHORIZED',
        `the ticket expired at ${new Date(expiresAtMs).toISOString()}. Get a new ticket`,
      )
  }
  return {
    grant,
    label: `a restricted ticket of ${name ?? 'the token of the node'}`,
    name,
    isRestricted: true,
    rights: () => [],
    mayDoEverything: () => false,
    may: (verb, about) => isGranted(grant, verb, about) && issuer.may(verb, about),
    maySome: verb => verb === grant.verb,
    check(verb, options) {
      checkToken()
      if (!isGranted(grant, verb, options.about, options.isPart)) throw outsideGrant(grant)
      issuer.check(verb, options)
    },
    checkToken,
  }
}
