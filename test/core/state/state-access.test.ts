// Code may mutate the copy of a large state that it gets, and nobody else notices.
import t from 'tap'
import { decide } from '../../../src/core/aggregate/decide.ts'
import { copyState } from '../../../src/core/state/own-state.ts'
import { onCopies } from '../../../src/core/state/state-access.ts'
import { after, defineProcess, send } from '../../../src/index.ts'
import { consumersAggregate, noConsumers } from '../../../src/readers/consumer/consumer.ts'
import { processAggregate } from '../../../src/readers/process/process-aggregate.ts'
import { createRandom } from '../../store/random.ts'
import { seed } from '../../support/seed.ts'

interface State {
  count: number
  numbers: Record<string, number>
  lines: Record<string, { n: number; tags: string[] }>
  list: { n: number }[]
  old?: Record<string, number>
  by?: Record<string, unknown>
  lists?: { n: number }[][]
}

const sizes = { numbers: 700, lines: 300, list: 400 }

const newState = (): State => ({
  count: 0,
  numbers: Object.fromEntries(Array.from({ length: sizes.numbers }, (_, n) => [`a${n}`, n])),
  lines: Object.fromEntries(Array.from({ length: sizes.lines }, (_, n) => [`l${n}`, { n, tags: ['x'] }])),
  list: Array.from({ length: sizes.list }, (_, n) => ({ n })),
})

const emptyLine = { n: 0, tags: [] as string[] }

/** What people write in `apply`: in place, anew, and both. */
const steps: readonly ((state: State, key: number) => State)[] = [
  (state, key) => {
    state.numbers[`a${key}`] = key
    return state
  },
  (state, key) => {
    delete state.numbers[`a${key}`]
    state.count += 1
    return state
  },
  (state, key) => ({ ...state, numbers: { ...state.numbers, [`b${key % 9}`]: key } }),
  (state, key) => ({ ...state, count: state.count + (state.numbers[`a${key}`] ?? 0) }),
  (state, key) => {
    const line = state.lines[`l${key}`]
    if (line !== undefined) line.n += 1
    else state.lines[`l${key}`] = emptyLine
    line?.tags.push(`t${key}`)
    return state
  },
  (state, key) => {
    const { [`l${key}`]: gone, ...lines } = state.lines
    return { ...state, lines, count: state.count + Object.keys(lines).length + (gone?.n ?? 0) }
  },
  (state, key) => {
    state.old = state.numbers
    state.numbers[`c${key}`] = key
    return state
  },
  (state, key) => {
    state.list.push({ n: key })
    const found = state.list.find(({ n }) => n === key)
    if (found !== undefined) found.n += 1
    if (key % 5 === 0) state.list.splice(key, 1)
    return state
  },
  (state, key) => {
    state.by = { ...state.by, [key % 3]: { numbers: state.numbers, lines: [state.lines[`l${key}`]] } }
    return state
  },
  (state, key) => {
    delete state.by
    delete state.old
    for (const [name, { n }] of Object.entries(state.lines)) if (n === key) delete state.lines[name]
    if (`a${key}` in state.numbers) state.count += Object.values(state.numbers).length
    return state
  },
  state => ({ ...state, lists: [state.list], count: state.list.length }),
  (state, key) => {
    state.list[key % 9] = { n: key }
    for (const [item] of state.lists ?? []) if (item !== undefined) item.n += 1
    return state
  },
  (state, key) => {
    const next = structuredClone(state)
    next.count = key
    return next
  },
]

t.test(`apply leaves earlier states and constants as they were (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  const upTo = (limit: number): number => Math.floor(random() * limit)
  let state: unknown = newState()
  for (const [round, step] of [...steps, ...steps, ...steps].entries()) {
    const key = upTo(sizes.numbers)
    const [before, text] = [state, JSON.stringify(state)]
    state = onCopies.change(before, own => step(own as State, key))
    t.ok(JSON.stringify(before) === text, `the state before round ${round} is unchanged`)
    t.ok(JSON.stringify(state) === JSON.stringify(step(JSON.parse(text), key)), 'the next state is correct')
  }
  t.strictSame(emptyLine, { n: 0, tags: [] })
})

t.test('what `handle` does with a large state, and returns of it, is its own', async t => {
  const state = newState()
  const text = JSON.stringify(state)
  const answer = onCopies.read(state, given => {
    const { numbers, lines, list } = given as State
    numbers['a1'] = 1000
    delete numbers['a2']
    list.sort((a, b) => b.n - a.n)
    return { numbers, line: lines['l7'], first: list[0], sum: numbers['a1'] + Object.keys(numbers).length }
  })
  t.equal(answer.sum, 1000 + sizes.numbers - 1)
  t.strictSame(answer.first, { n: sizes.list - 1 })
  t.equal(answer.numbers['a1'], 1000)
  answer.numbers['a3'] = 7
  answer.line?.tags.push('changed')
  t.equal(JSON.stringify(state), text)
})

t.test('code that throws is called only once', async t => {
  let calls = 0
  const failing = (): never => {
    calls += 1
    throw new Error('out of stock')
  }
  t.throws(() => onCopies.change(newState(), failing), { message: 'out of stock' })
  t.equal(calls, 1)
})

t.test(
  'a replay copies a large object once, and a constant of the code each time it is taken over',
  async t => {
    const fresh = newState()
    const replay = (): State => {
      let state = copyState({ ...fresh }, false) as State
      const { numbers } = state
      for (const key of ['a1', 'a2', 'new']) {
        state.numbers[key] = -1
        state = copyState(state, false) as State
      }
      t.equal(state.numbers, numbers)
      return state
    }
    t.strictSame(replay(), replay())
    t.strictSame(fresh, newState())
  },
)

t.test('a step of a process copies the state that its code gets, and shares the timers', async t => {
  const instances = processAggregate(
    defineProcess({
      name: 'remind',
      filter: { aggregateTypes: ['order'] },
      correlate: () => 'all',
      emptyState: { ids: [] as string[] },
      react(state, { id }) {
        state.ids.push(id)
        return { state, do: [after('1h', send('order', id, { type: 'Remind', data: {} }), { name: id })] }
      },
    }),
  )
  const step = (instance, id: string) =>
    decide(instances, instance, { type: 'React', data: { event: { id, aggregate: { type: 'order', id } } } })
      .state
  const first = step(instances.emptyState, 'a')
  const second = step(first, 'b')
  t.strictSame([first.state.ids, Object.keys(first.timers)], [['a'], ['a']])
  t.strictSame(
    [second.state.ids, Object.keys(second.timers)],
    [
      ['a', 'b'],
      ['a', 'b'],
    ],
  )
  t.equal(second.timers.a, first.timers.a)
})

t.test('a command of a built-in aggregate shares what it does not change', async t => {
  const create = (consumers, name: string) =>
    decide(consumersAggregate, consumers, { type: 'Create', data: { consumer: { name }, replaces: false } })
      .state
  const first = create(noConsumers, 'a')
  t.equal(create(first, 'b').byName.a, first.byName.a)
  t.strictSame(Object.keys(first.byName), ['a'])
})
