// Code that gets a large state on loan does with it what it does with a copy, and nobody else notices.
import { types } from 'node:util'
import t from 'tap'
import { ChangedObject } from '../../../src/core/state/changed-object.ts'
import { copyState } from '../../../src/core/state/own-state.ts'
import { onCopies, onLoan } from '../../../src/core/state/state-access.ts'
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
    // Nothing that a proxy can do.
    const next = structuredClone(state)
    next.count = key
    return next
  },
]

t.test(`a lent state becomes what a copy would become (SEED=${seed})`, async t => {
  const random = createRandom(seed)
  const loan = onLoan({})
  const upTo = (limit: number): number => Math.floor(random() * limit)
  let lent: unknown = newState()
  let copied: unknown = newState()
  const kept: { readonly state: unknown; readonly text: string }[] = []
  let shared = 0
  for (let round = 0; round < 120; round += 1) {
    const step = steps[upTo(round % 30 === 29 ? steps.length : steps.length - 1)] ?? (state => state)
    const key = upTo(sizes.numbers)
    const apply = (state: unknown): unknown => step(state as State, key)
    if (round % 20 === 0) kept.push({ state: lent, text: JSON.stringify(lent) })
    lent = loan.change(lent, step.toString(), apply)
    copied = onCopies.change(copied, '', apply)
    if (JSON.stringify(lent) !== JSON.stringify(copied)) {
      t.equal(JSON.stringify(lent), JSON.stringify(copied), `round ${round}, ${step}`)
      return
    }
    if ((lent as State).numbers instanceof ChangedObject) shared += 1
  }
  for (const { state, text } of kept) t.equal(JSON.stringify(state), text, 'states before are as they were')
  t.ok(shared > 10, 'changes were kept beside what they change')
  t.strictSame(emptyLine, { n: 0, tags: [] })
})

t.test('what `handle` does with a large state, and returns of it, is its own', async t => {
  const state = newState()
  const text = JSON.stringify(state)
  const answer = onLoan({}).read(state, '', given => {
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

t.test('a large object is not copied for each command', async t => {
  const apply = (state: unknown): unknown => {
    const { numbers } = state as State
    numbers['a5'] = (numbers['a5'] ?? 0) + 1
    return state
  }
  const bases = new Set<unknown>()
  let state: unknown = newState()
  const { lines } = state as State
  for (let round = 0; round < 500; round += 1) {
    onLoan({}).read(state, '', given => (given as State).numbers['a5'])
    state = onLoan(bases).change(state, '', apply)
    bases.add(((state as State).numbers as unknown as ChangedObject).base)
  }
  t.equal(bases.size, 1)
  t.equal((state as State).lines, lines, 'nor one that was not touched')
  t.match(JSON.parse(JSON.stringify(state)), { numbers: { a5: 505 } })
})

t.test('a list that the code only passes on is not copied', async t => {
  const state = newState()
  const next = onLoan({}).change(state, '', given => ({
    ...(given as State),
    count: (given as State).list.length,
  }))
  t.equal((next as State).list, state.list)
  t.equal((next as State).count, sizes.list)
})

t.test('every way to reach an item of a list gets a copy, also in sloppy mode', async t => {
  const uses = [
    'list[0].n = -1',
    'list[0] = null',
    'list.length = 1',
    'delete list[1]',
    'Object.getOwnPropertyDescriptor(list, 0).value.n = -1',
    'Object.defineProperty(list, 0, { value: 1 })',
    'Object.freeze(list)[0].n = -1',
    '[].concat(list)[0].n = -1',
    'state.count = structuredClone(list).length',
  ]
  const state = { count: 0, list: newState().list }
  for (const use of uses) {
    const apply = new Function('state', `const { list } = state; ${use}; return state`) as (
      state: unknown,
    ) => unknown
    const loan = onLoan({})
    const expected = JSON.stringify(onCopies.change(state, '', apply))
    for (const call of ['first', 'second'])
      t.equal(JSON.stringify(loan.change(state, '', apply)), expected, `${use}, ${call} call`)
  }
  t.strictSame(state.list, newState().list)
})

t.test(
  'a map that the code enumerates is no proxy in later calls, and its large parts are still shared',
  async t => {
    const { lines, list } = newState()
    const state = { lines: { ...lines, list } }
    const loan = onLoan({})
    const proxies = [1, 2].map(() => {
      let isProxy = false
      const next = loan.change(state, '', given => {
        isProxy = types.isProxy((given as State).lines)
        return { lines: { ...(given as State).lines } }
      })
      t.equal((next as typeof state).lines.list, list)
      return isProxy
    })
    t.strictSame(proxies, [true, false])
  },
)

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
