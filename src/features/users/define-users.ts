// The definition in `config/users.ts`, and its validation.
import { isDeepStrictEqual } from 'node:util'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { UserLimits, VisitorLimits } from '../../api/access/users-api.ts'
import { pageOriginOf } from '../../core/access/page-origin.ts'
import type { FieldNames } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { type Allow, type Grants, type PublicAllow, toPublicRights } from './grants.ts'

/** The signature algorithms of JWTs. All of them use public keys. */
export type JwtAlgorithm = `${'RS' | 'PS' | 'ES'}${256 | 384 | 512}` | 'EdDSA' | 'Ed25519'

/** Says which JWTs a node accepts. */
export interface JwtOptions {
  /** The required `iss` claim. Without `jwks`, the node finds the keys through OpenID Connect discovery at this URL. */
  readonly issuer: string
  /** The required value of `aud`, or of `audienceClaim`. With a list, any of its values is enough. */
  readonly audience: string | readonly string[]
  /**
   * The claim that binds a JWT to this application, for a provider that sends no `aud`: for example `client_id` or `azp`.
   * Use `iss` only if the keys sign the JWTs of no other application. Defaults to `aud`.
   */
  readonly audienceClaim?: string
  /** The URL of the provider's JSON Web Key Set, or the public keys themselves. */
  readonly jwks?: string | { readonly keys: readonly object[] }
  /** The accepted algorithms. Defaults to RS256, PS256, ES256, EdDSA and Ed25519. */
  readonly algorithms?: readonly JwtAlgorithm[]
  /** The required `typ` header, such as `at+jwt`. It keeps ID tokens from being used as access tokens. */
  readonly type?: string
}

/** Says who the users of an application are, and what they may do. */
export interface UsersDefinition<Claims extends object = object> {
  /** Says which JWTs are accepted. */
  readonly jwt: JwtOptions
  /**
   * Validates the claims of a JWT synchronously. A user whose claims do not match is refused. `may` and `handle` get its
   * output. Without a schema, they get only the subject.
   */
  readonly claims?: StandardSchemaV1<unknown, Claims>
  /** Lists what a user may do. Everything else is refused. It must be synchronous, and runs once for each JWT. */
  may(user: Claims & { readonly sub: string }, allow: Allow): Grants
  /** Lists the questions that everybody may ask and watch, signed in or not. Only the public listener serves visitors. */
  readonly public?: (allow: PublicAllow) => Grants
  /** The character that follows the tenant in the ids that `within` selects, such as `:` for `acme:course-7`. Defaults to `/`. */
  readonly separator?: string
  /** The origins of the pages that call the node as users or visitors (CORS), such as `https://app.example.org`. */
  readonly origins?: readonly string[]
  /** The limits for each user on each node. */
  readonly limits?: Partial<UserLimits>
  /** The limits for the visitors of each client address on each node. */
  readonly visitorLimits?: Partial<VisitorLimits>
}

/** The rules of an application that has visitors and no identity provider. */
export interface VisitorsDefinition
  extends Required<Pick<UsersDefinition, 'public'>>,
    Pick<UsersDefinition, 'origins' | 'visitorLimits'> {
  /** Rules with an identity provider are a {@link UsersDefinition}. */
  readonly jwt?: never
  /** It needs `jwt`. */
  readonly may?: never
}

/** Defines `config/users.ts` without sign-in. The result has a `jwt` without keys, which accepts no JWT, and a `may` that grants nothing. */
export function defineUsers(definition: VisitorsDefinition): UsersDefinition<Record<never, never>>
/**
 * Defines the default export of `config/users.ts`. Throws INVALID_ARGUMENT for an invalid or unknown field, and PLUGIN_FAILED if
 * `public` fails.
 */
export function defineUsers<Claims extends object = Record<never, never>>(
  definition: UsersDefinition<Claims>,
): UsersDefinition<Claims>
export function defineUsers(definition: unknown): UsersDefinition {
  return checkUsers(definition)
}

const noProvider: JwtOptions = { issuer: 'glyn-node:none', audience: 'none', jwks: { keys: [] } }

const algorithms = /^(?:[RPE]S(?:256|384|512)|EdDSA|Ed25519)$/
const definitionFields: FieldNames<UsersDefinition> = {
  jwt: true,
  claims: true,
  may: true,
  public: true,
  separator: true,
  origins: true,
  limits: true,
  visitorLimits: true,
}
const jwtFields: FieldNames<JwtOptions> = {
  issuer: true,
  audience: true,
  audienceClaim: true,
  jwks: true,
  algorithms: true,
  type: true,
}
const defaultLimits: Required<UserLimits> = {
  requestsPerSecond: 50,
  burst: 200,
  concurrentRequests: 20,
  watches: 100,
  bodyBytes: 64 * 1024,
  // A default rate would refuse requests that earlier releases accept.
  bytesPerSecond: Number.MAX_SAFE_INTEGER,
  timeoutMs: 10_000,
  jwtBytes: 8192,
}
const { jwtBytes: _, ...commonLimits } = defaultLimits
/** The visitors in an office share an address. They only read, so a few requests at a time are enough. */
const defaultVisitorLimits = { ...commonLimits, concurrentRequests: 4, watches: 200, bytesPerSecond: 65_536 }
/** Half of what the server allows for all headers. */
const jwtBytesMax = 65_536

export const visitorLimitsOf = ({ visitorLimits = {} }: UsersDefinition): Required<UserLimits> =>
  limitsOf({ limits: visitorLimits }, { ...defaultLimits, ...defaultVisitorLimits })

export function limitsOf(
  { limits = {} }: Pick<UsersDefinition, 'limits'>,
  defaults = defaultLimits,
): Required<UserLimits> {
  const set = Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== undefined))
  const { requestsPerSecond } = { ...defaults, ...set }
  return {
    ...defaults,
    burst: 4 * requestsPerSecond,
    ...set,
  }
}

/** An attacker who can change the keys in transit can sign in as any user, so only loopback may use plain HTTP. */
export function isSafeUrl(text: unknown): text is string {
  const url = typeof text === 'string' ? URL.parse(text) : null
  if (url === null || url.username !== '' || url.password !== '') return false
  const isLoopback = /^(?:localhost|\[::1\]|127(?:\.\d+){3})$/.test(url.hostname)
  return url.protocol === 'https:' || (url.protocol === 'http:' && isLoopback)
}

/**
 * Returns the definition, completed if it has only visitors. An unknown field is refused, because ignoring a misspelt
 * restriction would admit more users.
 */
export function checkUsers(value: unknown): UsersDefinition {
  const fields = fieldsOf('the definition', value, definitionFields)
  const {
    jwt,
    claims,
    may,
    public: list,
    separator = '/',
    origins = [],
    limits = {},
    visitorLimits = {},
  } = fields
  if (list !== undefined && typeof list !== 'function')
    refuse('public', list, 'a function: allow => [allow.query(…), …]')
  if (list !== undefined && [jwt, may, claims, fields['limits']].every(field => field === undefined))
    return checkUsers({ ...fields, jwt: noProvider, may: () => [] })
  if (!isDeepStrictEqual(jwt, noProvider)) checkJwt(jwt)
  if (!isText(separator) || !/^[\p{P}\p{S}]$/u.test(separator))
    refuse('separator', separator, 'one punctuation character, such as : or /')
  if (claims !== undefined && typeof (claims as StandardSchemaV1)?.['~standard']?.validate !== 'function')
    refuse('claims', claims, 'a schema, such as z.object({ org: z.string() })')
  if (typeof may !== 'function') refuse('may', may, 'a function: (user, allow) => [allow.query(…), …]')
  const isOrigin = (origin: unknown): boolean => isText(origin) && pageOriginOf(origin) === origin
  if (!Array.isArray(origins) || !origins.every(isOrigin))
    refuse('origins', origins, 'a list of exact origins without a path, such as https://app.example.org')
  checkLimits('limits', limits, defaultLimits)
  checkLimits('visitorLimits', visitorLimits, defaultVisitorLimits)
  toPublicRights(list as UsersDefinition['public'])
  const { jwtBytes } = limitsOf(value as UsersDefinition)
  if (jwtBytes > jwtBytesMax) refuse('limits.jwtBytes', jwtBytes, `up to ${jwtBytesMax}`)
  return value as UsersDefinition
}

function checkLimits(field: string, limits: unknown, known: object): void {
  for (const [name, limit] of Object.entries(fieldsOf(field, limits, known)))
    if (limit !== undefined && !(Number.isSafeInteger(limit) && Number(limit) >= 1))
      refuse(`${field}.${name}`, limit, 'a whole number of 1 or more')
}

function checkJwt(value: unknown): void {
  const {
    issuer,
    audience,
    audienceClaim = 'aud',
    jwks,
    algorithms: names,
    type,
  } = fieldsOf('jwt', value, jwtFields)
  const safeUrl = 'an https URL (http only on loopback)'
  if (!isText(issuer)) refuse('jwt.issuer', issuer, 'the iss claim, such as https://login.example.org')
  if (jwks === undefined && !isSafeUrl(issuer)) refuse('jwt.issuer', issuer, `${safeUrl}, unless jwks is set`)
  if (!isText(audience) && !isListOf(audience, isText))
    refuse(
      'jwt.audience',
      audience,
      'the aud claim, or a list of them. For another claim, also set audienceClaim',
    )
  if (!isText(audienceClaim))
    refuse('jwt.audienceClaim', audienceClaim, 'the name of a claim, such as client_id')
  if (names !== undefined && !isListOf(names, name => isText(name) && algorithms.test(name)))
    refuse('jwt.algorithms', names, 'a list of public-key algorithms, such as RS256, PS256, ES256 or EdDSA')
  if (type !== undefined && !isText(type)) refuse('jwt.type', type, 'the typ header, such as at+jwt')
  if (jwks === undefined || isSafeUrl(jwks)) return
  // The value may hold a private key or a password, so the message does not show it.
  if (!isListOf((jwks as { readonly keys?: unknown } | null)?.keys, isPublicKey))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `users: jwt.jwks is not valid; allowed: ${safeUrl}, or { keys: […] } with public JSON Web Keys and no private or secret ones`,
    )
}

export const isPublicKey = (key: unknown): key is object =>
  typeof key === 'object' &&
  key !== null &&
  'kty' in key &&
  (key.kty === 'RSA' || key.kty === 'EC' || key.kty === 'OKP') &&
  !('d' in key)

const isText = (value: unknown): value is string => typeof value === 'string' && value !== ''

const isListOf = (value: unknown, isItem: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.length > 0 && value.every(isItem)

function fieldsOf(what: string, value: unknown, known: object): Readonly<Record<string, unknown>> {
  const names = Object.keys(known).join(', ')
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return refuse(what, value, `an object with ${names}`)
  const unknown = Object.keys(value).find(name => !Object.hasOwn(known, name))
  if (unknown === undefined) return value as Record<string, unknown>
  throw new GlynError('INVALID_ARGUMENT', `users: ${what} has ${showValue(unknown)}; allowed: ${names}`)
}

function refuse(field: string, value: unknown, allowed: string): never {
  throw new GlynError('INVALID_ARGUMENT', `users: ${field} is ${showValue(value)}; allowed: ${allowed}`)
}
