// One list shows the failures of all readers in the cluster. Each can be retried, parked or dropped from any node.

import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { deadLetterOwners } from '../../../src/api/readers/dead-letters.ts'
import type { Failure, FailureKind } from '../../../src/api/readers/failures-api.ts'
import { defineAggregate, reject } from '../../../src/core/aggregate/aggregate.ts'
import { createFailuresApi } from '../../../src/features/dead-letters/failures-api.ts'
import { mergeOwners } from '../../../src/features/dead-letters/merge-failures.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createReadBudget } from '../../../src/time/read-budget.ts'
import { membersOver, viewOver } from '../../support/reader-stubs.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  events: ['Placed'],
  handle: (_, command: { readonly type: 'Place'; readonly data: object }) => ({
    type: 'Placed',
    data: command.data,
  }),
  apply: state => state,
})

const failuresOf = async (node: GlynNode, kind: FailureKind, name: string): Promise<readonly Failure[]> => {
  const { owners } = await node.failures.list()
  return owners.find(one => one.kind === kind && one.name === name)?.failures ?? []
}

t.test(
  'failures of queries, handlers, processes and consumers are listed, retried, parked and dropped alike',
  t =>
    onVirtualTime(t, async world => {
      const wrong = (id: string): void => {
        if (id === 'typo') throw new Error('no such article')
      }
      const seen: string[] = []
      const reacted: string[] = []
      const node = await world.start('a', {
        partitions: 1,
        aggregates: [order],
        queries: [
          defineQuery({
            name: 'list',
            init: db => db.exec('create table if not exists seen (id text)'),
            handle(id, _, { db }) {
              wrong(id)
              db.prepare('insert into seen values (?)').run(id)
            },
            answer: { all: db => db.prepare('select id from seen order by id').pluck().all() },
          }),
        ],
        handlers: [
          defineHandler({
            name: 'mail',
            startFrom: 'beginning',
            onError: 'retry',
            async handle({ aggregate: { id } }) {
              wrong(id)
              seen.push(id)
            },
          }),
        ],
        processes: [
          defineProcess({
            name: 'ship',
            startFrom: 'beginning',
            onError: 'retry',
            correlate: ({ aggregate: { id } }) => id,
            emptyState: {},
            react(_, { aggregate: { id } }) {
              wrong(id)
              reacted.push(id)
            },
          }),
        ],
      })
      await node.consumers.create('billing', { from: 'start' })
      for (const id of ['typo', 'a', 'b', 'c']) await node.execute(order, id, { type: 'Place', data: {} })
      const billed: string[] = []
      const ending = new AbortController()
      const consuming = node.consume(
        'billing',
        async ({ aggregate: { id } }) => {
          wrong(id)
          billed.push(id)
        },
        { signal: ending.signal },
      )

      for (const [kind, name, done] of [
        ['query', 'list', async () => (await node.query('list', 'all', {})) as readonly string[]],
        ['handler', 'mail', async () => seen],
        ['process', 'ship', async () => reacted],
        ['consumer', 'billing', async () => billed],
      ] as const) {
        const isFailing = async (): Promise<boolean> => (await failuresOf(node, kind, name)).length > 0
        await world.until(isFailing, `${kind} fails`)
        const [failure] = await failuresOf(node, kind, name)
        t.match(failure, {
          state: 'failing',
          event: 'order/typo/1',
          what: 'Placed',
          message: /no such article/,
          aggregate: { type: 'order', id: 'typo' },
          behind: kind === 'process' ? [] : [{ type: 'order', aggregates: 3 }],
        })
        const entry = failure?.entry ?? ''
        t.match(await node.failures.retry({ kind, name, of: entry }), { handled: 1, failed: [], silent: [] })
        await world.until(isFailing, `${kind} fails again`)
        await world.until(
          async () => (await node.failures.park({ kind, name, of: 'typo' }).catch(() => null)) !== null,
          `${kind}: it is put aside`,
        )
        await world.until(async () => (await done()).toSorted().join(' ') === 'a b c', `${kind} goes on`)
        const isAside = async (): Promise<boolean> =>
          (await failuresOf(node, kind, name)).map(({ state, event }) => `${state} ${event}`).join() ===
          'failed order/typo/1'
        await world.until(isAside, `${kind}: it is on the list`)
        t.match(await node.failures.drop({ kind, name, of: 'typo' }), { dropped: 1 })
        await world.until(
          async () => (await failuresOf(node, kind, name)).length === 0,
          `${kind}: it is gone`,
        )
      }
      await t.rejects(node.failures.retry({ kind: 'query', name: 'list', of: 'typo' }), {
        code: 'ENTITY_NOT_FOUND',
      })
      await t.rejects(node.failures.retry({ kind: 'sql' as never, name: 'list', of: 'typo' }), {
        message: 'kind is "sql"; allowed: query, handler, process, consumer',
      })
      ending.abort()
      await consuming
    }),
)

t.test('each node has read models of its own: an entry that failed on several of them is one', t => {
  const failure = (entry: string, state: Failure['state'], time: string): Omit<Failure, 'nodes'> => ({
    entry,
    state,
    time,
    event: null,
    aggregate: { type: 'order', id: entry },
    what: 'Placed',
    attempts: 1,
    message: 'no',
    stack: null,
    behind: [],
  })
  const first = failure('1:1', 'failed', '2026-01-01')
  const second = failure('1:2', 'failing', '2026-01-02')
  const query = { kind: 'query', name: 'list' } as const
  const merged = mergeOwners(
    [
      { node: 'a', owners: [{ ...query, total: 1, failures: [first] }] },
      { node: 'b', owners: [{ ...query, total: 2, failures: [first, second] }] },
      { node: null, owners: [{ kind: 'process', name: 'ship', total: 1, failures: [first] }] },
    ],
    10,
  )
  t.match(merged, [
    {
      ...query,
      total: 2,
      failures: [
        { entry: '1:2', nodes: ['b'] },
        { entry: '1:1', nodes: ['a', 'b'] },
      ],
    },
    { kind: 'process', total: 1, failures: [{ entry: '1:1', nodes: [] }] },
  ])
  t.end()
})

t.test('the list of a query says which nodes have put aside what, and who did not answer', async t => {
  const failure = (entry: string, nodes: readonly string[], state: Failure['state']): Failure => ({
    entry,
    nodes,
    state,
    time: '2026-01-01',
    event: `order/${entry}/1`,
    what: 'Placed',
    aggregate: { type: 'order', id: entry },
    attempts: 1,
    message: 'no',
    stack: null,
    behind: [],
  })
  const failures = [
    failure('1:1', ['a', 'b'], 'failed'),
    failure('1:2', ['b'], 'failed'),
    failure('1:3', ['b'], 'failing'),
  ]
  const { event: _, nodes: __, behind: ___, ...known } = failure('1:1', [], 'failed')
  const own = { ...known, events: [{ id: 'order/1:1/1', type: 'Placed' }] }
  const node = {
    queries: { parked: async () => ({ counts: { failed: 1, held: 0 }, entries: [own] }) },
    failures: {
      list: async () => ({
        owners: [
          { kind: 'query', name: 'list', total: 3, failures },
          { kind: 'query', name: 'only failing', total: 1, failures: failures.slice(2) },
        ],
        silent: ['c'],
      }),
    },
  } as unknown as GlynNode
  const { query } = deadLetterOwners
  const list = await query.list(node, 'list', {})
  t.match(list.json, { elsewhere: [{ entry: '1:2' }], silent: ['c'] })
  t.match(list, { isSpread: true, silent: ['c'] })
  t.same(
    list.letters.map(({ entry, nodes }) => ({ entry, nodes })),
    [
      { entry: '1:1', nodes: ['a', 'b'] },
      { entry: '1:2', nodes: ['b'] },
    ],
  )
  t.same(await query.waiting(node), { names: ['list'], silent: ['c'] })
})

t.test('the reason for a rejection survives a restart', t =>
  onVirtualTime(t, async world => {
    const picky = defineAggregate({
      type: 'picky',
      emptyState: {},
      events: ['Done'],
      handle: () => reject('never', 'it does nothing'),
      apply: state => state,
    })
    const start = () => world.start('a', { partitions: 1, aggregates: [picky] })
    const before = await start()
    await before.execute('picky', 'a', { type: 'Do', data: {} })
    await world.stop('a')
    const node = await start()
    t.match((await node.explain('picky', 'a')).refusals, [{ command: 'Do', message: 'it does nothing' }])
  }),
)

t.test('commands have their turn while a long history is looked through for what waits', async t => {
  const head = 4_000_000
  let pages = 0
  let turns = 0
  const api = createFailuresApi({
    members: membersOver('a'),
    memberContacts: { isThere: () => true },
    clock: systemClock,
    closed: new AbortController().signal,
    state: () => ({ nodes: new Map([['a', { peerId: 'a', name: 'a', state: 'active' }]]) }) as never,
    upcaster: { renamed: new Map() },
    readBudget: createReadBudget(systemClock, () => false),
    feed: {
      heads: () => new Map([[1, head]]),
      async read(_: number, { afterIndex }: { readonly afterIndex: number }) {
        pages += 1
        const event = {
          partition: 1,
          index: 1_000_000,
          aggregateType: 'order',
          aggregateId: 'a',
          type: 'Placed',
        }
        const throughIndex = Math.min(head, afterIndex + 2000)
        const isHere = afterIndex < event.index && event.index <= throughIndex
        return { events: isHere ? [event] : [], throughIndex }
      },
    } as never,
    readers: viewOver({
      queries: {
        status: () => [{ name: 'list', parked: 0, held: 0 }],
        failing: () => [
          { name: 'list', partition: 1, afterIndex: 0, attempts: 1, message: 'no', stack: null, time: '' },
        ],
      },
    }),
    node: {} as never,
    refusedCounts: async () => new Map(),
  })
  let next = setImmediate(function count() {
    turns += 1
    next = setImmediate(count)
  })
  const { owners } = await api.list()
  clearImmediate(next)
  t.match(owners, [{ name: 'list', failures: [{ entry: '1:1000000', behind: [] }] }])
  t.ok(turns > 5, `${turns} turns`)
  t.ok(pages < 1000, `${pages} pages`)
})

for (const concurrency of [undefined, 4])
  t.test(
    `a limited list has the reasons of its entries, and counts all, with concurrency ${concurrency}`,
    t =>
      onVirtualTime(t, async world => {
        const handle = ({ aggregate }): never => {
          throw new Error(`no address for ${aggregate.id}`)
        }
        const parking = { name: 'mail', startFrom: 'beginning', onError: 'park', attempts: 1 } as const
        const handlers = [defineHandler({ ...parking, ...(concurrency && { concurrency }), handle })]
        const node = await world.start('a', { partitions: 2, aggregates: [order], handlers })
        for (const id of 'abcdefghij') await node.execute('order', id, { type: 'Place', data: {} })
        await world.advance(5000)

        for (const limit of [1, 3, 8]) {
          const [{ total, failures }] = (await node.failures.list({ limit })).owners
          t.strictSame([total, failures.length], [10, limit])
          for (const { aggregate, message } of failures) t.match(message, `no address for ${aggregate.id}`)
        }
      }),
  )

t.test('a failure blocks an aggregate of another type that has the same id, but not its own', t =>
  onVirtualTime(t, async world => {
    const invoice = defineAggregate({
      type: 'invoice',
      emptyState: {},
      handle: () => ({ type: 'Sent', data: {} }),
      apply: state => state,
    })
    const mail = defineHandler({
      name: 'mail',
      handle() {
        throw new Error('no mail server')
      },
    })
    const node = await world.start('a', { partitions: 1, aggregates: [order, invoice], handlers: [mail] })
    for (const type of ['order', 'order', 'invoice'])
      await node.execute(type, '7', { type: 'Place', data: {} })
    await world.until(async () => (await failuresOf(node, 'handler', 'mail')).length > 0, 'the handler fails')
    const [{ behind }] = await failuresOf(node, 'handler', 'mail')
    t.strictSame(behind, [{ type: 'invoice', aggregates: 1 }])
  }),
)
