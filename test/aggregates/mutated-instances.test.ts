// A mutation that a node cannot contain by copying is reported in tests and in `status`.
import t from 'tap'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import { decide } from '../../src/core/decide.ts'
import { mutationBy } from '../../src/core/state-access.ts'
import { given } from '../../src/testing/given.ts'
import { captureFieldWarnings } from '../support/field-warnings.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

interface Cart {
  add(): unknown
}

/** `Opened` puts a new cart into the state if it has none, and `Added` calls the cart. */
const shop = (type: string, create: () => Cart, isInEmptyState = true): AnyAggregate => ({
  type,
  emptyState: { cart: isInEmptyState ? create() : null },
  handle: (_state, command) => command,
  apply({ cart }: { cart: Cart | null }, event) {
    if (event.type === 'Added') cart?.add()
    return { cart: cart ?? create() }
  },
})

class WithGetter {
  readonly #items = new Set<number>()
  get items() {
    return this.#items
  }
  add() {
    this.#items.add(this.#items.size)
  }
}

class WithJson {
  #total: bigint | undefined
  toJSON() {
    return { total: this.#total }
  }
  add() {
    this.#total = (this.#total ?? 0n) + 1n
  }
}

class WithArrow {
  items: string[] = []
  add = () => this.items.push('book')
}

class Ordinary {
  items: string[] = []
  add() {
    this.items.push('book')
  }
}

class WithCache {
  #total: number | undefined
  get total() {
    this.#total ??= 7
    return this.#total
  }
  add() {
    return this.total
  }
}

class Unreadable {
  toJSON() {
    throw new Error('not serializable')
  }
  add() {
    return this
  }
}

const unsafe = () => [
  shop('getter', () => new WithGetter()),
  shop('json', () => new WithJson()),
  shop('arrow', () => new WithArrow()),
  shop('frozen', () => Object.freeze(new Ordinary())),
  shop('created', () => new Ordinary(), false),
]
const harmless = () => [
  shop('cache', () => new WithCache()),
  shop('unreadable', () => new Unreadable(), false),
]
const opened = { type: 'Opened', data: {} }
const added = { type: 'Added', data: {} }

t.test('status names each aggregate whose mutation reaches a shared state', t =>
  onVirtualTime(t, async world => {
    class Copied extends Ordinary {}
    const aggregates = [...unsafe(), ...harmless(), shop('copied', () => new Copied())]
    const node = await world.start('a', { aggregates })
    for (const { type } of aggregates)
      for (const command of [opened, added, added]) await node.execute(type, '1', command)
    const problems = (await node.status()).problemDetails.filter(({ promise }) => promise === 'states')
    t.strictSame(
      problems.map(({ what }) => what.split(':')[0]),
      unsafe().map(({ type }) => `aggregate ${type} may have wrong states, or data of other aggregates`),
    )
    t.match(problems[0]?.what, 'its code for "Added" mutates a class instance')
  }),
)

t.test('a handle that starts to mutate after many commands is found in the sample', async t => {
  const aggregate: AnyAggregate = {
    ...shop('late', () => new WithJson()),
    handle({ cart }: { cart: Cart }, { type }) {
      if (type === 'Add') cart.add()
      return opened
    },
  }
  const repeat = (type: string, times: number) => {
    for (let done = 0; done < times; done += 1) decide(aggregate, aggregate.emptyState, { type, data: {} })
  }
  repeat('Open', 1000)
  t.equal(mutationBy(aggregate), undefined)
  repeat('Add', 211)
  t.equal(mutationBy(aggregate), 'Add')
})

t.test('given warns of a mutated instance', async t => {
  const warnings = captureFieldWarnings(t, 'GLYN_UNSAFE_CODE')
  for (const aggregate of [...unsafe(), ...harmless()]) given(aggregate, [opened]).when(added).then(added)
  t.strictSame(
    warnings,
    unsafe().map(
      ({ type }) =>
        `aggregate ${type}: Added mutates a class instance in the state. Return a new one instead`,
    ),
  )
})
