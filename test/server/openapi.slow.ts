// The OpenAPI document: valid, complete, and true of what a running node answers.
import {
  type SchemaFragment as Json,
  registerSchema,
  type SchemaObject,
  setShouldValidateFormat,
  validate,
} from '@hyperjump/json-schema/openapi-3-1'
import '@hyperjump/json-schema/formats'
import t, { type Test } from 'tap'
import { request } from 'undici'
import { z } from 'zod'
import type { NodeApi } from '../../src/api/node-api.ts'
import { operations } from '../../src/api/operations/operations.ts'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { silentLog } from '../../src/core/log.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createDocument } from '../../src/server/openapi/openapi-document.ts'
import { cappedCounter, startMemoryNode } from '../support/memory-node.ts'

const dialect = 'https://spec.openapis.org/oas/3.1/schema-base'
setShouldValidateFormat(true)

/** What is wrong with a value, by place; empty when it fits the schema. */
async function faultsOf(schema: string, value: Json): Promise<readonly string[]> {
  const output = await validate(schema, value, 'BASIC')
  if (output.valid) return []
  return (output.errors ?? []).map(error => `${error.instanceLocation} ${error.absoluteKeywordLocation}`)
}

interface Document {
  readonly paths: Readonly<
    Record<string, Readonly<Record<string, { readonly 'x-errorCodes': readonly string[] }>>>
  >
  readonly components: { readonly schemas: { readonly Command: { readonly properties: object } } }
}

async function serve(t: Test, node: NodeApi): Promise<string> {
  const tcp = { host: '127.0.0.1', port: 0 }
  const server = await createControlServer({ node, tcp, log: silentLog })
  t.teardown(() => server.close())
  return server.url ?? ''
}

const read = async (url: string): Promise<Json> => (await (await request(url)).body.json()) as Json

t.test('the document is valid OpenAPI 3.1', async t => {
  const document = await read(`${await serve(t, await startMemoryNode(t))}/openapi.json`)
  t.match(document, { openapi: /^3\.1\./ })
  t.strictSame(await faultsOf(dialect, document), [])
})

t.test(
  'a route that nothing is said of makes no document, nor does a description without a route',
  async t => {
    const node = await startMemoryNode(t, { aggregates: [], queries: [] })
    const { paths } = (await read(`${await serve(t, node)}/openapi.json`)) as unknown as Document
    // All routes of the server: it would not have made the document without one of them.
    const routes = Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map(method => `${method.toUpperCase()} ${path.replace(/\{(\w+)\}/g, ':$1')}`),
    )
    t.match(routes, new Set(['GET /healthz', 'POST /v1/queries/:name/-/pause', 'DELETE /v1/leave']))
    t.doesNotThrow(() => createDocument(routes))
    t.throws(() => createDocument([...routes, 'GET /v1/new']), { message: /does not describe GET \/v1\/new/ })
    t.throws(() => createDocument(routes.slice(1)), { message: /which is not a route/ })
  },
)

t.test('a running node answers as the document says', async t => {
  const sum = defineQuery({
    name: 'sum',
    handle() {},
    answer: {
      all: () => ({ total: 1 }),
      since: { parameters: z.strictObject({ day: z.string() }), answer: () => ({ total: 0 }) },
    },
  })
  const node = await startMemoryNode(t, { queries: [sum] })
  const url = await serve(t, node)
  const document = await read(`${url}/openapi.json`)
  registerSchema(document as SchemaObject, `${url}/openapi.json`, dialect)

  const bodyOf = (question: string): unknown =>
    (document as unknown as { readonly paths: Readonly<Record<string, { readonly post: object }>> }).paths[
      `/v1/queries/sum/${question}`
    ]?.post
  t.match(bodyOf('all'), { requestBody: { content: { 'application/json': {} } } })
  const sinceBody = {
    content: { 'application/json': { schema: { $ref: '#/components/schemas/sum.since' } } },
  }
  t.match(bodyOf('since'), { requestBody: sinceBody })
  t.strictSame(await faultsOf(`${url}/openapi.json#/components/schemas/sum.since`, { day: '2026-03-01' }), [])
  t.not((await faultsOf(`${url}/openapi.json#/components/schemas/sum.since`, {})).length, 0)

  const schema = `${url}/openapi.json#/components/schemas/Position`
  t.not((await faultsOf(schema, { partition: 1 })).length, 0, 'what does not fit is noticed')

  /** Calls, and holds every value of the answer against what the document says of this route and status. */
  const call = async (route: string, path: string, body?: string): Promise<Json[]> => {
    const [method = '', template = ''] = route.split(' ')
    const sent = body === undefined ? {} : { body, headers: { 'content-type': typeOf(body) } }
    const response = await request(url + path, { method: method as 'GET', ...sent })
    const text = await response.body.text()
    const type = String(response.headers['content-type']).split(';')[0] ?? ''
    const { statusCode } = response
    const content =
      statusCode === 200 || statusCode === 422
        ? ['paths', template, method.toLowerCase(), 'responses', String(statusCode), 'content', type]
        : ['components', 'responses', 'Error', 'content', type]
    const isJson = type === 'application/json'
    const place = [...content, isJson ? 'schema' : 'x-itemSchema']
    const pointer = place.map(part => encodeURIComponent(part.replace(/~/g, '~0').replace(/\//g, '~1')))
    const values = isJson ? [JSON.parse(text) as Json] : itemsOf(text)
    t.ok(values.length > 0, `${route} answers something`)
    for (const value of values) {
      const faults = await faultsOf(`${url}/openapi.json#/${pointer.join('/')}`, value)
      t.strictSame(faults, [], `${route}: ${statusCode} ${JSON.stringify(value).slice(0, 200)}`)
    }
    const known = (document as unknown as Document).paths[template]?.[method.toLowerCase()]?.['x-errorCodes']
    for (const { error } of values as readonly { readonly error?: { readonly code: string } }[])
      if (error !== undefined) t.ok(known?.includes(error.code), `${route}: ${error.code} is a known code`)
    return values
  }

  const aggregate = '/v1/aggregates/{type}/{id}'
  const add = (by: number): string =>
    JSON.stringify({ command: 'Add', data: { by }, metadata: { user: 'ann' } })
  await call(`POST ${aggregate}/commands`, '/v1/aggregates/counter/a/commands', add(1))
  t.match(await call(`POST ${aggregate}/commands`, '/v1/aggregates/counter/a/commands', add(2000)), [
    { type: 'rejected' },
  ])
  await call(`GET ${aggregate}`, '/v1/aggregates/counter/a')
  await call(`GET ${aggregate}/events`, '/v1/aggregates/counter/a/events')
  await call(`GET ${aggregate}/stats`, '/v1/aggregates/counter/a/stats')
  const lines = [
    { type: 'counter', id: 'b', command: 'Add', data: { by: 1 } },
    { type: 'countr', id: 'b', command: 'Add' },
  ]
  await call('POST /v1/batch', '/v1/batch', lines.map(line => `${JSON.stringify(line)}\n`).join(''))
  await call('POST /v1/commands', '/v1/commands', JSON.stringify({ commands: lines }))
  await call('GET /v1/events', '/v1/events?until=now')
  await call('GET /v1/queries/{name}/{question}', '/v1/queries/sum/all')
  await call('GET /v1/queries', '/v1/queries')
  await call('GET /v1/cluster', '/v1/cluster')
  await call('GET /v1/processes', '/v1/processes')
  await call('GET /v1/placement', '/v1/placement')
  await call('GET /v1/stats', '/v1/stats')
  await call('GET /v1/explain/{type}/{id}', '/v1/explain/counter/a')
  await call('GET /v1/subscribers', '/v1/subscribers')
  await call('GET /v1/heads', '/v1/heads')
  const consumer = '/v1/consumers/{name}'
  await call(`PUT ${consumer}`, '/v1/consumers/mail', '{"from":"start"}')
  const [pulled] = await call(`POST ${consumer}/pull`, '/v1/consumers/mail/pull?max=1')
  const { lease } = pulled as { readonly lease: string }
  await call(`POST ${consumer}/extend`, '/v1/consumers/mail/extend', JSON.stringify({ lease }))
  await call(`POST ${consumer}/nack`, '/v1/consumers/mail/nack', JSON.stringify({ lease, error: 'no' }))
  t.match(await call(`POST ${consumer}/ack`, '/v1/consumers/mail/ack', JSON.stringify({ lease })), [
    { error: { code: 'LEASE_ENDED' } },
  ])
  await call(`GET ${consumer}/parked`, '/v1/consumers/mail/parked')
  await call(`POST ${consumer}/parked/retry`, '/v1/consumers/mail/parked/retry', '{"all":true}')
  await call(`POST ${consumer}/reset`, '/v1/consumers/mail/reset', '{"from":"now"}')
  await call('GET /v1/consumers', '/v1/consumers')
  await call('GET /v1/cluster', '/v1/cluster')
  await call(`DELETE ${consumer}`, '/v1/consumers/mail')
  const own = { metadata: { 'glyn.by': 'ann' } }
  const outcome = await node.execute('counter', 'own', { type: 'Add', data: { by: 1 } }, own)
  t.match(outcome, { events: [own] }, 'a program with a node of its own says who its users are')
  const token = '{"name":"billing","may":["execute counter"],"expires":null}'
  t.match(await call('POST /v1/tokens', '/v1/tokens', token), [{ name: 'billing', token: /^glyn_/ }])
  await call('POST /v1/tokens/{name}/rights', '/v1/tokens/billing/rights', '{"may":["metrics"]}')
  t.match(await call('GET /v1/tokens', '/v1/tokens'), [[{ may: ['execute counter', 'metrics'] }]])
  t.equal(node.accessTokens().get('billing')?.name, 'billing')
  await call('DELETE /v1/tokens/{name}', '/v1/tokens/billing')
  t.match(await call('DELETE /v1/tokens/{name}', '/v1/tokens/billing'), [
    { error: { code: 'ENTITY_NOT_FOUND' } },
  ])
  await call('GET /readyz', '/readyz')
  t.match(await call(`GET ${aggregate}`, '/v1/aggregates/counter/none'), [
    { error: { code: 'ENTITY_NOT_FOUND' } },
  ])
  const failing: Readonly<Record<string, string>> = {
    [`GET ${aggregate}`]: '/v1/aggregates/countr/a',
    [`GET ${aggregate}/events`]: '/v1/aggregates/countr/a/events?limit=0',
    [`GET ${aggregate}/snapshot`]: '/v1/aggregates/counter/none/snapshot',
    'GET /v1/events': '/v1/events?from=nonsense',
    'GET /v1/queries/{name}/{question}': '/v1/queries/sum/none',
    'GET /v1/queries/{name}/parked': '/v1/queries/none/parked',
    'GET /v1/processes/{name}/refused': '/v1/processes/none/refused',
    'GET /v1/processes/{name}/instances/count': '/v1/processes/none/instances/count',
    'POST /v1/processes/{name}/instances/migrate': '/v1/processes/none/instances/migrate',
    'POST /v1/queries/{name}/-/pause': '/v1/queries/none/-/pause',
    'POST /v1/handlers/{name}/pause': '/v1/handlers/none/pause',
    'POST /v1/processes/{name}/pause': '/v1/processes/none/pause',
    'DELETE /v1/members/{peerId}': '/v1/members/nobody',
  }
  for (const [route, path] of Object.entries(failing)) t.match(await call(route, path), [{ error: {} }])

  const [refusal] = await call(
    `POST ${aggregate}/commands`,
    '/v1/aggregates/counter/a/commands',
    '{"comand":"Add"}',
  )
  const { properties } = (document as unknown as Document).components.schemas.Command
  t.match(refusal, { error: { details: { allowed: Object.keys(properties) } } }, 'the fields of a command')
})

t.test('commands of loaded aggregates are described with the schemas of their data', async t => {
  const tree: z.ZodType = z.object({ name: z.string(), parts: z.array(z.lazy(() => tree)) })
  const stock = defineAggregate({
    type: 'stock',
    emptyState: 0,
    commands: {
      Take: z.object({ count: z.int().min(1), by: z.string().default('somebody') }),
      Assemble: tree,
      'Count again': z.object({ at: z.date() }),
    },
    handle: () => [],
    apply: state => state,
  })
  const url = await serve(t, await startMemoryNode(t, { aggregates: [stock, cappedCounter] }))
  const document = await read(`${url}/openapi.json`)
  t.strictSame(await faultsOf(dialect, document), [])
  registerSchema(document as SchemaObject, `${url}/openapi.json`, dialect)
  const faultsIn = (type: string, body: Json) => {
    const place = `/paths/~1v1~1aggregates~1${type}~1%7Bid%7D~1commands/post/requestBody/content/application~1json`
    return faultsOf(`${url}/openapi.json#${place}/schema`, body)
  }
  const part = { name: 'wheel', parts: [{ name: 'tyre', parts: [] }] }
  for (const body of [
    { command: 'Take', data: { count: 3 }, commandId: 'c-1' },
    { command: 'Assemble', data: part },
    { command: 'Count again', data: { at: 'any, where JSON has no word for it' } },
  ])
    t.strictSame(await faultsIn('stock', body), [], body.command)
  for (const body of [
    { command: 'Take', data: { count: 0 } },
    { command: 'Assemble', data: { name: 'wheel', parts: [{ name: 1, parts: [] }] } },
    { command: 'Tak' },
    { command: 'Take', data: { count: 3 }, comandId: 'c-1' },
  ])
    t.not((await faultsIn('stock', body)).length, 0, JSON.stringify(body))
  t.strictSame(await faultsIn('counter', { command: 'Add', data: 'anything' }), [], 'without a schema')
})

t.test('the document has the commands of code that was loaded anew', async t => {
  const node = await startMemoryNode(t, { aggregates: [], queries: [] })
  const url = await serve(t, node)
  const path = '/v1/aggregates/counter/{id}/commands'
  const pathsOf = async () => ((await read(`${url}/openapi.json`)) as unknown as Document).paths
  t.notOk(path in (await pathsOf()))
  node.definitions = (await startMemoryNode(t)).definitions
  t.ok(path in (await pathsOf()))
})

const typeOf = (body: string): string => (body.endsWith('\n') ? 'application/x-ndjson' : 'application/json')

/** Of lines of JSON, or of server-sent events, without those that only say how the stream is. */
function itemsOf(text: string): Json[] {
  if (!text.startsWith('event:'))
    return text
      .trim()
      .split('\n')
      .map(line => JSON.parse(line) as Json)
  const messages = text.split('\n\n').filter(message => message.startsWith('id:'))
  return messages.map(message => JSON.parse(/^data: (.*)$/m.exec(message)?.[1] ?? '') as Json)
}

t.test('a type without schemas has a path, too', t => {
  const { paths } = createDocument(Object.keys(operations), {
    aggregates: new Map([['plain', null]]),
  }) as { readonly paths: Readonly<Record<string, { readonly post?: { readonly requestBody: object } }>> }
  t.match(paths['/v1/aggregates/plain/{id}/commands']?.post?.requestBody, {
    content: { 'application/json': { schema: { $ref: /ommand$/ } } },
  })
  t.end()
})
