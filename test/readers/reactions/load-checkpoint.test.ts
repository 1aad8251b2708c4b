// What a new leader concludes from the checkpoints that earlier leaders have left.
import t from 'tap'
import { firstPosition, readPart } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { loadCheckpoint } from '../../../src/readers/reactions/partition/load-checkpoint.ts'
import { serverChangeRecord } from '../../../src/readers/reactions/restores.ts'
import { createPromptClock } from './one-partition.ts'

/** Takes the data of each aggregate's events by its id. */
const storeOf = aggregates => ({
  readAggregate: ({ id }, { fromSequence, limit }) =>
    (aggregates[id] ?? [])
      .map((data, at) => ({ sequence: at + 1, timeMs: 50, data: JSON.stringify(data) }))
      .slice(fromSequence - 1, fromSequence - 1 + limit),
})

async function load(aggregates, services = {}) {
  const environment = {
    clock: createPromptClock(),
    store: storeOf(aggregates),
    async load() {},
    ...services,
  }
  const init = { environment, partition: 1, firstIndex: 99, commitIndex: () => 99 }
  return await loadCheckpoint(init)
}

t.test('the last complete part counts, with the kept positions that are ahead of it', async t => {
  const parts = { '1.1': [{}], '1.2': [{ positions: { a: 5, b: 5 }, whole: true }], '1.3': [{ set: [] }] }
  const { known, unlogged } = await load(parts, { places: { kept: async () => ({ a: 4, b: 6 }) } })
  t.same([known.part, known.lastPart, known.state.positions, unlogged], [2, 3, { a: 5, b: 6 }, { b: 6 }])
})

t.test('nothing is concluded until the entries of earlier leaders are readable', t =>
  t.rejects(load({}, { load: () => Promise.reject(new Error('not yet')) }), /not yet/),
)

t.test('the loss and the epoch in the checkpoint of a moved shared store are ignored', async t => {
  const change = { positions: { a: 2 }, epoch: 7, lost: { keptIndex: 1, timeMs: 10, resumed: 0 } }
  t.same((await load({ '1.1': [change] })).known.state, {
    positions: { a: 2 },
    timers: new Map(),
    isWhole: false,
  })
})

t.test("a reaction's first position is found in any part, with pauses between pages", async t => {
  const timers = Array.from({ length: 25 }, () => ({ set: [] }))
  const store = storeOf({
    '1.1': [...timers, { positions: { a: 1 } }],
    '1.2': [...timers, { positions: { a: 2 }, whole: true }, { positions: { b: 3 } }],
    '1.3': [{ positions: { a: 4, b: 4 }, whole: true }, { positions: { c: 5 } }],
  })
  let pauses = 0
  const find = key => firstPosition(store, key, { partition: 1, throughIndex: 99 }, async () => pauses++)
  t.same([await find('a'), pauses], [1, 2])
  t.same([await find('b'), await find('c'), await find('d')], [3, 5, 0])
})

t.test("a part that a leader left unfinished does not hide a reaction's first position", async t => {
  const store = storeOf({
    '1.1': [{ positions: { a: 1 } }],
    '1.2': [{ set: [] }],
    '1.3': [{ set: [] }],
    '1.4': [{ positions: { a: 2 }, whole: true }, { positions: { b: 3 } }],
    '1.5': [{ set: [] }],
  })
  const find = key => firstPosition(store, key, { partition: 1, throughIndex: 99 }, async () => {})
  t.same([await find('a'), await find('b'), await find('c')], [1, 3, 0])
})

t.test('a long part is read with pauses between pages', async t => {
  let pauses = 0
  const store = storeOf({ '1.1': Array(40).fill({}) })
  const { sequence } = await readPart(
    store,
    { partition: 1, part: 1, throughIndex: 99 },
    async () => pauses++,
  )
  t.same([sequence, pauses], [40, 2])
})

t.test('each change of the database server is marked once', async t => {
  const store = storeOf({ 1: [{ serverChange: { from: 'a', to: 'b' } }] })
  const mark = ([from, to]) =>
    serverChangeRecord(store, { partition: 1, index: 9 }, { timeMs: 1, serverChange: { from, to } })
  t.same(
    ['ab', 'ac', 'cb'].map(change => mark(change)?.firstSequence),
    [undefined, 2, 2],
  )
})
