// A mutation that a node cannot contain by copying is reported by `given`.
import t from 'tap'
import type { AnyAggregate } from '../../src/core/aggregate/aggregate.ts'
import { given } from '../../src/testing/given.ts'
import { captureFieldWarnings } from '../support/field-warnings.ts'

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

t.test('given follows getters one level deep, and gives up on a large instance', async t => {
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
  const readsOfCommand = (size: number) => {
    reads = 0
    given(shop('money', () => new Money(Array(size).fill(1))))
      .when(added)
      .then(added)
    return reads
  }
  t.equal(readsOfCommand(1), 2, 'before and after the command')
  t.equal(readsOfCommand(5000), 1)
})
