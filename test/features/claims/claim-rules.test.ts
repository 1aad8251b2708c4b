// When a node finds out that unique values have to be reserved anew, without a cluster: it sees a log, and what is in registers.
import t from 'tap'
import type { AggregateKey, CommandEnvelope } from '../../../src/core/aggregate/command.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createClaimReservations } from '../../../src/features/claims/claim-reservations.ts'
import { defineAggregate } from '../../../src/index.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { unguarded } from '../../../src/time/code-guard.ts'

const reader = defineAggregate({
  type: 'reader',
  emptyState: {},
  handle: () => [],
  apply: state => state,
  claims: (_, id) => [`email:${id}`],
})

const isRegister = ({ type }: AggregateKey): boolean => type === 'glyn.claim'

/** One partition: `readers` begin one after the other at `from`, among other events. A page ends as those of the feed do. */
function cluster(readers: number, { from = 0, entries = readers }: { from?: number; entries?: number } = {}) {
  const ids = Array.from({ length: readers }, (_, place) => `${place}`.padStart(5, '0'))
  const registers = new Map<string, number>()
  const states = new Map<string, unknown>()
  const load = async (_: number, key: AggregateKey) =>
    isRegister(key)
      ? { state: states.get(key.id) ?? null, sequence: registers.get(key.id) ?? 0 }
      : { state: {}, sequence: 1 }
  const loadEvents = async (partition: number, key: AggregateKey, { fromSequence }) => {
    const { state, sequence } = await load(partition, key)
    const event = {
      aggregateType: key.type,
      aggregateId: key.id,
      sequence,
      type: 'Set',
      version: 1,
      timeMs: 0,
    }
    return sequence < fromSequence
      ? []
      : [{ ...event, commandId: 'c', metadata: '{}', data: JSON.stringify(state) }]
  }
  const events = ids.map((aggregateId, place) => ({
    aggregateType: 'reader',
    aggregateId,
    sequence: 1,
    index: from + place + 1,
  }))
  let left = Number.POSITIVE_INFINITY
  return {
    registers,
    ids,
    /** The node ends after so many commands. */
    endsAfter(count: number) {
      left = count
    },
    start() {
      const rules = createClaimReservations({
        clock: systemClock,
        random: Math.random,
        log: silentLog,
        aggregates: new Map([['reader', { definition: reader }]]) as never,
        store: {
          settings: () => new Map(),
          write: async () => {},
          aggregates: ({ limit }) => ids.slice(0, limit).map(id => ({ type: 'reader', id, sequence: 1 })),
        },
        feed: {
          heads: () => new Map([[1, entries]]),
          // Without a replica, the node replays the events that the leader sends.
          readableThrough: () => -1,
          async read(_partition, { afterIndex, limit }) {
            const throughIndex = Math.min(entries, afterIndex + 2000)
            const found = events.filter(({ index }) => index > afterIndex && index <= throughIndex)
            const page = found.slice(0, limit)
            return {
              events: page as never,
              throughIndex: found.length > limit ? (page.at(-1)?.index ?? 0) : throughIndex,
            }
          },
        },
        dataPartitions: () => [1],
        partitionOf: () => 1,
        router: { route: ({ here }: { here: () => unknown }) => here() } as never,
        remote: {} as never,
        host: () => ({ load, loadEvents }) as never,
        role: 'full',
        codeGuard: unguarded,
        cipher: {} as never,
        keys: { countForgotten: () => 0, destroyed: () => [] },
        mesh: { onPeerChange: () => () => {} },
        logCopy: () => ({ head: async () => entries }),
        readBudget: { nextPage: async () => {} },
        members: { method: () => ({ onAll: async () => [] }) } as never,
        state: () => ({ nodes: new Map() }) as never,
        engine: { status: () => undefined },
        registersOf: async claim => [claim],
        async send({ aggregate, command }: CommandEnvelope) {
          left -= 1
          if (left < 0) return await new Promise(() => {})
          const id = isRegister(aggregate) ? aggregate.id : `email:${aggregate.id}`
          registers.set(id, (registers.get(id) ?? 0) + 1)
          states.set(id, command.data.by ?? aggregate)
          return { type: 'accepted', events: [] } as never
        },
      })
      t.teardown(rules.stop)
      return rules
    },
  }
}

t.test('those that a log has in one place are found', async t => {
  const { start, registers, ids } = cluster(100, { from: 22_000, entries: 80_000 })
  await start().ready('reader')
  t.ok(ids.every(id => registers.get(`email:${id}`) === 1))
  await start().ready('reader')
  t.equal(registers.get('email:00000'), 1, 'once')
})

t.test('a node that ends in the middle of it leaves that to the next one', async t => {
  const { start, registers, ids, endsAfter } = cluster(1000)
  endsAfter(991)
  void start()
    .ready('reader')
    .catch(() => {})
  while (registers.size < 991) await new Promise(resolve => setImmediate(resolve))
  endsAfter(Number.POSITIVE_INFINITY)
  await start().ready('reader')
  t.ok(ids.every(id => registers.has(`email:${id}`)))
})
