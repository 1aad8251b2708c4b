// A store that lost its newest entries gives their indexes to new ones. Readers notice it by the entry that they read last.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createMemorySharedStore, createSharedMemory } from '../../src/store/memory/memory-shared-store.ts'
import { createSharedLog, type ReadEntry, type Truncation } from '../../src/store/shared-log.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { loseEntries } from '../support/lose-entries.ts'
import { binding, deposit } from './shared-appends.ts'

const { partition } = deposit('a', 0, 'c')

async function start() {
  const memory = createSharedMemory()
  const store = createMemorySharedStore({ memory })
  await store.open(binding)
  const clock = createManualClock()
  return {
    memory,
    clock,
    /** What a node knows that is started now. */
    create(newestRead: ReadonlyMap<number, ReadEntry> = new Map()) {
      const truncations: Truncation[] = []
      const log = createSharedLog({
        store,
        clock,
        log: silentLog,
        partitions: () => [1, 2, 3, 4],
        newestRead,
        onHead() {},
        onTruncated: truncation => void truncations.push(truncation),
      })
      return {
        ...log,
        truncations,
        /** As a node does it each second. */
        async look(seconds: number) {
          for (let second = 0; second < seconds; second += 1) {
            log.poll()
            await clock.advance(1000)
          }
        },
      }
    },
    /** Entries `from` to `through`, one event each. */
    async write(from: number, through: number, run = 'first') {
      for (let number = from; number <= through; number += 1)
        await store.append([deposit('a', number - 1, `${run} ${number}`)])
    },
  }
}

const lost = (index: number) => ({ code: 'HISTORY_TRUNCATED', details: { partition, index } })

t.test('a reader continues after the entry that it read last, unless another one is there', async t => {
  const { memory, create, write } = await start()
  await write(1, 8)
  const log = create()
  const first = await log.read(partition, { afterIndex: 0, limit: 5 })
  t.strictSame([first.rows.length, first.last.index], [5, 5])
  const { last } = await log.read(partition, { afterIndex: 5, limit: 5, last: first.last })
  t.equal(last.index, 8)
  await t.rejects(log.read(partition, { afterIndex: 8, limit: 5 }), { code: 'UNAVAILABLE' }, 'nothing more')

  loseEntries(memory, partition, 4)
  await write(5, 10, 'second')
  const other = create()
  await t.rejects(other.read(partition, { afterIndex: 8, limit: 5, last }), lost(8))
  t.equal((await other.read(partition, { afterIndex: 8, limit: 5 })).last.index, 10, 'it remembered nothing')
  t.strictSame(other.truncations, [], 'what a reader remembers is its own')

  await t.rejects(log.read(partition, { afterIndex: 8, limit: 5 }), { code: 'UNAVAILABLE' })
  t.match(
    log.truncations,
    [
      {
        partition,
        keptIndex: 4,
        lostIndex: 8,
        events: [5, 6, 7, 8].map(sequence => `bank_account/a/${sequence}`),
      },
    ],
    'the node remembers it, too',
  )
  t.equal(log.headOf(partition), 10)
  t.equal((await log.read(partition, { afterIndex: 4, limit: 50 })).rows.length, 6)
})

t.test('a loss is noticed without a reader', async t => {
  const { memory, create, write } = await start()
  await write(1, 8)
  const log = create()
  await log.read(partition, { afterIndex: 0, limit: 50 })

  loseEntries(memory, partition, 6)
  await log.look(1)
  t.match(log.truncations, [{ keptIndex: 6, lostIndex: 8 }])
  t.equal(await log.verify(partition), 6)

  await write(7, 8, 'second')
  await log.read(partition, { afterIndex: 6, limit: 50 })
  loseEntries(memory, partition, 5)
  await write(6, 9, 'third')
  await log.look(4)
  t.match(log.truncations.slice(1), [{ keptIndex: 5, lostIndex: 8 }], 'also when the partition is no shorter')
})

t.test('entries that were only heard of are missed, too', async t => {
  const { memory, create, write } = await start()
  await write(1, 8)
  const log = create()
  await log.refresh()
  loseEntries(memory, partition, 6)
  await log.look(1)
  t.match(log.truncations, [{ keptIndex: 6, lostIndex: 8, events: [] }])
})

t.test('a node that was stopped meanwhile notices it when it starts', async t => {
  const { memory, clock, create, write } = await start()
  await write(1, 8)
  const before = create()
  await before.read(partition, { afterIndex: 0, limit: 50 })
  await clock.advance(60_000)
  loseEntries(memory, partition, 3)
  await write(4, 12, 'second')
  const log = create(before.newestRead())
  t.equal(await log.verify(partition), 12)
  t.match(log.truncations, [{ lostIndex: 8, knownMs: 1_700_000_000_000 }])
  t.equal(log.truncationOf(partition), log.truncations[0])
})

t.test('an entry that fills a page is no end', async t => {
  const { memory, create } = await start()
  const store = createMemorySharedStore({ memory })
  await store.open(binding)
  for (const number of [0, 1, 2])
    await store.append([deposit('a', number * 1000, `${number}`, { events: 1000 })])
  const { rows } = await create().read(partition, { afterIndex: 1, limit: 1 })
  t.equal(rows[0]?.index, 2)
})

t.test('one aggregate is read along its own stream, from any place and in whole entries', async t => {
  const { memory, create, write } = await start()
  const store = createMemorySharedStore({ memory })
  await store.open(binding)
  const neighbour = Array.from({ length: 50 }, (_, n) => `b${n}`).find(
    id => deposit(id, 0, 'c').partition === partition,
  )
  const sequences = new Map<string, number>()
  for (let number = 0; number < 40; number += 1) {
    const id = number % 3 === 0 ? 'a' : (neighbour ?? '')
    const before = sequences.get(id) ?? 0
    const events = 1 + (number % 4)
    sequences.set(id, before + events)
    await store.append([deposit(id, before, `${number}`, { events })])
  }
  const log = create()
  await log.refresh()
  const all = (
    await store.readStream({ type: 'bank_account', id: 'a' }, { fromSequence: 1, limit: 1000 })
  ).map(({ index, sequence }) => ({ index, sequence }))
  for (const limit of [1, 3, 7, 100]) {
    for (let from = 0; from < 40; from += 3) {
      for (const fromSequence of [1, 20]) {
        const filter = { aggregateTypes: ['bank_account'], aggregateId: 'a', fromSequence }
        const found: typeof all = []
        let afterIndex = from
        for (let page = 0; page < 40 && afterIndex < 40; page += 1) {
          const { rows, last } = await log.read(partition, { afterIndex, limit, filter })
          found.push(...rows.map(({ index, sequence }) => ({ index, sequence })))
          afterIndex = last.index
        }
        const wanted = all.filter(({ index, sequence }) => index > from && sequence >= fromSequence)
        t.strictSame(found, wanted, `${limit} at a time after ${from}, from sequence ${fromSequence}`)
      }
    }
  }

  const filter = { aggregateTypes: ['bank_account'], aggregateId: 'a' }
  loseEntries(memory, partition, 30)
  memory.streams.clear()
  await write(1, 20, 'second')
  await t.rejects(log.read(partition, { afterIndex: 40, limit: 5, filter }), { code: 'UNAVAILABLE' })
  t.match(log.truncations, [{ partition, lostIndex: 40 }], 'a loss is noticed')
})
