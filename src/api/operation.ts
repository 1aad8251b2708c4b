// An operation: one thing that a node can be asked. The document of the HTTP API is made of what stands here; where there is a
// `call`, the route of the server and the call of the client are, too.
import type { z } from 'zod'
import { type ErrorCode, GlynError } from '../core/errors.ts'
import type { everything, Verb } from '../core/rights.ts'
import type { ConsumersApi } from './consumers-api.ts'
import type { MemberApi, NodeApi } from './node-api.ts'

/** The longest that a caller may ask for. */
export const timeoutMsMax = 600_000

/** One operation, by `METHOD /path`. */
export interface Operation {
  /** Names it in generated clients. */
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
   * What its caller has to be allowed, with the names in the path and the body that the verb is about. `open`: nobody is asked for a
   * token, wherever the node listens. `any`: whoever has a token.
   */
  readonly right: Verb | typeof everything | 'any' | 'open'
  /** Who may `operate` may do it, too. Others need the right to all `events` that the `filter` in the body lets pass: they get them by this. */
  readonly isForFilter?: true
  /** The log has a line for each call, with the caller and these fields of the body. Left out: nobody need know who called. */
  readonly audited?: readonly string[]
  /** The route asks for each line or event by itself: the right to some of them opens it. */
  readonly isCheckedByItem?: true
  readonly summary: string
  readonly description?: string
  readonly parameters?: readonly Parameter[]
  readonly body?: Body
  readonly isBodyOptional?: true
  /** By status. Every route may also answer with an error. */
  readonly answers: Readonly<
    Record<number, (Body | { readonly isEmpty: true }) & { readonly description?: string }>
  >
  /** Codes that say something about this operation. Those that most routes have, see `src/server/openapi-document.ts`, are left out. */
  readonly errors?: readonly ErrorCode[]
  /** Left out where the server and the client have code of their own: streams, and what else is no question with one answer. */
  readonly call?: Call
}

/**
 * The method of a node that answers. Its arguments are, in this order: what is in the path, the body, and an object of options
 * with the parameters and a `signal`.
 */
export type Call = CalledMethod & CallDetails

/** `anyMember`: clients of the mesh have it, too, see {@link MemberApi}. */
type CalledMethod =
  | { readonly method: MemberMethod; readonly anyMember: true }
  | { readonly method: Exclude<Method, MemberMethod>; readonly anyMember?: undefined }

interface CallDetails {
  /** Done twice it happens twice: a client sends it again only when it has not arrived. */
  readonly isOnce?: true
  /** The fields of the body that are arguments; its other fields are options. Left out: the body as a whole is one argument. */
  readonly bodyArguments?: readonly string[]
  /** How long a client waits when its caller does not say. 10 000 when left out. */
  readonly timeoutMs?: number
  /** What there is none of where the method returns null. The answer is 404 then. */
  readonly nullIs?: string
  /** The method has an answer for an aggregate without events, too. Over HTTP that is 404. */
  readonly needsEvents?: true
  /** The `ETag` of the answer, without its quotes. */
  tagOf?(result: never): string
  /** Of the node, with the same arguments: gives the body as JSON, which goes on as it is, because it may be large. */
  readonly jsonMethod?: 'queryJson'
  /** The body of the answer, where it is not what the method returns. */
  toBody?(result: never, from: { readonly args: readonly unknown[]; readonly node: NodeApi }): unknown
  /** Without what the caller may not see: it is asked for each aggregate whose events are in it. */
  forCaller?(
    result: never,
    maySee: (about: { readonly type: string; readonly id?: string }) => boolean,
  ): unknown
  /** What the method returns, of the body of the answer. */
  fromBody?(body: never): unknown
}

/** How many arguments the method has before its options. */
export const argumentsOf = (route: string, { body, call }: Pick<Operation, 'body' | 'call'>): number =>
  [...route.matchAll(/:\w+/g)].length + (call?.bodyArguments?.length ?? (body === undefined ? 0 : 1))

/** Calls the method of the node. Throws ENTITY_NOT_FOUND for an aggregate without events, where some are needed. */
export async function callNode(
  node: MemberApi,
  { method, needsEvents }: Pick<Call, 'method' | 'needsEvents'>,
  { args, options }: { readonly args: readonly unknown[]; readonly options: object },
): Promise<unknown> {
  const [first = '', second] = method.split('.')
  const found = (node as unknown as Record<string, unknown>)[first]
  const owner = (second === undefined ? node : found) as Record<string, Answering>
  const result = await owner[second ?? first]?.(...args, options)
  if (needsEvents !== true || (result as { readonly sequence: number }).sequence > 0) return result
  const [type, id] = args
  const { at } = options as { readonly at?: unknown }
  const then = at === undefined ? 'has no events' : `had no events at ${at}`
  throw new GlynError('ENTITY_NOT_FOUND', `${type} ${JSON.stringify(id)} ${then}`)
}

type Answering = (...given: readonly unknown[]) => Promise<unknown>

type MethodsOf<Api> = {
  [Name in keyof Api & string]: Api[Name] extends (...given: never) => unknown ? Name : never
}[keyof Api & string]

/** Of {@link MemberApi}: `status`, `consumers.pull`. */
export type MemberMethod = MethodsOf<MemberApi> | `consumers.${MethodsOf<ConsumersApi>}`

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

/** `json`: one value. `lines`: one value per line. `text`: as its media type says. All named by `named`. */
export type Body =
  | { readonly json: z.ZodType }
  | { readonly lines: z.ZodType }
  /** Server-sent events: each message has such a value as its `data`, and those with a name of their own another one. */
  | { readonly messages: z.ZodType; readonly named: Readonly<Record<string, z.ZodType>> }
  | { readonly text: string }

/** One thing that a caller may say, over HTTP and on the command line. */
export interface Option {
  /** For the document. */
  readonly description?: string
  /** JSON Schema. */
  readonly schema: Readonly<Record<string, unknown>>
  /** Its form on the command line, and what `--help` says there. Left out where that has words of its own, such as `--timeout 5s`. */
  readonly flag?: readonly [form: string, help: string]
  /** What a text on the command line means that is no JSON, where an object is wanted. */
  fromText?(text: string): object
  /** Throws INVALID_ARGUMENT that names the option as its caller does, its value and what is allowed. */
  check?(value: unknown, name: string): void
}

/** In the query string, unless `in` says otherwise. Never required. */
export interface Parameter extends Option {
  readonly name: string
  readonly in?: 'header'
  /** Another way to say what that parameter says. */
  readonly sameAs?: string
}

const positive = { type: 'integer', minimum: 1 }

export const timeoutMs: Parameter = {
  name: 'timeoutMs',
  description: 'How many milliseconds to try.',
  schema: positive,
}

export const limit = (description: string): Parameter => ({ name: 'limit', description, schema: positive })

/** Of every question to a query. */
export const after: readonly Parameter[] = [
  {
    name: 'after',
    description: 'A token of a command: the answer includes what that command did.',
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

/** What retries and drops dead letters: the same for whoever has them. The `id` is the name of the method when it is left out. */
export const handlingDeadLetters =
  ({
    selection,
    outcome,
    ...owner
  }: Pick<Operation, 'group' | 'errors'> & { readonly selection: z.ZodType; readonly outcome: z.ZodType }) =>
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
