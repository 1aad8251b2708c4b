// The HTTP API only grows: all that /openapi.json of a release says is still there. `openapi.json` is that of the release, as it
// answered.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'

type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json }

/** Words for people, and the version of the program. */
const free = new Set(['description', 'summary', 'info'])

const isObject = (value: Json | undefined): value is { readonly [key: string]: Json } =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** What there is to find an item of a list by: the order says nothing. */
const nameOf = (item: Json): string =>
  isObject(item) && typeof item['name'] === 'string' ? `${item['in']} ${item['name']}` : JSON.stringify(item)

/** Places of what was promised before and is not there now. */
function lossesOf(before: Json, now: Json | undefined, place: string): readonly string[] {
  if (now === undefined) return [place]
  if (Array.isArray(before)) {
    const items = Array.isArray(now) ? (now as readonly Json[]) : []
    return before.flatMap((item: Json) => {
      const same = items.filter(other => nameOf(other) === nameOf(item))
      const others = same.length > 0 ? same : isObject(item) ? items : []
      const losses = others.map(other => lossesOf(item, other, `${place}/${nameOf(item)}`))
      return losses.some(({ length }) => length === 0)
        ? []
        : (losses.sort((a, b) => a.length - b.length)[0] ?? [`${place}/${nameOf(item)}`])
    })
  }
  if (!isObject(before)) return before === now ? [] : [`${place}: ${String(before)}, now ${String(now)}`]
  return Object.entries(before).flatMap(([key, value]) =>
    free.has(key) ? [] : lossesOf(value, isObject(now) ? now[key] : undefined, `${place}/${key}`),
  )
}

/** Fields that callers of before do not send. */
function demandsOf(before: Json, now: Json | undefined, place: string): readonly string[] {
  if (!isObject(before) || !isObject(now)) return []
  const required = (value: Json | undefined): readonly Json[] => (Array.isArray(value) ? value : [])
  const added = required(now['required']).filter(field => !required(before['required']).includes(field))
  return [
    ...added.map(field => `${place}: ${String(field)}`),
    ...Object.entries(before).flatMap(([key, value]) => demandsOf(value, now[key], `${place}/${key}`)),
  ]
}

t.test('what the first release promised is still there', async t => {
  const server = await createControlServer({ tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
  t.teardown(() => server.close())
  const now = (await (await fetch(`${server.url}/openapi.json`)).json()) as Json
  const released = readFileSync(join(import.meta.dirname, '0.1.0/openapi.json'), 'utf8')
  const before = JSON.parse(released) as { readonly [key: string]: Json }
  // No node reports the store type `shared` any more.
  t.strictSame(lossesOf(before, now, ''), [
    '/components/schemas/NodeStatus/properties/store/properties/type/enum',
  ])

  const schemas = (document: Json): { readonly [key: string]: Json } =>
    (document as unknown as { components: { schemas: { readonly [key: string]: Json } } }).components.schemas
  const sent = new Set(
    [...released.matchAll(/"requestBody":\{.*?"#\/components\/schemas\/(\w+)"/g)].map(([, name]) => name),
  )
  t.ok(sent.size > 5, 'requests have bodies')
  for (const [name, schema] of Object.entries(schemas(before)))
    if (sent.has(name)) t.strictSame(demandsOf(schema, schemas(now)[name], name), [])
})

t.test('a loss is found', async t => {
  const before: Json = { paths: { '/a': { parameters: [{ name: 'x', in: 'query' }], required: ['b'] } } }
  const of = (now: Json): readonly string[] => lossesOf(before, now, '')
  t.strictSame(of({ paths: { '/a': { parameters: [], required: ['b', 'c'] } } }), [
    '/paths//a/parameters/query x',
  ])
  t.strictSame(of({ paths: { '/a': { parameters: [{ name: 'x', in: 'query' }], required: [] } } }), [
    '/paths//a/required/"b"',
  ])
  t.strictSame(of({ paths: {} }), ['/paths//a'])
  t.strictSame(demandsOf({ required: ['a'] }, { required: ['a', 'b'] }, 'Command'), ['Command: b'])
})
