// Renamed and lost fields of a state, without a node. changes.system.ts runs whole releases.
import t from 'tap'
import { createFieldChanges } from '../../../src/offline/check/aggregates/field-changes.ts'
import { StateComparison } from '../../../src/offline/check/aggregates/state-comparison.ts'

const words = 'price cents deposit bond items lines amount pricing note drill'.split(' ')
const subject = { kind: 'aggregate', name: 'item' } as const

/** Each aggregate is a list of states by the old and the new code, one pair for each command. */
function compare(aggregates, emptyStates = [{}, {}]) {
  const fields = createFieldChanges(emptyStates, word => word === 'deposit')
  const changed = []
  for (const [index, pairs] of aggregates.entries()) {
    const comparison = new StateComparison(word => words.includes(word), fields.observe)
    for (const pair of pairs) changed.push(comparison.whole(...pair)?.path.join('.'))
    fields.conclude(`item/${index}`, pairs.at(-1))
  }
  const findings = fields.findings(subject, String(aggregates.length))
  return {
    accepts: findings.map(({ accept }) => accept.replace('state:item:', '')),
    texts: findings.map(({ text }) => text),
    changed: changed.filter(path => path !== undefined),
  }
}
const acceptsOf = (before, after, emptyStates?) => compare([[[before, after]]], emptyStates).accepts

t.test('a value that arrives in a new field is a rename, and any other is a loss', async t => {
  for (const [before, after, ...expected] of [
    [{ price: 5 }, { cents: 5 }, 'rename:price=cents'],
    [{ price: 5 }, { cents: 500 }, 'loss:price'],
    [{ price: 5 }, { price: undefined }, 'loss:price'],
    [{ price: 5, cents: 5 }, { cents: 5 }, 'loss:price'],
    [{ price: 5 }, { pricing: { cents: 5 } }, 'rename:price=pricing.cents'],
    [{ pricing: { cents: 5 } }, { price: 5 }, 'rename:pricing.cents=price'],
    [{ price: new Date(1) }, { cents: new Date(2) }, 'loss:price'],
    [{ price: 0, deposit: 0 }, { cents: 0, bond: 0 }, 'rename:price=cents', 'rename:deposit=bond'],
    [{ price: 5 }, { price: 5, note: '' }],
  ])
    t.strictSame(acceptsOf(before, after), expected, JSON.stringify([before, after]))
})

t.test('Temporal values are compared by what they hold', async t => {
  const [one, same, other] = ['2026-01-01', '2026-01-01', '2026-01-02'].map(day => ({
    note: Temporal.PlainDate.from(day),
  }))
  t.strictSame(compare([[[one, same]]]).changed, [])
  t.strictSame(compare([[[one, other]]]).changed, ['note'])
})

t.test('ids and indexes must match, and are no part of an --accept', async t => {
  const byId = (field, a, b) => ({ 'ann@example.org': { [field]: a }, drill: { [field]: b } })
  const items = byId('price', 1, 2)
  t.strictSame(acceptsOf({ items }, { items: byId('cents', 1, 2) }), ['rename:items.price=items.cents'])
  t.strictSame(acceptsOf({ items }, { items: byId('cents', 2, 1) }), ['loss:items.price'])
  const list = [{ price: 1, amount: 2 }]
  t.strictSame(acceptsOf({ items: list }, { lines: list }), ['rename:items=lines'])
  t.strictSame(acceptsOf({ items: list }, { lines: [{ price: 1 }] }), [
    'rename:items=lines',
    'loss:items.amount',
  ])
  t.match(compare([[[{ items }, { items: { drill: items.drill } }]]]), {
    accepts: { length: 0 },
    changed: ['items.ann@example.org'],
  })
})

t.test('a rename holds only where the value arrived', async t => {
  const moved = (price, cents) => [{ price }, { cents }]
  t.strictSame(compare([[moved(1, 1)], [moved(2, 0)], [moved(0, 0)]]).texts, [
    'the field price is renamed to cents in 2 of 3 states, for example item/0',
    'the value of the field price is lost in 1 of 3 states, for example item/1',
  ])
  t.strictSame(
    compare([[moved(0, 0)], [moved(2, 0)]]).accepts,
    ['loss:price'],
    'an empty value proves nothing',
  )
  t.strictSame(compare([[moved(2, 0), moved(3, 3)]]).accepts, ['loss:price'], 'a state in between counts')
})

t.test('values that are equal by chance, and other differences, hide nothing', async t => {
  const both = (price, deposit) => [
    [
      { price, deposit },
      { bond: deposit, cents: price },
    ],
  ]
  t.strictSame(compare([both(1, 1), both(2, 3)]).accepts, ['rename:price=cents', 'rename:deposit=bond'])
  t.match(compare([[[{ amount: 1, price: 5 }, { amount: 2 }]]]), {
    accepts: ['loss:price'],
    changed: ['amount'],
  })
})

t.test('a new field that stays empty beside a former one is a risk', async t => {
  const emptyStates = [{ price: 0 }, { cents: 0, note: '' }]
  t.strictSame(acceptsOf({ price: 5 }, { price: 5, cents: 0, note: 'x' }, emptyStates), ['empty:cents'])
  t.strictSame(acceptsOf({ price: 5 }, { cents: 5, note: '' }, emptyStates), ['rename:price=cents'])
  t.strictSame(acceptsOf({ price: 0 }, { price: 0, cents: 0, note: '' }, emptyStates), [])
  t.strictSame(acceptsOf({ deposit: 5 }, { deposit: 5, bond: 0 }, [{}, { bond: 0 }]), ['empty:bond'])
  t.strictSame(acceptsOf({ price: 5 }, { price: 5, note: '' }, [{}, { note: '' }]), [], 'price is optional')
  const nested = states => states.map(pricing => ({ pricing }))
  t.strictSame(
    acceptsOf(...nested([{ price: 5 }, { price: 5, cents: 0 }]), nested([{ price: 0 }, { cents: 0 }])),
    ['empty:pricing.cents'],
  )
})
