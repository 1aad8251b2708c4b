// An aggregate with `frozenState` shares its state between calls, and a mutation fails with its line.
import t from 'tap'
import { type AnyAggregate, defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import { applyEvent, decide } from '../../src/core/aggregate/decide.ts'
import { freezeState } from '../../src/core/state/frozen-state.ts'
import { createCodeWatch } from '../../src/offline/doctor/doctor-code.ts'
import { given } from '../../src/testing/given.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

interface Board {
  cards: { id: number; tags: string[] }[]
  note?: unknown
}

/** Like `set` of lodash, this is not strict code, so a write to a frozen object does not throw. */
const sloppySet = new Function(
  'object',
  'key',
  'value',
  'object[key] = value //# sourceURL=node_modules/library.js',
)
const cardsUpTo = (length: number): Board['cards'] =>
  Array.from({ length }, (_, id) => ({ id, tags: ['new'] }))
const command = (type: string, data = {}) => ({ type, data })

const changes: Record<string, (state: Board) => unknown> = {
  Add: state => ({ ...state, cards: [...state.cards, { id: state.cards.length, tags: [] }] }),
  Clone: state => structuredClone(state),
  Freeze: state => Object.freeze(state),
  Push(state) {
    state.cards[0]?.tags.push('pushed')
    return state
  },
  Set(state) {
    sloppySet(state.cards[0], 'id', 7)
    return state
  },
  SetInCopy(state) {
    sloppySet(state.cards[0], 'id', 7)
    return { ...state }
  },
  Hide(state) {
    try {
      delete state.cards[0]
    } catch {
      return { ...state }
    }
    return state
  },
}

const board = (more: Partial<AnyAggregate> = {}): AnyAggregate => ({
  type: 'board',
  frozenState: true,
  emptyState: { cards: cardsUpTo(2) },
  handle: (_state, event) => event,
  apply: (state, { type }) => changes[type]?.(state as Board),
  ...more,
})

const mutation =
  /the code changes ".+" in the state, which frozenState forbids.*\(frozen-state\.test\.ts:\d+\)/

t.test('handle, apply and claims get the same frozen items, also after a replay', t =>
  onVirtualTime(t, async world => {
    const seen = new Set<unknown>()
    const see = (state: unknown): Board => {
      const { cards } = state as Board
      // A repeated call gets a proxy, which is not frozen.
      if (Object.isFrozen(cards.at(-1)?.tags)) seen.add(cards[0])
      return state as Board
    }
    const aggregate = board({
      handle: (state, event) => see(state) && event,
      apply: state => changes['Add']?.(see(state)),
      claims: state => [`cards:${see(state).cards.length}`],
    })
    const node = await world.start('a', { aggregates: [aggregate] })
    for (let done = 0; done < 3; done += 1) await node.execute('board', '1', command('Add'))
    t.equal(seen.size, 1)
    seen.clear()
    const { state } = await node.loadAggregate('board', '1', { at: 3 })
    t.equal(seen.size, 1)
    t.equal((state as Board).cards.length, 5)
    t.notOk(Object.isFrozen(state), 'a caller gets a state of its own')
  }),
)

t.test(
  'a mutation fails with its line and stores nothing, also in sloppy mode or if the code catches the error',
  t =>
    onVirtualTime(t, async world => {
      const types = ['Push', 'Set', 'SetInCopy', 'Hide']
      const node = await world.start('a', { aggregates: types.map(type => board({ type })) })
      for (const type of types) {
        await t.rejects(node.execute(type, '1', command(type)), {
          code: 'AGGREGATE_FAILED',
          message: mutation,
        })
        for (const harmless of ['Clone', 'Freeze']) await node.execute(type, '1', command(harmless))
        t.match(await node.loadAggregate(type, '1'), { sequence: 2, state: { cards: cardsUpTo(2) } })
      }
    }),
)

t.test(
  'a sloppy write that starts late is found at once if apply returns its state, and otherwise in a sample',
  async t => {
    const failuresOf = (change: string, run: (aggregate: AnyAggregate, data: object) => unknown): number => {
      const aggregate = board({
        apply: (state, { data }) => changes[(data as { change: string }).change]?.(state as Board),
      })
      for (let done = 0; done < 100; done += 1) run(aggregate, { change: 'Add' })
      let failures = 0
      for (let done = 0; done < 200; done += 1)
        try {
          run(aggregate, { change })
        } catch {
          failures += 1
        }
      return failures
    }
    const onNode = (aggregate: AnyAggregate, data: object) =>
      decide(aggregate, aggregate.emptyState, command('Do', data))
    t.equal(failuresOf('Set', onNode), 200)
    t.equal(failuresOf('SetInCopy', onNode), 90, 'every call from the 211th on')
    t.equal(
      failuresOf('SetInCopy', (aggregate, data) => given(aggregate, [command('Do', data)])),
      200,
      'a test checks every call',
    )
  },
)

t.test('handle and forgotten may not mutate either, and doctor replays as a node does', async t => {
  const inHandle = board({ handle: (state, event) => (changes['Set']?.(state as Board) ? event : []) })
  t.throws(() => given(inHandle).when(command('Add')).thenState({}), { message: mutation })
  const inForgotten = board({ forgotten: state => changes['SetInCopy']?.(state as Board) })
  t.throws(() => given(inForgotten, [command('glyn.Forgotten', { type: 'Add' })]), { message: mutation })
  const stored = { type: 'Set', version: 1, data: '{}', sequence: 1 } as never
  t.throws(() => createCodeWatch().apply(board(), { cards: cardsUpTo(1) }, stored), { message: mutation })
})

t.test('a repeated handle changes neither its events nor the group', t =>
  onVirtualTime(t, async world => {
    const aggregate = board({
      grouped: true,
      handle(_state, { type, data }, context) {
        const { numbers } = data as { numbers: number[] }
        if (context?.id === 'g/1') context.group.execute('board', 'g/2', command(type, { numbers: [] }))
        numbers.push(numbers.length)
        return { type, data }
      },
    })
    const node = await world.start('a', { aggregates: [aggregate] })
    await node.execute('board', 'g/1', command('Add', { numbers: [] }))
    for (const id of ['g/1', 'g/2']) t.match(await node.loadEvents('board', id), [{ data: { numbers: [0] } }])
  }),
)

t.test('what cannot be frozen is refused, in emptyState and in a later state', async t => {
  class Money {}
  for (const note of [new Map(), new Set(), new Date(0), new Money(), Object.freeze(new Money())]) {
    const message = `the state has an instance of ${note.constructor.name} in "note", which cannot be frozen`
    t.throws(() => defineAggregate(board({ emptyState: { note } })), { code: 'INVALID_ARGUMENT', message })
    const aggregate = board({ apply: () => ({ note: [note] }) })
    t.throws(() => decide(aggregate, aggregate.emptyState, command('Add')), {
      code: 'AGGREGATE_FAILED',
      message,
    })
  }
  t.throws(
    () => defineAggregate(board({ frozenState: 'yes' as never })),
    /frozenState is .*allowed: true or false/,
  )
})

t.test('every new part is frozen, wherever it is and whatever the code has frozen itself', async t => {
  const before = freezeState({ cards: cardsUpTo(4) }) as Board
  const added = () => Object.freeze({ id: 9, tags: [] })
  const isFrozen = (value: unknown): boolean =>
    Object.isFrozen(value) && (typeof value !== 'object' || Object.values(value as object).every(isFrozen))
  for (const cards of [
    [added(), ...before.cards],
    before.cards.with(2, added()),
    [...before.cards.slice(2), added()],
  ])
    t.ok(isFrozen(freezeState({ cards, note: { inner: added() } }, before)))
  const unfrozen = { cards: cardsUpTo(1) }
  t.ok(isFrozen(freezeState({ ...unfrozen }, unfrozen)))
})

t.test("an apply that changes its event's data gives the same state as without the field", async t => {
  const order = defineAggregate({
    type: 'order',
    emptyState: { lines: [] },
    frozenState: true,
    handle: (_, { data }) => ({ type: 'Added', data }),
    apply(state, { data }) {
      data.price *= data.quantity
      return { lines: [...state.lines, data] }
    },
  })
  const event = { type: 'Added', version: 1, data: { price: 2, quantity: 3 } }
  t.strictSame(applyEvent(order, { lines: [] }, event), { lines: [{ price: 6, quantity: 3 }] })
})
