// Defines an operation of the HTTP API. The OpenAPI document is generated from operations, as are the server route and
// client method of those with a `call`.
import type { About, everything, Verb } from '../../core/access/rights.ts'
import { type ErrorCode, GlynError } from '../../core/errors.ts'
import type { MemberApi, NodeApi } from '../node-api.ts'
import type { ConsumersApi } from '../readers/consumers-api.ts'
import type { RequestName } from '../requests/requests.ts'
import type { Option } from './option.ts'
import type responses from './response-schemas.json'

export { timeoutMsMax } from '../timeouts.ts'

/** One operation, by `METHOD /path`. */
export interface Operation {
  /** The operation's name in generated clients. */
  readonly id: string
  readonly group:
    | 'aggregates'
    | 'events'
    | 'queries'
    | 'handlers'
    | 'processes'
    | 'consumers'
    | 'cluster'
    | 'node'
    | 'tokens'
  /**
   * The required permission, applied to the names in the path and body. `open` never requires a token. `any` accepts
   * every valid token.
   */
  readonly right: Verb | typeof everything | 'any' | 'open'
  /** Derives the target of the permission from the path, if that names it in another way. */
  aboutOf?(path: Readonly<Record<string, string>>): About
  /**
   * Callers with `operate` are allowed too. Others need the `events` permission for everything that the body's `filter`
   * matches, because they will receive those events.
   */
  readonly isForFilter?: true
  /** The body fields to write to the audit log with the caller. If omitted, calls are not audited. */
  readonly audited?: readonly string[]
  /** The route authorises each line or event, so permission for some of them is enough to call it. */
  readonly isCheckedByItem?: true
  /**
   * Signed-in users may call the route, within their grants. Every other route refuses them. The route must apply what
   * `src/features/users/README.md` lists.
   */
  readonly isForUsers?: true
  /** Visitors may call the route too, on the public listener. Only for routes of questions that have `isForUsers`. */
  readonly isForVisitors?: true
  readonly summary: string
  readonly description?: string
  readonly parameters?: readonly Parameter[]
  readonly body?: Body
  readonly isBodyOptional?: true
  /** By status. Every route may also answer with an error. */
  readonly answers: Readonly<
    Record<number, (Answer | { readonly isEmpty: true }) & { readonly description?: string }>
  >
  /** Error codes specific to this operation. The common ones are in `src/server/openapi/openapi-document.ts`. */
  readonly errors?: readonly ErrorCode[]
  /** Omitted if the server and client have custom code, as for streams. */
  readonly call?: Call
}

/**
 * The node method that implements the operation. Its arguments are the path parameters, the body, and an options object
 * with the query parameters and a `signal`.
 */
export type Call = CalledMethod & CallDetails

/** `anyMember` makes the method available to mesh clients. See {@link MemberApi}. */
type CalledMethod =
  | { readonly method: MemberMethod; readonly anyMember: true }
  | { readonly method: Exclude<Method, MemberMethod>; readonly anyMember?: undefined }

interface CallDetails {
  /** The call is not idempotent, so a client retries only if the request did not arrive. */
  readonly isOnce?: true
  /** The body fields that are arguments. Other fields are options. If omitted, the whole body is one argument. */
  readonly bodyArguments?: readonly string[]
  /** The client's default timeout. Defaults to 10,000. */
  readonly timeoutMs?: number
  /** Names the missing thing in the 404 response when the method returns null. */
  readonly nullIs?: string
  /** Responds with 404 for an aggregate without events, although the method returns a result. */
  readonly needsEvents?: true
  /** The `ETag` of the answer, without its quotes. */
  tagOf?(result: never): string
  /**
   * A node method with the same arguments that returns serialised JSON, so that a large body is forwarded without
   * parsing.
   */
  readonly jsonMethod?: 'queryJson'
  /** Builds the response body, if it differs from the method's result. */
  toBody?(result: never, from: { readonly args: readonly unknown[]; readonly node: NodeApi }): unknown
  /** Removes what the caller may not see. `maySee` is called for each aggregate in the result, and `may` asks for another permission on the path. */
  forCaller?(
    result: never,
    maySee: (about: { readonly type: string; readonly id?: string }) => boolean,
    may: (verb: Verb) => boolean,
  ): unknown
  /** Converts the response body back to the method's result. */
  fromBody?(body: never): unknown
}

/** How many arguments the method has before its options. */
export const argumentsOf = (route: string, { body, call }: Operation): number =>
  [...route.matchAll(/:\w+/g)].length + (call?.bodyArguments?.length ?? (body === undefined ? 0 : 1))

/** Calls the method of the node. Throws ENTITY_NOT_FOUND for an aggregate without events, where some are needed. */
export async function callNode(
  node: MemberApi,
  { method, needsEvents }: Pick<Call, 'method' | 'needsEvents'>,
  { args, options }: { readonly args: readonly unknown[]; readonly options: object },
): Promise<unknown> {
  const [first = '', second] = method.split('.')
  const found = (node as unknown as Record<string, unknown>)[first]
  const owner = (second === undefined ? node : found) as Record<string, AsyncMethod>
  const result = await owner[second ?? first]?.(...args, options)
  if (needsEvents !== true || (result as { readonly sequence: number }).sequence > 0) return result
  const [type, id] = args
  const { at } = options as { readonly at?: unknown }
  const then =
    at === undefined ? 'not found: it has no events. Check the type and the id' : `had no events at ${at}`
  throw new GlynError('ENTITY_NOT_FOUND', `${type} ${JSON.stringify(id)} ${then}`)
}

type AsyncMethod = (...args: readonly unknown[]) => Promise<unknown>

type MethodsOf<Api> = {
  [Name in keyof Api & string]: Api[Name] extends (...args: never) => unknown ? Name : never
}[keyof Api & string]

/** A method name of {@link MemberApi}, such as `status` or `consumers.pull`. */
export type MemberMethod =
  | MethodsOf<MemberApi>
  | `consumers.${MethodsOf<ConsumersApi>}`
  | `projections.${MethodsOf<MemberApi['projections']>}`

/** `status`, `queries.parked`. */
export type Method =
  | MemberMethod
  | MethodsOf<NodeApi>
  | `queries.${MethodsOf<NodeApi['queries']>}`
  | `handlers.${MethodsOf<NodeApi['handlers']>}`
  | `processes.${MethodsOf<NodeApi['processes']>}`
  | `failures.${MethodsOf<NodeApi['failures']>}`
  | `leftBehind.${MethodsOf<NodeApi['leftBehind']>}`
  | `archive.${MethodsOf<NodeApi['archive']>}`
  | `tokens.${MethodsOf<NodeApi['tokens']>}`

/** `json`: one value. `lines`: one value per line. */
export type Body<Schema = RequestName> = { readonly json: Schema } | { readonly lines: Schema }

/** An entry of `tools/api-docs/responses.ts`, once `npm run schemas` has generated its schema. */
type ResponseName = keyof typeof responses

/** The body of a response. `text` is the media type of a body that is not JSON. */
export type Answer =
  | Body<ResponseName>
  /** Server-sent events. `messages` describes the `data` of unnamed events, and `named` that of named ones. */
  | { readonly messages: ResponseName; readonly named: Readonly<Record<string, ResponseName>> }
  | { readonly text: string }

/** In the query string, unless `in` says otherwise. Never required. */
export interface Parameter extends Option {
  readonly name: string
  readonly in?: 'header'
  /** The name of the parameter that this one is an alias of. */
  readonly sameAs?: string
}

export const positive = { type: 'integer', minimum: 1 }

export const timeoutMs: Parameter = {
  name: 'timeoutMs',
  description: 'The timeout of the request, in milliseconds.',
  schema: positive,
}

export const limit = (description: string): Parameter => ({ name: 'limit', description, schema: positive })

/** The parameters that every question to a query accepts. */
export const after: readonly Parameter[] = [
  {
    name: 'after',
    description:
      'The position token of a command, whose effects the answer then includes. `now` stands for every command that was acknowledged before the call.',
    schema: { type: 'string' },
  },
  {
    name: 'Glyn-After',
    in: 'header',
    sameAs: 'after',
    description: 'The same as `after`.',
    schema: { type: 'string' },
  },
]

// The following options are headers, because every other name in the query string belongs to the user's question.

export const partial: Parameter = {
  name: 'Glyn-Partial',
  in: 'header',
  sameAs: 'partial',
  description: 'Accepts an answer from a read model that is still being built, instead of waiting for it.',
  schema: { type: 'boolean' },
}

export const written: Parameter = {
  name: 'Prefer',
  in: 'header',
  sameAs: 'written',
  description:
    'The session of a client: `written="<aggregate type>=<position token>&…"`. The answer includes those commands, if the query reads their type and is not paused.',
  schema: { type: 'string' },
}

export const failover: Parameter = {
  name: 'Glyn-Failover',
  in: 'header',
  sameAs: 'failover',
  description:
    'For callers that retry on another node: if the read model is being built, the request fails with QUERY_LAGGING after 250 ms instead of at its deadline.',
  schema: { type: 'boolean' },
}

/** Builds the retry and drop operations for an owner of dead letters. `id` defaults to the method name. */
export const handlingDeadLetters =
  ({
    selection,
    outcome,
    ...owner
  }: Pick<Operation, 'group' | 'errors'> & {
    readonly selection: RequestName
    readonly outcome: ResponseName
  }) =>
  (call: Call, summary: string, id: string = call.method.split('.').at(-1) ?? ''): Operation => ({
    ...owner,
    id,
    right: 'operate',
    ...(id.startsWith('drop') ? { audited: ['of', 'all'] } : {}),
    summary,
    parameters: [timeoutMs],
    body: { json: selection },
    answers: { 200: { json: outcome } },
    call,
  })
