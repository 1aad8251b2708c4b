// Sends malformed, repeated and largest allowed values in every input that the OpenAPI document lists for users.
import { once } from 'node:events'
import { request } from 'node:http'
import * as fc from 'fast-check'
import t from 'tap'
import { statusOfError } from '../../../src/api/http/status-of-error.ts'
import { packToken } from '../../../src/core/history/token.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { seed } from '../../support/seed.ts'
import { desk } from './help-desk.ts'
import { memberRules, org, setMembers } from './organisations.ts'
import { provider, serveUsers } from './served-users.ts'

t.setTimeout(600_000)

/** It accepts any data, so that no failure is the application's. */
const ticket = {
  type: 'ticket',
  emptyState: {},
  handle: (_state, { data }) => ({ type: 'Written', data: { sent: data } }),
  apply: (_state, { data }) => data,
}
const node = await startMemoryNode(t, { aggregates: [org, ticket], queries: [{ ...desk, order: 'cluster' }] })
await setMembers(node, 'acme', { ann: 'admin' })
await node.execute('ticket', 'acme/1', { type: 'Open', data: {} })
const serve = (timeoutMs: number) =>
  serveUsers(t, node, {
    claims: undefined,
    may: memberRules.may,
    limits: { requestsPerSecond: 1e6, timeoutMs },
  })
// Waits for future positions end quickly on `hasty`.
const [patient, hasty] = [await serve(60_000), await serve(100)]
const authorization = `Bearer ${await provider.sign({ sub: 'ann' })}`
const document = (await patient.ask('GET /openapi.json', { as: 'master' })).json

const valid = {
  type: 'ticket',
  id: 'acme/1',
  aggregateType: 'ticket',
  aggregateId: 'acme/1',
  command: 'Open',
  name: 'desk',
  question: 'list',
  parameters: '{"org":"acme"}',
  org: 'acme',
}
const nested = (levels: number) => '['.repeat(levels) + ']'.repeat(levels)
const packed = (length: number) => packToken(new Map(Array.from({ length }, (_, n) => [n + 1, 1])))
/** JSON texts, some of them malformed. In a URL or a header, a string is sent without its quotes. */
const values = [
  ...[
    'null',
    'true',
    '0',
    '-1',
    '1.5',
    '1e999',
    '999999999999999',
    '9007199254740993',
    '[]',
    '[null]',
    '{}',
    '{',
  ],
  ...['{"toString":1,"toJSON":1}', '{"__proto__":{}}', '{"org":["acme"]}', '{"org":"acme","glyn.fixed":7}'],
  ...[nested(994), nested(20_000), `{"org":"acme","deep":${nested(10_000)}}`],
  ...[
    ...[
      '',
      ' ',
      '\0',
      '\ud800',
      'constructor',
      '__proto__',
      'glyn.x',
      'now',
      'end',
      '*',
      '"1"',
      '275760-12-31T00:00Z',
    ],
    ...[
      '0:0',
      '9:1',
      '1:1@x',
      '1:1.9',
      '1:999999999999999',
      'p:',
      `p:${'_'.repeat(500)}`,
      packed(1024),
      packed(60_000),
    ],
    ...[
      `${'1:1,'.repeat(7000)}1:1`,
      'x'.repeat(200),
      `acme/${'x'.repeat(251)}`,
      `acme/${'é'.repeat(126)}`,
      'x'.repeat(60_000),
    ],
  ].map(text => JSON.stringify(text)),
]

const resolve = schema => (schema.$ref ? document.components.schemas[schema.$ref.split('/').at(-1)] : schema)
const asText = (json: string): string => (json.startsWith('"') ? JSON.parse(json).toWellFormed() : json)

/** Builds a valid request, except where `change` returns the values of an input. It is called with every input. */
function build({ path, method, parameters, requestBody }, change) {
  const valuesOf = (input: string, name: string, schema) =>
    change(input, schema) ?? (Object.hasOwn(valid, name) ? [JSON.stringify(valid[name])] : [])
  function bodyOf(reference, input: string, name: string): string[] {
    const schema = resolve(reference)
    if (schema.type === 'array')
      return change(input, schema) ?? [`[${bodyOf(schema.items, `${input}[]`, '')}]`]
    if (name !== '') return valuesOf(input, name, schema)
    const fields = Object.entries(schema.properties ?? { org: { type: 'string' } }).flatMap(([field, part]) =>
      bodyOf(part, `${input}.${field}`, field).map(value => `"${field}":${value}`),
    )
    return change(input, {}) ?? [`{${fields}}`]
  }
  const headers = { authorization }
  const query = new URLSearchParams()
  for (const { name, in: location, schema = {} } of parameters) {
    const texts = valuesOf(`${location} ${name}`, name, schema).map(asText)
    if (location === 'path') path = path.replace(`{${name}}`, encodeURIComponent(texts.join()))
    else if (location === 'query') for (const text of texts) query.append(name, text)
    else if (texts.length > 0) headers[name] = texts.map(text => text.replace(/[^ -~]/g, '?'))
  }
  const [type, content] = Object.entries(requestBody?.content ?? {})[0] ?? []
  if (type !== undefined) headers['content-type'] = type
  const body = content && bodyOf(content['x-itemSchema'] ?? content.schema, 'body', '').join('\n')
  return { method, path: `${path}?${query}`, headers, body }
}

/** Returns the status, and those of the errors inside the response. A stream is read up to its first message. */
async function statusesOf({ url }, { body, ...options }) {
  const sent = request(url, { ...options, agent: false, signal: AbortSignal.timeout(60_000) }).end(body)
  const [response] = await once(
    sent.on('error', () => {}),
    'response',
  )
  let text = ''
  try {
    for await (const chunk of response) {
      text += chunk
      if (/^data: .*\n/m.test(text)) break
    }
  } catch (error) {
    // On a busy machine, a history may run out of time after its first page, and is then cut.
    if (url !== hasty.url || error.code !== 'ECONNRESET') throw error
  }
  return [response.statusCode, ...text.matchAll(/"code":"([A-Z_]+)"/g).map(([, code]) => statusOfError[code])]
}

/** The server closes the connection of a larger request, possibly before the client has read the refusal. */
const fits = ({ body = '', ...head }) =>
  Buffer.byteLength(body) <= 65_536 && JSON.stringify(head).length < 128_000

function hasWrongType(input: string, { type }, json: string): boolean {
  if (input.startsWith('body.')) return json === '[null]' && type !== undefined && input !== 'body.key'
  return json === '{}' && (type === 'integer' || type === 'boolean')
}

// The document repeats some routes for each loaded type and question.
const routes = Object.entries(document.paths)
  .flatMap(([path, methods]) => Object.entries(methods).map(([method, rest]) => ({ path, method, ...rest })))
  .filter(
    ({ description, operationId }) => description.includes('accepts the JWT') && !operationId.includes('_'),
  )
t.ok(routes.length >= 10)

for (const route of routes)
  t.test(`${route.method} ${route.path} gives no 500 (seed ${seed})`, async t => {
    const inputs = new Map()
    const unchanged = build(route, (input, schema) => void inputs.set(input, schema))
    t.same(await statusesOf(patient, unchanged), [200])
    const faults: string[] = []
    async function attempt(changes, isMalformed = false) {
      const built = build(route, input => changes[input])
      if (!fits(built)) return
      const statuses = await statusesOf(isMalformed ? patient : hasty, built)
      if (
        statuses.includes(500) ||
        (isMalformed && !statuses.some(status => status === 400 || status === 403))
      )
        faults.push(
          `${statuses} ${Object.entries(changes).map(([input, sent]) => `${input}=${String(sent).slice(0, 40)}`)}`,
        )
    }
    for (const [input, schema] of inputs) {
      const largest = schema.maximum === undefined ? [] : [String(schema.maximum)]
      for (const value of [...values, ...largest])
        await attempt({ [input]: [value] }, hasWrongType(input, schema, value))
      const repeated = JSON.stringify(valid[input.split(/[ .]/).at(-1)] ?? '1:1')
      for (const length of [0, 2, 1000]) await attempt({ [input]: Array(length).fill(repeated) })
    }
    const sent = fc.array(fc.oneof(fc.constantFrom(...values), fc.json()), { maxLength: 2 })
    const mixed = fc.dictionary(fc.constantFrom(...inputs.keys()), sent, { minKeys: 1, maxKeys: 3 })
    for (const changes of await fc.sample(mixed, { seed, numRuns: 100 })) await attempt(changes)
    t.same(faults, [])
    t.same(
      hasty.logged
        .splice(0)
        .filter(line => line.startsWith('error') || line.includes('"INTERNAL"'))
        .map(line => line.slice(0, 200)),
      [],
    )
    t.same(await statusesOf(patient, unchanged), [200])
  })
