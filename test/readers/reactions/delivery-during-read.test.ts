// A cursor gets events from the router and from its own reads, and must not take an event from both.
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createConcurrentCursor } from '../../../src/readers/reactions/concurrent/concurrent-cursor.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import { restoresIn } from '../../../src/readers/reactions/restores.ts'
import { createReadBudget } from '../../../src/time/read-budget.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { plainEnvironment } from './plain-environment.ts'

const common = { partition: 1, offset: 0, aggregateType: 'order', aggregateId: 'o-1', type: 'Placed' }
const rows = [1, 2].map(index => ({
  ...common,
  index,
  sequence: index,
  commandId: `c-${index}`,
  data: '{}',
  metadata: '{}',
}))

for (const create of [createCursor, createConcurrentCursor])
  t.test(`${create.name}: an event that is delivered during a read is performed once`, t =>
    onVirtualTime(t, async ({ clock, advance }) => {
      const performed: number[] = []
      const cursor = create({
        reaction: {
          key: 'handler/mails',
          lanesMax: 2,
          filter: () => ({}),
          laneOf: ({ aggregateId }) => aggregateId,
          async perform({ index }) {
            performed.push(index)
            await advance(100)
          },
        },
        environment: {
          ...plainEnvironment,
          clock,
          log: silentLog,
          budget: createReadBudget(clock, () => false),
          load: async () => ({ state: [], sequence: 0 }),
          store: {
            async readPartition(_partition, { afterIndex, throughIndex }) {
              await advance(20)
              return { events: structuredClone(rows.slice(afterIndex, throughIndex)), throughIndex }
            },
          },
        },
        partition: 1,
        listId: { owner: 'handler/mails', partition: 1 },
        restores: restoresIn([]),
        position: 0,
        commitIndex: () => rows.length,
        signal: new AbortController().signal,
        onProgress() {},
      })
      cursor.advance()
      await advance(10)
      cursor.receive({ afterIndex: 0, throughIndex: 1, events: rows.slice(0, 1) })
      await advance(1000)
      t.same(performed, [1, 2])
      t.match(cursor.status(), { position: 2, lastError: null })
    }),
  )
