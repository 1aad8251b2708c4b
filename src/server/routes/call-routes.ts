// Generates the routes of operations that call a node method. The request becomes the arguments, and the result the
// response.

import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { z } from 'zod'
import { ndjson } from '../../api/http/media-types.ts'
import {
  after,
  type Call,
  callNode,
  failover,
  type Operation,
  type Parameter,
  partial,
  timeoutMs,
} from '../../api/operations/operation.ts'
import { operations } from '../../api/operations/operations.ts'
import { type RequestName, requests } from '../../api/requests/requests.ts'
import type { About, Verb } from '../../core/access/rights.ts'
import { GlynError } from '../../core/errors.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { fromJson, NotJson } from '../../core/json/json.ts'
import { callerOf } from '../access/callers.ts'
import { operationOf, routeOf } from '../request-route.ts'
import type { ServerContext } from '../server-context.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import { authorize } from '../users/user-caller.ts'
import { grantQuestion } from '../users/user-questions.ts'
import { readInTurn } from '../users/user-requests.ts'
import { parseParameter } from './parse-parameter.ts'

type Fields = Readonly<Record<string, unknown>>

export function addCallRoutes(app: FastifyInstance, context: ServerContext): void {
  for (const [route, operation] of Object.entries(operations)) {
    const { call } = operation
    if (call === undefined) continue
    const [method = '', url = ''] = route.split(' ')
    app.route({
      method,
      url,
      async handler(request, reply) {
        const { args, options } = readRequest(request, operation, call)
        const node = context.node()
        const signal = createCallSignal(reply)
        const input = { args, options: { ...options, signal } }
        const caller = callerOf(request)
        const { jsonMethod } = call
        if (jsonMethod !== undefined) {
          const [name, question, sent] = args as [string, string, Fields]
          const { parameters, check } = await grantQuestion(caller, { name, question, parameters: sent })
          const json = await readInTurn(
            caller,
            input.options,
            check,
            limited => node[jsonMethod](name, question, parameters, limited),
            name,
          )
          return reply.type('application/json').send(json)
        }
        // Past states reveal as much as the events do.
        if (caller.session !== undefined && options['at'] !== undefined)
          await authorize(caller, 'events', request.params as About)
        const check = () => authorize(caller, operation.right as Verb, request.params as About)
        const found = await readInTurn(caller, input.options, check, limited =>
          callNode(node, call, { args, options: limited }),
        )
        const result =
          call.forCaller === undefined
            ? found
            : call.forCaller(
                found as never,
                about => caller.may('events', { ...about }),
                verb => caller.may(verb, request.params as About),
              )
        if (result === null && call.nullIs !== undefined) {
          const [type, id] = args
          throw new GlynError('ENTITY_NOT_FOUND', `${type} ${JSON.stringify(id)} has no ${call.nullIs}`)
        }
        if (call.tagOf !== undefined) reply.header('etag', `"${call.tagOf(result as never)}"`)
        const body = call.toBody === undefined ? result : call.toBody(result as never, { args, node })
        // An answer may be any JSON value, null among them.
        return reply.type('application/json').send(stringifyStored(body ?? null))
      },
    })
  }
}

function readRequest(
  request: FastifyRequest,
  operation: Operation,
  call: Call,
): { readonly args: readonly unknown[]; readonly options: Fields } {
  const path = Object.values(request.params as Readonly<Record<string, string>>)
  const parameters = readParameters(request, operation.parameters ?? [])
  if (operation.body === undefined || !('json' in operation.body)) return { args: path, options: parameters }
  if (call.bodyArguments === undefined)
    return {
      args: [...path, request.body ?? (operation.isBodyOptional === true ? {} : undefined)],
      options: parameters,
    }
  const body = checkBody(request.body, operation.body.json)
  const options = Object.entries(body).filter(([field]) => call.bodyArguments?.includes(field) === false)
  return {
    args: [...path, ...call.bodyArguments.map(field => body[field])],
    options: { ...parameters, ...Object.fromEntries(options) },
  }
}

/**
 * Throws INVALID_ARGUMENT for an unknown parameter, because a misspelt filter would match everything. Questions to a
 * query accept any parameter name.
 */
export function refuseUnknownParameters(request: FastifyRequest): void {
  const { key, parameterNames: allowed } = routeOf(request)
  if (allowed === null) return
  for (const found in request.query as Fields) {
    // Every route accepts `timeoutMs`.
    if (allowed.has(found) || found === timeoutMs.name) continue
    const names = allowed.size === 0 ? 'none' : [...allowed].join(', ')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${key} has no parameter ${JSON.stringify(found)}; allowed: ${names}`,
      {
        details: { found, allowed: [...allowed] },
      },
    )
  }
}

/** Throws INVALID_ARGUMENT for a wrong content type. For example, `curl -d` declares a form. */
export function refuseOtherType(request: FastifyRequest): void {
  const body = operationOf(request)?.body
  if (body === undefined) return
  const { headers } = request
  const allowed = 'lines' in body ? ndjson : 'application/json'
  if (headers['content-type'] === allowed) return
  const [type = ''] = (headers['content-type'] ?? '').toLowerCase().split(';')
  if (hasBody(request) && type.trim() !== allowed) throw otherType(headers['content-type'], allowed)
}

export const hasBody = ({ headers }: Pick<FastifyRequest, 'headers'>): boolean =>
  headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0

const otherTypeHeader = 'content-type'

/** Returns whether the error is about the content type, which has its own HTTP status. */
export const isOtherType = ({ details }: GlynError): boolean =>
  (details as { readonly header?: unknown } | undefined)?.header === otherTypeHeader

export const otherType = (found: string | undefined, allowed = 'application/json'): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `the header content-type is ${found === undefined ? 'missing' : JSON.stringify(found)}; allowed here: ${allowed}`,
    { details: { header: otherTypeHeader, found, allowed } },
  )

/** Parses query and header parameters by name. Throws INVALID_ARGUMENT or NON_POSITIVE_ARGUMENT. */
export function readParameters(request: FastifyRequest, parameters: readonly Parameter[]): Fields {
  const inQuery = request.query as Readonly<Record<string, string | readonly string[] | undefined>>
  const found: Record<string, unknown> = {}
  for (const parameter of parameters) {
    const { name, in: location, sameAs = name } = parameter
    const text = (location === 'header' ? request.headers[name.toLowerCase()] : inQuery[name])?.toString()
    if (text === undefined) continue
    const value = parseParameter(parameter, text)
    const before = found[sameAs]
    if (before !== undefined && before !== value)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${sameAs} is ${JSON.stringify(before)} but the header ${name} is ${JSON.stringify(value)}; allowed: one of them`,
      )
    found[sameAs] = value
  }
  return found
}

const typeDescriptions: Readonly<Record<string, string>> = {
  string: 'a string',
  boolean: 'true, false',
  record: 'an object',
  number: 'a whole number',
  int: 'a whole number',
}

/** Throws INVALID_ARGUMENT or NON_POSITIVE_ARGUMENT that names the field, its value and what is allowed. */
export function checkBody(body: unknown, name: RequestName): Fields {
  const schema = requests[name] as z.ZodObject<Record<string, z.ZodType>>
  const { shape } = schema
  const fields = `an object with ${Object.keys(shape).join(', ')}`
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    throw new GlynError('INVALID_ARGUMENT', `the body is not an object; allowed: ${fields}`)
  const { issues = [] } = schema.safeParse(body).error ?? {}
  // Report a misspelt field rather than the field that is missing because of it.
  const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0]
  if (issue === undefined) return body as Fields
  if (issue.code === 'unrecognized_keys')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `the body has ${JSON.stringify(issue.keys[0])}; allowed: ${fields}`,
    )
  const field = String(issue.path[0])
  const accepts = (value: unknown): boolean => shape[field]?.safeParse(value).success === true
  const isPositive = accepts(1) && !accepts(0)
  const allowed = isPositive
    ? 'a whole number of 1 or more'
    : issue.code === 'invalid_type'
      ? (typeDescriptions[issue.expected] ?? issue.expected)
      : issue.message
  throw new GlynError(
    isPositive ? 'NON_POSITIVE_ARGUMENT' : 'INVALID_ARGUMENT',
    `${field} is ${JSON.stringify((body as Fields)[field]) ?? 'missing'}; allowed: ${allowed}`,
  )
}

// The GET form of a question, with its parameters in the URL.

/** These are options of the call, not parameters of the question. */
const ownParameters = [...after, timeoutMs, partial, failover]
const ownNames = new Set(ownParameters.filter(own => own.in === undefined).map(({ name }) => name))

interface Question {
  Params: { readonly name: string; readonly question: string }
  Querystring: Readonly<Record<string, string | string[]>>
}

export function addQueryRoute(app: FastifyInstance, context: ServerContext): void {
  app.get<Question>('/v1/queries/:name/:question', async (request, reply) => {
    const { name, question } = request.params
    const asked = { name, question, parameters: parametersOfQuestion(request.query) }
    const caller = callerOf(request)
    const { parameters, check } = await grantQuestion(caller, asked)
    const options = { ...readParameters(request, ownParameters), signal: createCallSignal(reply) }
    const json = await readInTurn(
      caller,
      options,
      check,
      limited => context.node().queryJson(name, question, parameters, limited),
      name,
    )
    reply.type('application/json')
    return json
  })
}

/**
 * Accepts the forms in which clients encode the OpenAPI object `parameters`: `id=a`, `parameters[id]=a` and
 * `parameters={"id":"a"}`. A JSON value for a parameter that is itself called `parameters` is written as
 * `parameters[parameters]={"id":"a"}`.
 */
export function parametersOfQuestion(query: Question['Querystring']): Fields {
  const entries: (readonly [string, unknown])[] = []
  for (const name in query) {
    if (ownNames.has(name)) continue
    const value = query[name] ?? ''
    const object = name === 'parameters' ? parseObject(value) : null
    if (object === null) entries.push([/^parameters\[([^[\]]+)\]$/.exec(name)?.[1] ?? name, value])
    else for (const entry of Object.entries(object)) entries.push(entry)
  }
  return Object.fromEntries(entries)
}

/** Returns null if the text is not a JSON object. It is then an ordinary parameter value. Refuses a number that JavaScript would round. */
function parseObject(text: string | readonly string[]): Fields | null {
  if (typeof text !== 'string' || !text.startsWith('{')) return null
  try {
    return fromJson(text, 'parameters') as Fields
  } catch (cause) {
    if (cause instanceof NotJson) throw new GlynError('INVALID_ARGUMENT', cause.message, { cause })
    return null
  }
}
