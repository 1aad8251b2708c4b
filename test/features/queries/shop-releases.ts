// Six releases of a shop, each of which changes how its events are read. An order is held, and then paid and shipped.

export const releases = [
  'first',
  'reads the field cents',
  'writes the field cents',
  'renames Held to Reserved',
  'splits Completed, with a wrong fee',
  'corrects the fee',
] as const

/** The oldest release that can read what each release writes. */
export const oldestReaderOf = [0, 0, 1, 3, 4, 4] as const

const toCents = '({ total }) => ({ cents: total })'
const renamed = `Held: { to: 'Reserved', steps: [${toCents}] }`
const split = `Completed: { into: ['Paid', 'Shipped'],
  split: ({ paid }) => [{ type: 'Paid', data: { net: withoutFee(paid) } }, { type: 'Shipped' }] }`
const upcasts = [
  '',
  `Held: [${toCents}]`,
  `Held: [${toCents}]`,
  renamed,
  `${renamed}, ${split}`,
  `${renamed}, ${split}`,
]

const held = "{ type: 'Held', version: 1, data: { total: amount } }"
const reserved = "{ type: 'Reserved', data: { cents: amount } }"
const completed = "{ type: 'Completed', data: { paid: amount } }"
const parts = "{ type: 'Paid', data: { net: amount - 1 } }, { type: 'Shipped' }"
const written = [
  [held, completed],
  [held, completed],
  ["{ type: 'Held', data: { cents: amount } }", completed],
  [reserved, completed],
  [reserved, parts],
  [reserved, parts],
]

const feeOf = (release: number): number => (release === 4 ? 7 : 1)

/** The event types that the queries of a release know, each with the field that they store. */
const fieldsOf = (release: number): Record<string, string> => ({
  [release < 3 ? 'Held' : 'Reserved']: release === 0 ? 'total' : 'cents',
  ...(release < 4 ? { Completed: 'paid' } : { Paid: 'net' }),
})

/** `names` imports no aggregate, so only a change of its own file rebuilds it. */
export const queryNames = ['everything', 'filtered', 'names'] as const

export function queryOf(release: number, kind: (typeof queryNames)[number], name: string = kind): string {
  const fields = JSON.stringify(fieldsOf(release))
  const filter = {
    everything: 'aggregates: [order]',
    filtered: 'aggregates: [order], eventTypes: Object.keys(fields)',
    names: "aggregateTypes: ['order']",
  }[kind]
  return `import { defineQuery } from 'glyn-node'
${kind === 'names' ? '' : "import order, { release, fee } from '../aggregates/order.ts'"}
const fields = ${fields}
export default defineQuery({
  name: '${name}',
  filter: { ${filter} },
  init: db => db.exec('create table if not exists facts (id text, type text, amount integer)'),
  handle(id, events, { db }) {
    for (const { type, data } of events)
      if (type in fields) db.prepare('insert into facts values (?, ?, ?)').run(id, type, data[fields[type]])
  },
  answer: {
    rows: db => db.prepare("select id || ' ' || type || ' ' || ifnull(amount, 'null') from facts order by 1").pluck().all(),
    code: () => [${kind === 'names' ? 'fields' : 'fields, release, fee'}],
  },
})`
}

/** The answer to `code` when a query runs all files of this release. */
export const codeOf = (release: number, kind: string): unknown[] =>
  kind === 'names' ? [fieldsOf(release)] : [fieldsOf(release), release, feeOf(release)]

/** Returns the texts by path in the config directory. */
export const filesOf = (release: number): Record<string, string> => ({
  'aggregates/_fee.ts': `export const fee = ${feeOf(release)}\nexport const withoutFee = (paid: number) => paid - fee`,
  'aggregates/order.ts': `import { defineAggregate } from 'glyn-node'
import { withoutFee } from './_fee.ts'
export { fee } from './_fee.ts'
export const release = ${release}
export default defineAggregate({
  type: 'order',
  emptyState: {},
  upcast: { ${upcasts[release]} },
  handle: (_, { data: { amount } }) => [${written[release]}],
  apply: state => state,
})`,
  ...Object.fromEntries(queryNames.map(kind => [`queries/${kind}.ts`, queryOf(release, kind)])),
})

export interface Order {
  readonly id: string
  readonly amount: number
  /** The release that has written it. */
  readonly release: number
}

/** The rows that the queries of a release must have. */
export function rowsOf(release: number, orders: readonly Order[]): string[] {
  const [first, second] = Object.keys(fieldsOf(release))
  const feeFor = (order: Order): number => (release < 4 ? 0 : order.release < 4 ? feeOf(release) : 1)
  return orders
    .flatMap(order => [
      `${order.id} ${first} ${order.amount}`,
      `${order.id} ${second} ${order.amount - feeFor(order)}`,
    ])
    .sort()
}
