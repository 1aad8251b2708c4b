// Code that mutates its state affects no other aggregate, and a replay gives the state that the commands gave.
import t from 'tap'
import { applyStored } from '../../src/aggregates/aggregate-code.ts'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import { copyState } from '../../src/core/own-state.ts'
import type { StoredEvent } from '../../src/core/record.ts'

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
