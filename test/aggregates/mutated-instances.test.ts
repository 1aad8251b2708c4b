// A mutation that a node cannot contain by copying is reported in tests and in `status`.
import t from 'tap'
import type { AnyAggregate } from '../../src/core/aggregate/aggregate.ts'
import { decide } from '../../src/core/aggregate/decide.ts'
import { mutationBy } from '../../src/core/state/state-access.ts'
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
  #total = 0
  toJSON() {
    return { total: this.#total }
  }
  add() {
    this.#total += 1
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
  cached: number | undefined
  add() {
    this.cached ??= 7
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
  shop('cache', () => new WithCache(), false),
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
    const notes = (await node.status()).notes.filter(note => note.includes('class instance'))
    t.strictSame(
      notes.map(note => note.split(':')[0]),
      unsafe().map(({ type }) => `aggregate ${type} may have wrong states, or data of other aggregates`),
    )
    t.match(notes[0], 'changed during "Added"')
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

t.test('the check follows getters one level deep, and soon gives up on a large instance', async t => {
  let reads = 0
  class Money {
    readonly #parts: readonly number[]
    constructor(parts: readonly number[]) {
      this.#parts = parts
    }
    get negated() {
      reads += 1
      return new Money(this.#parts)
    }
    get parts() {
      return this.#parts
    }
    add() {
      return this
    }
  }
  const readsOfTenCommands = (size: number) => {
    reads = 0
    const aggregate = shop('money', () => new Money(Array(size).fill(1)))
    for (let done = 0; done < 10; done += 1) decide(aggregate, aggregate.emptyState, added)
    return reads
  }
  t.equal(readsOfTenCommands(1), 40, 'before and after both handle and apply')
  t.equal(readsOfTenCommands(5000), 1)
})
