// The router calls only the readers that want an event, and tells the others how far they may skip.
import t from 'tap'
import type { StoredEvent } from '../../src/core/events/record.ts'
import { silentLog } from '../../src/core/log.ts'
import { EventRouter, type RoutedReader, type RouterSource } from '../../src/pubsub/event-router.ts'
import { KindTable } from '../../src/pubsub/kind-table.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

/** One partition whose entries have one event each. */
function setUp({ isLocal = true } = {}) {
  const clock = createManualClock()
  const rows: StoredEvent[] = []
  const renamed = new Map<string, ReadonlyMap<string, readonly string[]>>()
  const state = { opened: 0, upcast: [], reads: 0, isHanging: false, hasKeys: true }
  let onAdvance: (() => void) | undefined
  const pageAfter = (index: number) => {
    state.reads += 1
    return { events: rows.slice(index), throughIndex: rows.length }
  }
  const source: RouterSource = {
    heads: () => new Map([[1, rows.length]]),
    onAdvance(listener) {
      onAdvance = listener
      return () => {
        onAdvance = undefined
      }
    },
    readLocal: (_partition, afterIndex) => (isLocal ? pageAfter(afterIndex) : undefined),
    fetch: async (_partition, end) => (state.isHanging ? new Promise(() => {}) : pageAfter(end.throughIndex)),
  }
  const router = new EventRouter({
    source,
    decrypt(row) {
      state.opened += 1
      if (!state.hasKeys && row.type === 'Secret') throw new Error('the key is missing')
      return row
    },
    upcast(row) {
      state.upcast.push(row.type)
      return (renamed.get('order')?.get(row.type) ?? [row.type]).map(type => ({ ...row, type }))
    },
    renamed,
    clock,
    log: silentLog,
  })
  return {
    clock,
    router,
    source,
    renamed,
    state,
    async commit(...types: string[]) {
      const common = { partition: 1, offset: 0, aggregateType: 'order', aggregateId: 'o-1', version: 1 }
      const content = { data: '{}', metadata: '{}', commandId: 'c', timeMs: 0 }
      for (const type of types)
        rows.push({ ...common, ...content, index: rows.length + 1, sequence: 1, type })
      onAdvance?.()
      await clock.advance(0)
    },
    subscribe(type: string, more: Partial<RoutedReader> = {}) {
      const seen: string[] = []
      const route = router.subscribe({
        wants: kind => kind.type === type,
        deliver: ({ afterIndex, throughIndex, events }) =>
          seen.push(`${afterIndex}-${throughIndex}:${events.map(({ index }) => index).join()}`),
        discard: () => seen.push('discard'),
        ...more,
      })
      return { seen, route }
    },
  }
}

t.test('an event is upcast and validated only for a reader that may want the result', async t => {
  const { commit, subscribe, state, renamed } = setUp()
  renamed.set('order', new Map([['Payed', ['Paid']]]))
  const [paid, sent] = [subscribe('Paid'), subscribe('Sent', { takesStored: () => true })]
  await commit('Placed', 'Payed', 'Sent', 'Paid')
  t.same([paid.seen, sent.seen, state.upcast], [['0-4:2,4'], ['0-4:3'], ['Payed', 'Paid']])
})

for (const isLocal of [true, false]) {
  t.test(`only matches are delivered, from ${isLocal ? 'a local replica' : 'another node'}`, async t => {
    const { commit, subscribe, state } = setUp({ isLocal })
    await commit('Paid')
    const [paid, alsoPaid, sent] = [subscribe('Paid'), subscribe('Paid'), subscribe('Sent')]
    const elsewhere = subscribe('Paid', { partition: 2 })
    await commit('Placed', 'Paid', 'Placed')
    await commit('Placed')
    await commit('Paid')
    t.same(paid.seen, ['1-4:3', '4-6:6'])
    t.same(alsoPaid.seen, paid.seen)
    t.same([sent.seen, elsewhere.seen], [[], []])
    t.match(state, { opened: 5, reads: 3 }, 'each entry is read and opened once')
    t.equal(sent.route.skip(1, 1), 6)
    t.equal(sent.route.skip(1, 0), 0, 'entries before the subscription are not skipped')
    t.equal(paid.route.skip(1, 4), 4, 'a delivered event is not skipped')
  })
}

t.test('nothing is read without readers, and the readers are asked once per kind', async t => {
  const { commit, subscribe, state } = setUp()
  let asked = 0
  const { route } = subscribe('', { wants: () => ++asked < 0 })
  await commit('Paid', 'Paid', 'Sent')
  await commit('Paid')
  t.equal(asked, 2)
  route.close()
  await commit('Paid')
  t.equal(state.reads, 2)
  t.equal(route.skip(1, 4), 4)
})

t.test('renamed and split events reach the readers of their current types', async t => {
  const { commit, subscribe, renamed, router } = setUp()
  const wanted = new Set(['Paid'])
  const [paid, sent] = [subscribe('', { wants: ({ type }) => wanted.has(type) }), subscribe('Sent')]
  renamed.set('order', new Map([['Settled', ['Paid', 'Sent']]]))
  await commit('Settled', 'Placed')
  t.same([paid.seen, sent.seen], [['0-2:1'], ['0-2:1']])
  wanted.add('Placed')
  router.invalidate()
  await commit('Placed')
  t.same(paid.seen, ['0-2:1', 'discard', '2-3:3'])
})

t.test('an event without its key is a gap for its own readers only', async t => {
  const { commit, subscribe, state } = setUp()
  const [secret, erased, paid] = [subscribe('Secret'), subscribe('glyn.Forgotten'), subscribe('Paid')]
  state.hasKeys = false
  await commit('Secret', 'Paid')
  t.same([secret.seen, erased.seen, paid.seen], [['2-2:'], ['2-2:'], ['0-2:2']])
  t.equal(secret.route.skip(1, 0), 0)
})

t.test('a long backlog and a fetch that hangs are gaps for all readers', async t => {
  const { commit, subscribe, state, clock } = setUp({ isLocal: false })
  const { seen } = subscribe('Paid')
  await commit(...Array.from({ length: 6000 }, () => 'Placed'))
  t.equal(state.reads, 0)
  state.isHanging = true
  await commit('Paid')
  state.isHanging = false
  await commit('Paid')
  await clock.advance(1000)
  t.same(seen, ['6000-6000:', '6001-6001:', '6001-6002:6002'])
})

t.test('a flush from within a delivery does not overtake the deliveries to other readers', async t => {
  const { commit, subscribe, router, clock } = setUp()
  subscribe('Paid', {
    deliver({ throughIndex }) {
      if (throughIndex > 1) return
      void commit('Paid')
      router.flush()
    },
  })
  const { seen } = subscribe('Paid')
  await commit('Paid')
  await clock.advance(0)
  t.same(seen, ['0-1:1', '1-2:2'])
})

t.test('readers come and go without affecting the others', async t => {
  const { commit, subscribe, state, router } = setUp()
  const first = subscribe('Paid')
  const left = subscribe('Paid')
  await commit('Paid')
  left.route.close()
  await commit('Paid')
  const second = subscribe('Paid')
  await commit('Paid', 'Paid')
  t.same([first.seen, left.seen, second.seen], [['0-1:1', '1-2:2', '2-4:3,4'], ['0-1:1'], ['2-4:3,4']])
  subscribe('Paid', { partition: 2 })
  for (const { route } of [first, second]) route.close()
  await commit('Paid')
  t.same([state.reads, router.endOf(1).throughIndex], [3, 4], 'a partition without readers is not read')
})

t.test('a new reader does not make the others skip the entries that are being fetched', async t => {
  const { commit, subscribe } = setUp({ isLocal: false })
  const { seen, route } = subscribe('Paid')
  const committing = commit('Paid')
  subscribe('Sent')
  t.equal(route.skip(1, 0), 0)
  await committing
  t.same(seen, ['0-1:1'])
})

t.test('a partition that becomes known later is routed to its own readers', async t => {
  const { commit, subscribe, source } = setUp()
  const { heads } = source
  source.heads = () => new Map()
  const [all, own, other] = [undefined, 1, 2].map(partition => subscribe('Paid', { partition }))
  source.heads = heads
  await commit('Paid')
  t.same([all.seen, own.seen, other.seen], [['0-1:1'], ['0-1:1'], []])
})

for (const [problem, reads] of Object.entries({
  'a failed local read': {
    readLocal() {
      throw new Error('the page is damaged')
    },
  },
  'a fetch without progress': { fetch: async () => ({ events: [], throughIndex: 0 }) },
}))
  t.test(`${problem} is a gap`, async t => {
    const { commit, subscribe, source } = setUp({ isLocal: false })
    const { seen } = subscribe('Paid')
    Object.assign(source, reads)
    await commit('Paid')
    t.same(seen, ['1-1:'])
  })

t.test('the table of kinds starts over after 10,000 kinds', async t => {
  let asked = 0
  const table = new KindTable(() => [++asked])
  const get = type => table.get({ aggregateType: 'order', type: `Type${type}` })
  for (let type = 1; type <= 10_000; type += 1) get(type)
  t.same([1, 10_001, 1, 10_001].flatMap(get), [1, 10_001, 10_002, 10_001])
})

t.test('a routed range ends between commands, and a command that exceeds a page is a gap', async t => {
  const { commit, subscribe, source } = setUp()
  const { readLocal } = source
  // Pages have three entries. Entries 3 to 4 are one command, and so are 5 to 8.
  source.readLocal = (partition, afterIndex) => {
    const events = readLocal(partition, afterIndex).events.slice(0, 3)
    const marked = events.map(event =>
      [3, 5, 6, 7].includes(event.index) ? { ...event, isWithNext: true } : event,
    )
    return { events: marked, throughIndex: afterIndex + events.length }
  }
  const { seen } = subscribe('Paid')
  await commit(...Array(8).fill('Paid'))
  t.strictSame(seen, ['0-2:1,2', '2-4:3,4', '8-8:'])
})
