// The flow of an application: who tells whom, by the filters of the readers and by what was counted.
import t from 'tap'
import { flowOf } from '../../src/diagnosis/traffic/flow.ts'

const types = new Map([
  ['order', new Set(['OrderPlaced', 'OrderPaid'])],
  ['stock', new Set(['Restocked'])],
])
const traffic = {
  events: new Map([
    ['order OrderPlaced', 100],
    ['order OrderPaid', 70],
  ]),
  sent: new Map([
    ['fulfilment stock', 90],
    ['deleted stock', 3],
  ]),
  sentByHandlers: new Map([['mails order', 8]]),
}

const linesOf = (...readers: Parameters<typeof flowOf>[1]) => {
  const { boxes, lines } = flowOf(types, readers, traffic)
  return lines.map(({ from, to, count }) => `${boxes[from]?.name} > ${boxes[to]?.name}: ${count}`)
}

t.test('a line is as thick as what its reader wants, and a reader of everything has all of them', t => {
  t.same(linesOf({ kind: 'query', name: 'all', filter: {} }), ['order > all: 170', 'stock > all: 0'])
  t.same(linesOf({ kind: 'handler', name: 'mailer', filter: { eventTypes: ['OrderPaid'] } }), [
    'order > mailer: 70',
  ])
  t.same(linesOf({ kind: 'consumer', name: 'shop', filter: { aggregateTypes: ['stock'] } }), [
    'stock > shop: 0',
  ])
  t.same(
    linesOf({ kind: 'subscription', name: '', filter: {} }),
    [],
    'whoever is only there for a while has no box',
  )
  t.end()
})

t.test('a handler has lines for its commands, and a process of that name has none of them', t => {
  const filter = { eventTypes: ['OrderPaid'] }
  t.same(linesOf({ kind: 'handler', name: 'mails', filter }), ['order > mails: 70', 'mails > order: 8'])
  t.same(linesOf({ kind: 'process', name: 'mails', filter }), ['order > mails: 70'])
  t.end()
})

t.test('a process has lines for its commands, and one without a file has none', t => {
  const fulfilment = { kind: 'process', name: 'fulfilment', filter: { aggregateTypes: ['order'] } } as const
  t.same(linesOf(fulfilment), ['order > fulfilment: 170', 'fulfilment > stock: 90'])
  t.end()
})
