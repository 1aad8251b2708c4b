// What one reaction reads ahead: so many rows, and of large ones fewer; and nothing is left out or cut in two. And how old what it has
// not done is.

import t from 'tap'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { silentLog } from '../../../src/core/log.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { restoresIn } from '../../../src/readers/reactions/restores.ts'
import { createReadBudget } from '../../../src/time/read-budget.ts'
import { eventually } from '../../support/eventually.ts'
import { plainEnvironment } from './plain-environment.ts'

/** Of one event and of two, in turn: entry 1 has one. */
function eventsOf(entries: number, charactersOf: (index: number) => number): readonly StoredEvent[] {
  const rows: StoredEvent[] = []
  const own = { aggregateType: 'counter', commandId: 'c', metadata: '{}' }
  for (let index = 1; index <= entries; index += 1) {
    const data = JSON.stringify('x'.repeat(charactersOf(index)))
    for (let offset = 0; offset <= (index + 1) % 2; offset += 1)
      rows.push({ ...own, index, offset, sequence: rows.length + 1, data } as StoredEvent)
  }
  return rows
}

function follow(rows: readonly StoredEvent[], before?: (row: StoredEvent) => Promise<void> | undefined) {
  const reads: { readonly limit: number; readonly performed: number }[] = []
  const performed: number[] = []
  const positions: number[] = []
  const over = new AbortController()
  const commitIndex = rows.at(-1)?.index ?? 0
  const cursor = createCursor({
    reaction: {
      key: 'handler/x',
      startFrom: 'beginning',
      lanesMax: 2,
      filter: () => ({}),
      laneOf: ({ aggregateId = '' }) => aggregateId,
      perform(row) {
        performed.push(row.sequence)
        return before?.(row)
      },
    },
    partition: 1,
    restores: restoresIn([]),
    environment: {
      ...plainEnvironment,
      clock: systemClock,
      budget: createReadBudget(systemClock, () => false),
      log: silentLog,
      store: {
        // Whole entries, as stores read them.
        readPartition(_partition: number, { afterIndex, limit }: { afterIndex: number; limit: number }) {
          reads.push({ limit, performed: performed.length })
          const rest = rows.filter(({ index }) => index > afterIndex)
          const last = rest[limit - 1]?.index ?? commitIndex
          const isCut = rest[limit]?.index === last
          const through = isCut && rest[0]?.index !== last ? last - 1 : last
          return { events: rest.filter(({ index }) => index <= through), throughIndex: through }
        },
      },
    } as unknown as ReactionEnvironment,
    position: 0,
    commitIndex: () => commitIndex,
    signal: over.signal,
    onProgress: position => void positions.push(position),
  })
  cursor.advance()
  return { cursor, reads, performed, positions, commitIndex, over }
}

t.test('large events are read a few at a time, and small ones many again', async t => {
  // Of 1.5 events an entry: 30 entries of 500 kB, and then 400 that are small.
  const rows = eventsOf(430, index => (index <= 30 ? 500_000 : 10))
  const { cursor, reads, performed, positions, commitIndex, over } = follow(rows)
  t.teardown(() => over.abort())
  await eventually(() => cursor.status().position === commitIndex, 'all is done')
  t.strictSame(
    performed,
    rows.map(({ sequence }) => sequence),
  )
  t.strictSame(
    positions,
    positions.toSorted((a, b) => a - b),
  )
  const [, second] = reads
  t.ok((second?.performed ?? 0) <= 6, `${second?.performed} large events are one page`)
  t.ok((second?.limit ?? 0) <= 6, `the next read asks for ${second?.limit}`)
  t.equal(reads.at(-1)?.limit, 100)
})

t.test('it is as late as the oldest event that is not done, however many are done behind it', async t => {
  const row = (index: number, aggregateId: string): StoredEvent =>
    ({
      index,
      offset: 0,
      sequence: index,
      aggregateId,
      timeMs: 1000 * index,
      aggregateType: 'counter',
      commandId: 'c',
      data: '',
      metadata: '',
    }) as StoredEvent
  const stuck = Promise.withResolvers<void>()
  const rows = [row(1, 'a'), row(2, 'b'), row(3, 'a'), row(4, 'a')]
  const { cursor, performed, commitIndex, over } = follow(rows, ({ aggregateId }) =>
    aggregateId === 'b' ? stuck.promise : undefined,
  )
  t.teardown(() => over.abort())
  await eventually(() => performed.length === 4, 'the others are done')
  await eventually(() => cursor.status().position === 1, 'up to the one that is not')
  t.equal(cursor.status().waitingSinceMs, 2000)
  stuck.resolve()
  await eventually(() => cursor.status().position === commitIndex, 'all is done')
  t.equal(cursor.status().waitingSinceMs, null)
})
