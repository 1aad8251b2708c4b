// Extends the application of `app.ts` to 10 queries and 5 handlers. Each file imports an aggregate with zod schemas, as most do.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../../test/support/eventually.ts'
import type { Running } from './systems.ts'

const queries = Array.from({ length: 10 }, (_, index) => (index === 0 ? 'orders' : `orders-${index}`))
const handlers = Array.from({ length: 5 }, (_, index) => `handler-${index}`)
const bank = 'aggregates/bank-account.ts'

const define = (kind: string, fields: string): string => `import { define${kind} } from 'glyn-node'
import { orders } from '../_app.ts'
import '../${bank}'
export default define${kind}({ ${fields} })`

export const manyFiles: Readonly<Record<string, string>> = Object.fromEntries([
  [bank, readFileSync(join(import.meta.dirname, '../sample', bank), 'utf8')],
  ...queries.map(name => [`queries/${name}.ts`, define('Query', `...orders, name: '${name}'`)]),
  ...handlers.map(name => [
    `handlers/${name}.ts`,
    define('Handler', `name: '${name}', filter: orders.filter, handle() {}`),
  ]),
])

export const caughtUp = '&after=now&timeoutMs=120000'

/** Throws unless the query counts one note for the order. */
export async function verifyNote({ api }: Running, query: string, id: string, more = ''): Promise<void> {
  const answer = JSON.stringify(await api.call(`/v1/queries/${query}/notes?id=${id}${more}`))
  if (answer !== '{"notes":1}') throw new Error(`the query ${query} answers ${answer} for ${id}`)
}

/** Resolves when all files run, and each query has the order's note. */
export async function verifyManyFiles(running: Running, id: string): Promise<void> {
  for (const query of queries) await verifyNote(running, query, id, caughtUp)
  await eventually(async () => {
    const all = (await running.api.call('/v1/handlers')) as readonly { readonly state: string }[]
    return all.filter(({ state }) => state === 'running').length === handlers.length
  }, 'all handlers run')
}
