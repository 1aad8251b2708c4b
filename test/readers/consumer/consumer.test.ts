// One consumer in one partition: who asks gets the next events, each in order, and again until somebody says that they are done.
import t from 'tap'
import type { Outcome } from '../../../src/core/aggregate/outcome.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { silentLog } from '../../../src/core/log.ts'
import { isOutdatedKey, type StoredConsumer } from '../../../src/readers/consumer/consumer.ts'
import { createConsumerHost } from '../../../src/readers/consumer/consumer-host.ts'
import {
  type ConsumerPartition,
  createConsumerPartition,
} from '../../../src/readers/consumer/consumer-partition.ts'
import {
  changeParked,
  type ParkedChange,
  type ParkedEvent,
} from '../../../src/readers/dead-letters/parked-events.ts'
import type { PartitionReactions } from '../../../src/readers/reaction-host/partition-reactions.ts'
import { emptyCheckpoint } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpoint/checkpointer.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { restoresIn } from '../../../src/readers/reactions/restores.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { plainEnvironment } from '../reactions/plain-environment.ts'

const leaseMs = 1000

/** `a1 b1 a2+a3`: events of the aggregates a and b; those with a plus are of one command. Time passes by a second an entry. */
function historyOf(text: string): StoredEvent[] {
  return text.split(' ').flatMap((entry, place) =>
    entry.split('+').map(
      (name, offset): StoredEvent => ({
        partition: 3,
        index: place + 1,
        offset,
        aggregateType: name.startsWith('x') ? 'other' : 'thing',
        aggregateId: name.slice(0, 1),
        sequence: Number(name.slice(1)),
        type: 'Happened',
        version: 1,
        data: '{}',
        metadata: '{}',
        commandId: `c-${place}`,
        timeMs: Date.UTC(2026, 0, 1) + place * 1000,
      }),
    ),
  )
}

function lead(
  text: string,
  more: Partial<StoredConsumer> & { position?: number; parked?: readonly ParkedEvent[] } = {},
) {
  const { position, parked: before = [], ...definition } = more
  const rows = historyOf(text)
  const manual = createManualClock()
  const clock = {
    ...manual,
    soon(action: () => void) {
      const soon = setImmediate(action)
      return () => clearImmediate(soon)
    },
  }
  const over = new AbortController()
  const kept: number[] = []
  const facts = { rows, parked: before, canKeep: true, isReadable: true }
  const environment = {
    ...plainEnvironment,
    clock,
    budget: { async nextPage() {} },
    log: silentLog,
    store: {
      readPartition(_partition, { afterIndex, throughIndex, limit }) {
        if (!facts.isReadable) throw new Error('the store is away')
        const found = facts.rows.filter(({ index }) => index > afterIndex && index <= throughIndex)
        const last = found[limit - 1]?.index ?? throughIndex
        return { events: found.filter(({ index }) => index <= last), throughIndex: last }
      },
      readAggregate: ({ id }, { fromSequence, limit }) =>
        facts.rows
          .filter(({ aggregateId, sequence }) => aggregateId === id && sequence >= fromSequence)
          .slice(0, limit),
    },
    renamed: new Map([['thing', new Map([['Began', ['Happened']]])]]),
    load: async () => ({ state: facts.parked, sequence: 0 }),
    async execute(_partition, { command: { type, data } }) {
      if (type === 'Change') facts.parked = changeParked(facts.parked, data as ParkedChange)
      return {} as Outcome
    },
    places: {
      async keep(_partition, positions) {
        if (facts.canKeep) kept.push(positions['consumer/mail/1'] ?? 0)
        return facts.canKeep
      },
      kept: async () => ({}),
    },
  } as Partial<ReactionEnvironment> as ReactionEnvironment
  const known = { state: emptyCheckpoint(), part: 1, sequence: 0, lastPart: 1 }
  const consumer = createConsumerPartition({
    consumer: {
      name: 'mail',
      generation: 1,
      from: 'start',
      start: '',
      filter: { aggregateTypes: ['thing'] },
      maxAttempts: 3,
      created: '',
      ...definition,
    },
    partition: 3,
    term: 7,
    restores: restoresIn([]),
    environment,
    checkpointer: createCheckpointer({ environment, partition: 3, term: 7, known, signal: over.signal }),
    positions: position === undefined ? {} : { 'consumer/mail/1': position },
    commitIndex: () => facts.rows.at(-1)?.index ?? 0,
    signal: over.signal,
    route: { watch() {}, skip: index => index },
    onChange() {},
  })
  return { consumer, clock: manual, kept, facts, over }
}

/** What somebody gets now, `a1 b1`, with its lease. */
async function pull(consumer: ConsumerPartition, max = 100) {
  const pulled = await consumer.pull({ max, leaseMs })
  const events = pulled?.rows.map(({ aggregateId, sequence }) => `${aggregateId}${sequence}`).join(' ')
  return { events, lease: pulled?.lease ?? '', attempt: pulled?.attempt }
}

const idOf = (name: string): string => `thing/${name.slice(0, 1)}/${name.slice(1)}`

t.test('events come in order, to one at a time, and the place is stored before the answer', async t => {
  const { consumer, kept } = lead('a1 x1 b1 a2+a3 b2')
  const first = await pull(consumer, 2)
  t.match(first, { events: 'a1 b1', attempt: 1 })
  t.match(await pull(consumer), { events: undefined }, 'nobody else gets anything meanwhile')
  await consumer.settle(first.lease, { type: 'ack' })
  t.strictSame(kept, [3], 'durable when the answer comes')
  await consumer.settle(first.lease, { type: 'ack' })
  const second = await pull(consumer, 1)
  t.match(second, { events: 'a2 a3' }, 'the events of a command come together')
  await consumer.settle(second.lease, { type: 'ack', through: idOf('a2') })
  t.strictSame(kept, [3, 3], 'a place never lies within a command')
  await consumer.settle(second.lease, { type: 'nack' })
  const third = await pull(consumer)
  t.match(
    third,
    { events: 'a3 b2', attempt: 1 },
    'what was given back is no failure, and what was done is done',
  )
  await t.rejects(consumer.settle(second.lease, { type: 'ack' }), { code: 'LEASE_ENDED' })
  await t.rejects(consumer.settle(third.lease, { type: 'ack', through: idOf('a2') }), {
    code: 'INVALID_ARGUMENT',
    message: /event is "thing\/a\/2"; allowed: an event of the lease, from thing\/a\/3 to thing\/b\/2/,
  })
  await consumer.settle(third.lease, { type: 'ack' })
  t.match(await consumer.status(), { lag: 0, isLeased: false })
  t.equal(await consumer.poll(), Number.POSITIVE_INFINITY)
})

t.test('it is as late as the first event that is not done, whoever has it', async t => {
  const { consumer, clock, facts } = lead('a1 x1 b1 a2')
  const lateMs = (place: number): number => clock.wallTime() - (facts.rows[place]?.timeMs ?? 0)
  await clock.advance(Date.UTC(2026, 0, 2) - clock.wallTime())
  t.match(await consumer.status(), { lag: 4, lagMs: lateMs(0) })
  const first = await pull(consumer, 1)
  await consumer.settle(first.lease, { type: 'ack' })
  t.match(await consumer.status(), { lag: 2, lagMs: lateMs(2) }, 'events that it does not want are none')
  const second = await pull(consumer)
  t.match(await consumer.status(), { lagMs: lateMs(2) })
  await consumer.settle(second.lease, { type: 'ack' })
  t.match(await consumer.status(), { lag: 0, lagMs: 0 })
})

t.test('where places cannot be kept beside the log, and when the leadership is lost', async t => {
  const { consumer, facts, over } = lead('a1 a2')
  const { lease } = await pull(consumer, 1)
  facts.canKeep = false
  await consumer.settle(lease, { type: 'ack' })
  const next = await pull(consumer, 1)
  t.match(next, { events: 'a2' })
  over.abort()
  await t.rejects(consumer.settle(next.lease, { type: 'ack' }), { code: 'OUTCOME_UNKNOWN' })
  t.match(await pull(consumer), { events: undefined })
})

t.test(
  'a lease ends: its events are handed out one by one, and the one that ends each lease is parked',
  async t => {
    const { consumer, clock, facts } = lead('a1 b1 a2 b2')
    const first = await pull(consumer)
    t.equal(await consumer.poll(), clock.now() + leaseMs, 'who waits looks again when the lease ends')
    await clock.advance(leaseMs - 1)
    await consumer.settle(first.lease, { type: 'extend', leaseMs })
    await clock.advance(leaseMs - 1)
    t.match(await pull(consumer), { events: undefined }, 'it was extended')
    await clock.advance(1)
    const second = await pull(consumer)
    t.match(second, { events: 'a1' }, 'one alone')
    await t.rejects(consumer.settle(first.lease, { type: 'ack' }), { code: 'LEASE_ENDED' })
    await consumer.settle(second.lease, { type: 'ack' })
    for (let attempt = 1; attempt <= 3; attempt += 1) {
      t.match(await pull(consumer), { events: 'b1', attempt })
      await clock.advance(leaseMs)
      t.match(await pull(consumer), { events: attempt === 3 ? 'a2' : undefined }, 'after a pause')
      if (attempt < 3) await clock.advance(400)
    }
    t.match(facts.parked, [
      {
        event: idOf('b1'),
        attempts: 3,
        state: 'parked',
        message: /it was not acknowledged within the lease of 1000 ms/,
      },
    ])
  },
)

t.test(
  'an event that fails is tried again after growing pauses, then parked, and its aggregate waits',
  async t => {
    const { consumer, clock, facts, kept } = lead('a1 b1 a2 b2 a3 b3')
    for (const pauseMs of [100, 200, 0]) {
      const { lease, events } = await pull(consumer, 4)
      t.equal(events, pauseMs === 100 ? 'a1 b1 a2 b2' : 'b1 a2 b2 a3')
      await consumer.settle(lease, { type: 'nack', event: idOf('b1'), error: 'no ink' })
      t.match(await consumer.status(), { isRetrying: pauseMs > 0, lastError: { message: 'no ink' } })
      if (pauseMs === 0) break
      t.equal(await consumer.poll(), clock.now() + pauseMs)
      t.match(await pull(consumer), { events: undefined })
      await clock.advance(pauseMs)
    }
    t.match(facts.parked, [
      { event: idOf('b1'), sequence: 1, attempts: 3, message: 'no ink', state: 'parked' },
    ])
    t.equal(kept.at(-1), 2)
    const rest = await pull(consumer)
    t.match(rest, { events: 'a2 a3' }, 'other aggregates go on')
    t.match(await consumer.status(), { isRetrying: false, parked: 1 })
    await consumer.settle(rest.lease, { type: 'ack' })

    const is = (id: string) => (parked: ParkedEvent) => parked.event === id
    t.equal(await consumer.handleParked('retry', is('none')), 0)
    t.equal(await consumer.handleParked('retry', is(idOf('b1'))), 1)
    t.equal(await consumer.poll(), 0)
    t.match(await pull(consumer, 1), { events: 'b1', attempt: 4 })
    await clock.advance(leaseMs)
    t.equal(await consumer.handleParked('retry', is(idOf('b1'))), 1, 'who had it is gone')
    const again = await pull(consumer, 2)
    t.match(again, { events: 'b1 b2', attempt: 5 }, 'it comes again, and what was held back after it')
    t.equal(await consumer.handleParked('drop', () => true), 0, 'nobody takes it from who handles it')
    facts.rows = historyOf('a1 b1 a2 b2 a3 b3 b4 a4')
    await consumer.settle(again.lease, { type: 'nack', event: idOf('b2'), error: 'no paper' })
    t.match(await consumer.parked(), [
      { event: idOf('b2'), attempts: 1, message: 'no paper', state: 'parked' },
    ])
    const news = await pull(consumer)
    t.match(news, { events: 'a4' }, 'what comes later is held back, too')
    await consumer.settle(news.lease, { type: 'ack' })
    t.equal(await consumer.handleParked('drop', () => true), 1)
    const last = await pull(consumer)
    t.match(last, { events: 'b3 b4' }, 'what was given up does not come')
    await consumer.settle(last.lease, { type: 'ack' })
    t.match(await pull(consumer), { events: undefined })
    t.strictSame(facts.parked, [])
  },
)

t.test('whoever leads next goes on from the place, and with what is parked', async t => {
  const parked: ParkedEvent = {
    aggregate: { type: 'thing', id: 'b' },
    event: idOf('b1'),
    type: 'Happened',
    sequence: 1,
    attempts: 3,
    message: 'no',
    time: '',
    state: 'parked',
  }
  t.match(await pull(lead('a1 b1 a2 b2 a3', { position: 2, parked: [parked] }).consumer), { events: 'a2 a3' })
  t.match(await pull(lead('a1 b1 a2', { start: '2:9,3:1' }).consumer), { events: 'b1 a2' }, 'of a token')
  const from = '2026-01-01T00:00:02Z'
  t.match(await pull(lead('a1 b1 a2 b2 a3', { from }).consumer), { events: 'a2 b2 a3' }, 'of a time')
  t.match(await pull(lead('a1 b1', { from: '2027-01-01' }).consumer), { events: undefined })
  const imported = lead('a1 a2 a3 b1 b2 b3 b4 b5 b6 b7', { from })
  for (const [place, row] of imported.facts.rows.entries())
    if (row.aggregateId === 'b')
      imported.facts.rows[place] = { ...row, commandId: `glyn:past/${row.sequence}`, timeMs: 0 }
  t.match(await pull(imported.consumer), { events: /^a3 b1/ }, 'old records that came later have old times')

  // Of an export: first the events of one of its partitions, then those of another one, each from their beginning on.
  const ids = [...'abcdefghijkl'].flatMap(id => Array.from({ length: 40 }, (_, place) => `${id}${place + 1}`))
  const moved = lead(ids.join(' '), { from: '2026-01-01T00:00:39Z' })
  for (const [place, row] of moved.facts.rows.entries())
    moved.facts.rows[place] = { ...row, timeMs: Date.UTC(2026, 0, 1) + (place % 40) * 1000 }
  t.match(await pull(moved.consumer), { events: /^a40 b1 / }, 'no event since then is missed')
})

t.test('a filter holds when event types are renamed', async t => {
  const isFound = async (eventType: string): Promise<boolean> =>
    (await pull(lead('a1', { filter: { eventTypes: [eventType] } }).consumer)).events === 'a1'
  t.ok(await isFound('Happened'))
  t.ok(await isFound('Began'), 'by the name that it had when the consumer was created')
  t.notOk(await isFound('Ended'))
})

t.test('places of consumers that were removed or reset are not kept', async t => {
  const kept: string[][] = []
  const environment = {
    ...plainEnvironment,
    clock: createManualClock(),
    log: silentLog,
    places: { keep: async (_, positions) => kept.push(Object.keys(positions)) > 0, kept: async () => ({}) },
  } as Partial<ReactionEnvironment> as ReactionEnvironment
  const checkpointer = createCheckpointer({
    environment,
    partition: 3,
    term: 7,
    signal: new AbortController().signal,
    known: { state: emptyCheckpoint(), part: 1, sequence: 0, lastPart: 1 },
    kept: {
      'handler/a': 1,
      'consumer/mail/1': 1,
      'consumer/mail/3': 1,
      'consumer/gone/2': 1,
      'consumer/new/4': 1,
    },
  })
  const list = { generation: 3, byName: { mail: { name: 'mail', generation: 3 } as StoredConsumer } }
  checkpointer.forget(key => isOutdatedKey(key, list))
  checkpointer.note('handler/a', 2, { performed: 1, passed: 0 })
  await checkpointer.persist()
  t.strictSame(kept, [['handler/a', 'consumer/mail/3', 'consumer/new/4']], 'the list may lack the newest')
})

t.test('partitions take turns, whichever was led first', async t => {
  const clock = createManualClock()
  const waiting = new Map([
    [5, 3],
    [1, 0],
    [2, 3],
  ])
  const pull = (id: number) => async () => {
    const left = waiting.get(id) ?? 0
    waiting.set(id, Math.max(0, left - 1))
    return left === 0 ? undefined : { lease: String(id) }
  }
  const led = new Map(
    [...waiting.keys()].map(id => [
      id,
      { consumer: () => ({ pull: pull(id) }) } as unknown as PartitionReactions,
    ]),
  )
  const { host } = createConsumerHost({ clock, led: () => led })
  const leases: (string | undefined)[] = []
  for (let turn = 0; turn < 7; turn += 1)
    leases.push((await host.pull({} as StoredConsumer, { max: 1, leaseMs }))?.lease)
  t.strictSame(leases, ['2', '5', '2', '5', '2', '5', undefined])
  waiting.set(5, 1)
  t.match(
    await host.pull({} as StoredConsumer, { max: 1, leaseMs }),
    { lease: '5' },
    'also the last one again',
  )
})

t.test('a store that cannot be read is asked again, and the status says so', async t => {
  const { consumer, clock, facts } = lead('a1')
  facts.isReadable = false
  t.match(await pull(consumer), { events: undefined })
  t.match(await consumer.status(), { lag: 1, lastError: { message: 'the store is away' } })
  facts.isReadable = true
  t.equal(await consumer.poll(), clock.now() + 1000)
  await clock.advance(1000)
  t.match(await pull(consumer), { events: 'a1' })
})

t.test('nobody is told a place before it is known', async t => {
  const { consumer, clock, facts } = lead('a1 a2 a3', { from: '2026-01-01T00:00:02Z' })
  facts.isReadable = false
  t.match(await consumer.status(), { place: null, lastError: { message: 'the store is away' } })
  facts.isReadable = true
  await clock.advance(1000)
  t.match(await consumer.status(), { places: new Map([[3, 2]]) })
})

t.test(
  'events of one command that end each lease come one by one, and the one to blame is parked',
  async t => {
    const { consumer, clock, facts } = lead('a1+a2+a3 b1')
    t.equal((await pull(consumer, 1)).events, 'a1 a2 a3')
    await clock.advance(leaseMs)
    const first = await pull(consumer)
    t.equal(first.events, 'a1')
    await consumer.settle(first.lease, { type: 'ack' })
    for (const pauseMs of [100, 200, 0]) {
      t.equal((await pull(consumer)).events, 'a2')
      await clock.advance(leaseMs)
      const next = await pull(consumer)
      t.equal(next.events, pauseMs === 0 ? 'b1' : undefined)
      if (pauseMs === 0) await consumer.settle(next.lease, { type: 'ack' })
      await clock.advance(pauseMs)
    }
    t.match(facts.parked, [{ event: idOf('a2'), attempts: 3, state: 'parked' }])
    t.equal(await consumer.handleParked('drop', () => true), 1)
    t.equal((await pull(consumer)).events, 'a3', 'what came after it in the command is not lost')
  },
)

t.test('what was held back is not lost when an event is given up twice, nor comes again', async t => {
  const { consumer, facts, kept } = lead('b1 b2 b3', { maxAttempts: 1 })
  const { lease } = await pull(consumer, 1)
  await consumer.settle(lease, { type: 'nack', error: 'no ink' })
  t.equal((await pull(consumer)).events, undefined, 'all of it is held back')
  await consumer.handleParked('drop', () => true)
  await consumer.handleParked('drop', () => true)
  const held = await pull(consumer)
  t.equal(held.events, 'b2 b3')
  await consumer.settle(held.lease, { type: 'ack', through: idOf('b2') })
  await consumer.settle(held.lease, { type: 'ack', through: idOf('b2') })
  await consumer.settle(held.lease, { type: 'ack' })
  const next = lead('b1 b2 b3 b4', { position: kept.at(-1) ?? 0, parked: facts.parked })
  t.equal((await pull(next.consumer)).events, 'b4', 'nor from the next leader')
})
