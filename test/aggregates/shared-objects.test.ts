// Code that mutates its state affects no other aggregate, and a replay gives the state that the commands gave.
import t from 'tap'
import { applyStored } from '../../src/aggregates/aggregate-code.ts'
import type { AnyAggregate } from '../../src/core/aggregate/aggregate.ts'
import { decide } from '../../src/core/aggregate/decide.ts'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { copyState } from '../../src/core/state/own-state.ts'

/** Each command produces the event of its name, whose step mutates the state. */
const mutating = <State>(
  emptyState: State,
  steps: Record<string, (state: State) => unknown>,
): AnyAggregate => ({
  type: 'test',
  emptyState,
  handle: (_state, { type }) => ({ type, data: {} }),
  apply(state: State, { type }) {
    steps[type]?.(state)
    return state
  },
})

const live = (aggregate: AnyAggregate, types: readonly string[]): unknown =>
  types.reduce((state, type) => {
    const decided = decide(aggregate, state, { type, data: {} })
    return decided.type === 'accepted' ? decided.state : state
  }, aggregate.emptyState as unknown)

const replayed = (aggregate: AnyAggregate, types: readonly string[]): unknown =>
  types.reduce(
    (state, type) => applyStored(aggregate, state, { type, version: 1, data: '{}' } as StoredEvent),
    copyState(aggregate.emptyState, true),
  )

t.test('a replay does not mutate a long list that the code has taken from a constant', async t => {
  const hall = Array.from({ length: 300 }, () => 'free')
  const show = mutating(
    { seats: [''] },
    {
      Opened: state => Object.assign(state, { seats: hall }),
      Booked: ({ seats }) => seats.fill('ann', 0, 1),
    },
  )
  const firstSeat = (types: string[]) => (replayed(show, types) as { seats: string[] }).seats[0]
  t.equal(firstSeat(['Opened', 'Booked']), 'ann')
  t.equal(firstSeat(['Opened']), 'free', 'another show')
})

for (const count of [200, 300]) {
  const histories = {
    fill: ['Filled'],
    push: Array<string>(count).fill('Pushed'),
    unshift: Array<string>(count).fill('Unshifted'),
  }
  for (const [name, history] of Object.entries(histories))
    t.test(`${count} rows that ${name} has made from one default stay separate in a replay`, async t => {
      const row = { tags: [] as string[] }
      const sheet = mutating(
        { rows: [] as (typeof row)[] },
        {
          Filled: state => Object.assign(state, { rows: Array(count).fill(row) }),
          Pushed: ({ rows }) => rows.push({ ...row }),
          Unshifted: ({ rows }) => rows.unshift({ ...row }),
          Tagged: ({ rows }) => [rows[0]?.tags.push('first'), rows.at(-1)?.tags.push('last')],
        },
      )
      const { rows } = replayed(sheet, [...history, 'Tagged']) as { rows: (typeof row)[] }
      t.strictSame(
        rows.flatMap(({ tags }) => tags),
        ['first', 'last'],
      )
      t.strictSame(row, { tags: [] })
    })
}

t.test('a replay copies a long list once', async t => {
  const list = copyState(
    Array.from({ length: 300 }, () => ({})),
    false,
  ) as object[]
  const [first] = list
  list.push({})
  t.equal(copyState(list, false), list)
  t.equal(list[0], first)
})

/** Each cart has a class of its own, because a mutation is remembered by class. */
const newCart = () =>
  new (class {
    items: string[] = []
    add(item: string): void {
      this.items.push(item)
    }
  })()

for (const run of [live, replayed]) {
  t.test(`aggregates do not share an emptyState that is a class instance (${run.name})`, async t => {
    const cart = mutating(newCart(), { Added: state => state.add('book') })
    t.equal(JSON.stringify(run(cart, ['Added', 'Added'])), '{"items":["book","book"]}')
    t.equal(JSON.stringify(run(cart, ['Added'])), '{"items":["book"]}', 'another cart')
  })

  t.test(`aggregates do not share nested instances or typed arrays (${run.name})`, async t => {
    class Customer {
      cart = newCart()
    }
    const shop = mutating(
      { customer: new Customer(), flags: new Uint8Array(1) },
      {
        Added: ({ customer, flags }) => [customer.cart.add('book'), flags.fill(1)],
      },
    )
    t.equal(JSON.stringify(run(shop, ['Added'])), '{"customer":{"cart":{"items":["book"]}},"flags":{"0":1}}')
    t.equal(JSON.stringify(shop.emptyState), '{"customer":{"cart":{"items":[]}},"flags":{"0":0}}')
  })
}

t.test('a handle that mutates an instance and throws leaves no trace', async t => {
  const emptyState = newCart()
  const handle = (cart: typeof emptyState): never => {
    cart.add('book')
    throw new Error('sold out')
  }
  t.throws(() => live({ ...mutating(emptyState, {}), handle }, ['Add']), /sold out/)
  t.strictSame(emptyState.items, [])
})

t.test('a class is copied if only its strings, comments or static members look private', async t => {
  class Cart {
    static #next = 1
    __privateNote = 'see ticket.#12 in [native code]'
    items: string[] = []
    add(): void {
      // There is no this.#total yet.
      this.items.push(`book ${Cart.#next}`)
    }
  }
  const cart = mutating(new Cart(), { Added: state => state.add() })
  live(cart, ['Added'])
  t.match(live(cart, ['Added']), { items: ['book 1'] })
})

t.test('an instance keeps its identity if a compiler has lowered its private members', async t => {
  const percents = new WeakMap<object, number>()
  const __privateGet = (instance: object) => percents.get(instance)
  class Rate {
    cached: number | undefined = 0
    read(): void {
      this.cached = __privateGet(this)
    }
  }
  const rate = new Rate()
  t.equal(live(mutating({ rate }, { Read: state => state.rate.read() }), ['Read', 'Read']).rate, rate)
})

t.test('that also holds if a bundler has renamed the helper for those members', async t => {
  const percents = new WeakMap<object, number>()
  const __privateGet2 = (instance: object) => percents.get(instance)
  const __classPrivateFieldGet$1 = __privateGet2
  class FromEsbuild {
    cached: number | undefined = 0
    read(): void {
      this.cached = __privateGet2(this)
    }
  }
  class FromRollup {
    cached: number | undefined = 0
    read(): void {
      this.cached = __classPrivateFieldGet$1(this)
    }
  }
  for (const rate of [new FromEsbuild(), new FromRollup()])
    t.equal(live(mutating({ rate }, { Read: state => state.rate.read() }), ['Read', 'Read']).rate, rate)
})

t.test('instances that are not mutated, or have private members, keep their identity', async t => {
  class Currency {
    code = 'EUR'
  }
  class Rate {
    readonly #percent = 19
    cached = 0
    read(): number {
      this.cached = this.#percent
      return this.cached
    }
  }
  const emptyState = { currency: new Currency(), rate: new Rate(), cart: newCart() }
  const order = mutating(emptyState, { Added: ({ cart, rate }) => cart.add(`tax ${rate.read()}`) })
  const state = live(order, ['Added', 'Added']) as typeof emptyState
  t.equal(state.currency, emptyState.currency)
  t.equal(state.rate, emptyState.rate)
})
