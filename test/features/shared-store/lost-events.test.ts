// A shared store loses its newest events, as after a failover to a lagging standby. Every reader that has seen them must notice.

import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createMemorySharedStore, createSharedMemory } from '../../../src/store/memory/memory-shared-store.ts'
import { counter } from '../../support/counter.ts'
import { loseEntries } from '../../support/lose-entries.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { readModelsOnDisk } from '../queries/read-models-on-disk.ts'

const total = defineQuery({
  name: 'total',
  init: db => void db.exec('create table if not exists total (id text primary key, sum integer not null)'),
  handle(id, events, { db }) {
    const add = db.prepare(
      'insert into total values (?, ?) on conflict do update set sum = sum + excluded.sum',
    )
    for (const { data } of events) add.run(id, (data as { by: number }).by)
  },
  answer: { of: (db, { id }) => db.prepare('select sum from total where id = ?').pluck().get(id) ?? 0 },
})

const add = (node: NodeApi, id: string, by: number) =>
  node.execute('counter', id, { type: 'Add', data: { by } }, { timeoutMs: 30_000 })

t.test('queries are rebuilt, subscriptions end, and aggregates continue from the remaining events', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const ports = readModelsOnDisk(t)
    const start = () =>
      world.start(
        'a',
        {
          partitions: 1,
          aggregates: [counter],
          queries: [total],
          store: createMemorySharedStore({ memory }),
        },
        {},
        ports,
      )
    const node = await start()
    const sum = (id: string) => node.query('total', 'of', { id })
    const subscription = node.subscribe({ from: 'now' })
    let read = 0
    const ended = (async () => {
      for await (const { sequence } of subscription) read = sequence
    })()
    for (const by of [1, 2, 4, 8]) await add(node, 'a', by)
    await world.until(async () => (await sum('a')) === 15, 'the query has seen them')
    await world.until(() => read === 4, 'and so has the subscription')

    loseEntries(memory, 1, 2)
    await t.rejects(ended, { code: 'HISTORY_TRUNCATED', details: { keptIndex: 2, lostIndex: 4 } })
    t.match(await add(node, 'a', 16), { type: 'accepted', sequence: 3 })
    await world.until(async () => (await sum('a')) === 19, 'the query has seen what is there')
    t.match(await node.status(), {
      queries: [{ state: 'running', building: null }],
      problems: [
        /^the store lost entries 3 to 4 of partition 1, with counter\/a\/3, counter\/a\/4, detected at /,
      ],
    })
    await world.stop('a')

    loseEntries(memory, 1, 1)
    const store = createMemorySharedStore({ memory })
    await store.open({ scope: 'default', partitions: 1 })
    const added = { type: 'Added', version: 1, data: '{"by":32}' }
    const place = {
      partition: 1,
      aggregate: { type: 'counter', id: 'a' },
      metadata: '{}',
      timeMs: world.clock.wallTime(),
    }
    for (const expectedSequence of [1, 2, 3])
      await store.append([{ ...place, expectedSequence, commandId: `${expectedSequence}`, events: [added] }])
    const again = await start()
    await world.until(
      async () => (await again.query('total', 'of', { id: 'a' })) === 97,
      'what was lost while it was stopped is noticed, too',
    )
  }),
)

t.test('handlers and processes stop until an operator resumes them, also after a restart', t =>
  onVirtualTime(t, async world => {
    const memory = createSharedMemory()
    const handled: number[] = []
    const mails = defineHandler({
      name: 'mails',
      filter: { aggregateTypes: ['counter'] },
      handle: event => void (event.aggregate.id === 'a' && handled.push((event.data as { by: number }).by)),
    })
    const mirror = defineProcess<object>({
      name: 'mirror',
      emptyState: {},
      correlate: ({ aggregate }) => (aggregate.id === 'a' ? 'a' : null),
      react: (_, event) => [send('counter', 'mirrored', { type: 'Add', data: event.data })],
    })
    const start = () =>
      world.start('a', {
        partitions: 1,
        aggregates: [counter],
        handlers: [mails],
        processes: [mirror],
        store: createMemorySharedStore({ memory }),
      })
    const areAll = async (node: NodeApi, state: string): Promise<boolean> =>
      (await node.status()).reactions.every(reaction => reaction.state === state)
    const mirrored = async (node: NodeApi): Promise<number> =>
      ((await node.loadAggregate('counter', 'mirrored')).state as { total: number }).total
    const head = (): number => memory.logs.get(1)?.length ?? 0

    const node = await start()
    await world.until(() => areAll(node, 'running'), 'they run')
    await add(node, 'a', 1)
    await world.until(
      async () => (await mirrored(node)) === 1 && handled.length === 1,
      'the first is handled',
    )
    const isNoted = () => JSON.stringify(memory.logs.get(1)?.slice(-2)).includes('process/mirror/out')
    await world.until(isNoted, 'and noted')
    const kept = head()
    await add(node, 'a', 2)
    await world.until(
      async () => (await mirrored(node)) === 3 && handled.length === 2,
      'the second is handled',
    )

    loseEntries(memory, 1, kept)
    await world.until(() => areAll(node, 'stopped'), 'they are stopped')
    await add(node, 'a', 4)
    t.match((await node.status()).problems, [
      /^the store lost entries \d+ to \d+ of partition 1, with counter\/a\/2, /,
      /^handlers or process managers are stopped on partition 1, because .* acted on: handler mails, process mirror\. glyn-node resume-reactions /,
    ])
    t.same(handled, [1, 2], 'they do nothing by themselves')
    t.equal(await mirrored(node), 1)
    await world.stop('a')

    const again = await start()
    await world.until(() => areAll(again, 'stopped'), 'the next leader finds it')
    await again.resumeReactions()
    await world.until(async () => (await mirrored(again)) === 5 && handled.at(-1) === 4, 'with what is new')
    t.same([...new Set(handled)], [1, 2, 4])
    t.match((await again.status()).reactions, [{ state: 'running', lost: [] }, { state: 'running' }])
    await world.until(isNoted, 'and noted')
    const before = head()
    await add(again, 'a', 8)
    await world.until(() => handled.at(-1) === 8, 'it goes on')
    await world.stop('a')

    loseEntries(memory, 1, before)
    const third = await start()
    await world.until(() => areAll(third, 'stopped'), 'what was lost while the node was stopped is noticed')
  }),
)
