// Generates the OpenAPI document from the server's routes, their operations and the node's definitions.
import { z } from 'zod'
import { eventStream, ndjson } from '../../api/http/media-types.ts'
import { statusOfError } from '../../api/http/status-of-error.ts'
import type { LoadedDefinitions } from '../../api/node-api.ts'
import type { Answer, Body, Operation, Parameter } from '../../api/operations/operation.ts'
import { operations } from '../../api/operations/operations.ts'
import generated from '../../api/operations/response-schemas.json' with { type: 'json' }
import { requests } from '../../api/requests/requests.ts'
import { type ErrorCode, GlynError } from '../../core/errors.ts'
import { toJsonSchema } from '../../core/json/json-schema.ts'
import { packageVersion } from '../../platform/version.ts'
import { errorSummaries } from './error-summaries.ts'

const about = `These routes return the same JSON that \`glyn-node --json\` prints. Each aggregate type that this node has loaded has its own
path for commands, with the schemas of their data. The \`data\` of an event can be any JSON value.

The document uses three extensions of OpenAPI 3.1. \`x-itemSchema\` describes each item of a stream, like \`itemSchema\` in OpenAPI 3.2.
\`x-messages\` describes the \`data\` of server-sent events by event name. \`x-errorCodes\` lists the known error codes of an operation.
An operation may return other codes too.`

const groups: Readonly<Record<Operation['group'], string>> = {
  aggregates: 'Commands, states and histories.',
  events: 'The events of all aggregates.',
  queries: 'Read models.',
  handlers: 'Event handlers, activities and their parked events.',
  processes: 'Process managers.',
  consumers: 'Named consumers, whose external workers share events.',
  cluster: 'Members, partitions and membership changes.',
  node: 'The node that receives the request.',
  tokens: 'Access tokens and permissions.',
}

/**
 * `routes` are the server's routes, such as `GET /v1/aggregates/:type/:id`. Throws INTERNAL for a route without an
 * operation, or an operation without a route.
 */
export function createDocument(
  routes: readonly string[],
  {
    commands = new Map(),
    aggregates = new Map(),
    questions = new Map(),
  }: Partial<Pick<LoadedDefinitions, 'commands' | 'aggregates' | 'questions'>> = {},
): object {
  const stale = Object.keys(operations).find(route => !routes.includes(route))
  if (stale !== undefined) throw new GlynError('INTERNAL', `src/api describes ${stale}, which is not a route`)
  const paths: Record<string, Record<string, object>> = {}
  for (const route of routes) {
    const operation = operations[route]
    if (operation === undefined) throw new GlynError('INTERNAL', `src/api does not describe ${route}`)
    const [method = '', path = ''] = route.split(' ')
    const location = path.replace(/:(\w+)/g, '{$1}')
    paths[location] = { ...paths[location], [method.toLowerCase()]: describeOperation(operation, route) }
  }
  const data: Record<string, object> = {}
  for (const [type, schemas] of commands) {
    if (Object.keys(schemas).length === 0) continue
    const bodies = Object.entries(schemas).map(([name, schema]) => {
      const id = nameOfSchema(type, name)
      const described = schema === undefined ? undefined : toJsonSchema(schema)
      if (described !== undefined) data[id] = moveReferences(described, refOf(id)) as object
      return describeCommand(name, described === undefined ? {} : { $ref: refOf(id) })
    })
    paths[`/v1/aggregates/${type}/{id}/commands`] = { post: describeCommandsOf(type, bodies) }
  }
  // Aggregates without schemas accept any command, and are listed so that readers can discover them.
  for (const type of aggregates.keys())
    paths[`/v1/aggregates/${type}/{id}/commands`] ??= { post: describeCommandsOf(type, []) }
  for (const [query, asked] of questions)
    for (const { question, parameters, names } of asked) {
      const id = nameOfSchema(query, question)
      if (parameters !== null) data[id] = moveReferences(parameters, refOf(id)) as object
      const post = describeQuestion(query, question, parameters === null ? undefined : { $ref: refOf(id) })
      const path = `/v1/queries/${query}/${encodeURIComponent(question)}`
      paths[path] = { post: { ...post, ...(names && { 'x-parameter-names': names }) } }
    }
  return {
    openapi: '3.1.1',
    info: {
      title: 'glyn-node',
      version: packageVersion,
      license: { name: 'MIT', identifier: 'MIT' },
      description: about,
    },
    // The URL is relative to the document, so it includes the path prefix of a proxy.
    servers: [{ url: '.' }],
    // The empty alternative covers a loopback-only node without a token.
    security: [{ token: [] }, {}],
    tags: Object.entries(groups).map(([name, description]) => ({ name, description })),
    paths,
    components: {
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description:
            'The token that the node was started with, or a named access token. Each route states the permission that it requires. A node that listens beyond loopback always requires a token.',
        },
      },
      responses: {
        Error: {
          description: 'The request failed. The error code gives the reason and determines the HTTP status.',
          ...contentOf({ json: 'Error' }),
        },
      },
      schemas: { ...requestSchemas(), ...responseSchemas(), ...data },
    },
  }
}

function describeOperation(operation: Operation, route: string): object {
  const { id, group, summary, description, parameters = [], body, isBodyOptional, right, answers } = operation
  const errors = errorsOf(route, operation)
  const inPath = [...route.matchAll(/:(\w+)/g)].map(([, name]) => ({
    name,
    in: 'path',
    required: true,
    schema: { type: 'string', minLength: 1 },
  }))
  const error = { $ref: '#/components/responses/Error' }
  const responses = Object.entries(answers).map(([status, answer]) => [
    status,
    { description: answer.description ?? summary, ...('isEmpty' in answer ? {} : contentOf(answer)) },
  ])
  return {
    operationId: id,
    tags: [group],
    summary,
    description: [
      description,
      describeRight(right),
      operation.isForUsers && 'Also accepts the JWT of a signed-in user.',
      operation.isForVisitors && 'On the public listener, a public question needs no credentials.',
    ]
      .filter(text => text !== undefined)
      .join(' '),
    ...(right === 'open' ? { security: [] } : {}),
    parameters: [...inPath, ...parameters.map(describeParameter)],
    ...(body === undefined ? {} : { requestBody: { required: isBodyOptional !== true, ...contentOf(body) } }),
    responses: { ...Object.fromEntries(responses), '4XX': error, default: error },
    'x-errorCodes': errors,
  }
}

function describeRight(right: Operation['right']): string {
  if (right === 'open') return 'Requires no access token.'
  if (right === 'any') return 'Accepts any access token.'
  return `Requires the permission \`${right}\`.`
}

/** Returns the operation's own error codes, and those implied by its shape. */
function errorsOf(route: string, { errors = [], parameters = [], body, right }: Operation): ErrorCode[] {
  const isOfNode = route.includes(' /v1/') || route === 'GET /readyz'
  const hasNumbers = parameters.some(({ schema }) => schema['type'] === 'integer')
  const codes: ErrorCode[] = [
    ...(route.includes(' /v1/') ? (['INVALID_ARGUMENT'] as const) : []),
    ...(hasNumbers ? (['NON_POSITIVE_ARGUMENT'] as const) : []),
    ...errors,
    ...(body === undefined ? [] : (['MESSAGE_TOO_LARGE'] as const)),
    ...(right === 'open' ? [] : (['UNAUTHORIZED'] as const)),
    ...((right === 'open' || right === 'any') && route.startsWith('GET ') ? [] : (['FORBIDDEN'] as const)),
    ...(isOfNode ? (['UNAVAILABLE', 'SHUTTING_DOWN'] as const) : []),
    'INTERNAL',
  ]
  return [...new Set(codes)]
}

// Each aggregate type gets its own path for the command route.

const commandRoute = 'POST /v1/aggregates/:type/:id/commands'

function describeCommandsOf(type: string, bodies: readonly object[]): object {
  const operation = operations[commandRoute]
  if (operation === undefined) throw new GlynError('INTERNAL', `src/api does not describe ${commandRoute}`)
  const summary = `Executes a command of ${type}`
  return {
    ...describeOperation(
      { ...operation, id: `${operation.id}_${type}`, summary },
      commandRoute.replace(':type', type),
    ),
    requestBody: {
      required: true,
      content: {
        'application/json': { schema: bodies.length === 0 ? referTo('Command') : { oneOf: bodies } },
      },
    },
  }
}

const questionRoute = 'POST /v1/queries/:name/:question'

/** The same for one question: a path of its own, with the schema of its parameters. */
function describeQuestion(query: string, question: string, parameters: object | undefined): object {
  const operation = operations[questionRoute]
  if (operation === undefined) throw new GlynError('INTERNAL', `src/api does not describe ${questionRoute}`)
  const described = describeOperation(
    {
      ...operation,
      id: `${operation.id}_${query}_${question}`,
      summary: `Asks the query ${query} the question ${question}`,
    },
    questionRoute.replace(':name', query).replace('/:question', ''),
  )
  if (parameters === undefined) return described
  return { ...described, requestBody: { content: { 'application/json': { schema: parameters } } } }
}

const describeCommand = (name: string, data: object): object => ({
  title: name,
  allOf: [
    referTo('Command'),
    { type: 'object', required: ['command'], properties: { command: { const: name }, data } },
  ],
})

/** Rebases `$ref`s, because a schema's root is not the document's root. */
function moveReferences(value: unknown, root: string): unknown {
  if (Array.isArray(value)) return value.map(item => moveReferences(item, root))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [
      key,
      key === '$ref' && typeof part === 'string' && part.startsWith('#')
        ? `${root}${part.slice(1)}`
        : moveReferences(part, root),
    ]),
  )
}

const describeParameter = ({ name, in: location, description, schema }: Parameter): object => ({
  in: location ?? 'query',
  name,
  description,
  schema,
})

function contentOf(body: Body | Answer): { readonly content: object } {
  if ('json' in body) return { content: { 'application/json': { schema: referTo(body.json) } } }
  if ('text' in body) return { content: { [body.text]: {} } }
  const schema = { type: 'string' }
  if ('lines' in body) return { content: { [ndjson]: { schema, 'x-itemSchema': referTo(body.lines) } } }
  const named = Object.entries({ message: body.messages, ...body.named })
  const messages = Object.fromEntries(named.map(([name, data]) => [name, referTo(data)]))
  return {
    content: {
      [eventStream]: { schema, 'x-itemSchema': referTo(body.messages), 'x-messages': messages },
    },
  }
}

const referTo = (id: string): { readonly $ref: string } => ({ $ref: refOf(id) })

/** Names the schema of a command's data or a question's parameters. */
const nameOfSchema = (owner: string, name: string): string =>
  `${owner}.${name}`.replace(/[^\w.-]/gu, text => `_${text.codePointAt(0)?.toString(16)}`)

const refOf = (id: string): string => `#/components/schemas/${id}`

/** Adds the list of error codes, which no docstring has, to the generated schemas. */
function responseSchemas(): object {
  const codes = Object.entries(errorSummaries).map(
    ([code, { meaning, action }]) =>
      `- \`${code}\` (${statusOfError[code as ErrorCode]}): ${meaning} ${action}`,
  )
  const ErrorBody = structuredClone(generated.ErrorBody)
  ErrorBody.properties.code.description += ` The codes, with their HTTP statuses:\n\n${codes.join('\n')}`
  return { ...generated, ErrorBody }
}

function requestSchemas(): object {
  const schemas = z.registry<{ readonly id: string }>()
  for (const [id, schema] of Object.entries(requests)) schemas.add(schema, { id })
  const made = z.toJSONSchema(schemas, {
    // Only objects that refuse unknown fields are closed.
    io: 'input',
    uri: refOf,
    override({ jsonSchema }) {
      // JavaScript's safe integer limit is not a meaningful bound here.
      if (jsonSchema.maximum === Number.MAX_SAFE_INTEGER) delete jsonSchema.maximum
      // The format makes the pattern redundant.
      if (jsonSchema.format === 'date-time') delete jsonSchema.pattern
    },
  })
  return Object.fromEntries(
    Object.entries(made.schemas).map(([id, { $schema: _, $id: __, ...schema }]) => [id, schema]),
  )
}
