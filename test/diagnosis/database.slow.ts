// What readiness, `status`, the metrics and `doctor` say if a database commits the log.
import t from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { GlynError } from '../../src/core/errors.ts'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import { checkReportedDatabase } from '../../src/offline/doctor/doctor-database.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createMetrics } from '../../src/server/metrics/metrics.ts'
import { onDatabase } from '../log-engine/database-world.ts'
import { counter } from '../support/counter.ts'
import type { World } from '../support/virtual-cluster.ts'
import { sources } from './some-sources.ts'

const options = { aggregates: [counter], partitions: 2 }
const add = (node: GlynNode, id = 'c-1') => node.execute('counter', id, { type: 'Add', data: { by: 1 } })
const untilHealthy = (world: World, node: GlynNode, withinMs = 20_000) =>
  world.until(
    async () => node.readiness().isReady && (await node.status()).problems.length === 0,
    () => `${node.peerId} is healthy: ${node.readiness().reason}`,
    { withinMs },
  )

async function scrape(world: World, node: GlynNode): Promise<string> {
  const status = await node.status({ own: true })
  return await world.outside(async () => {
    const metrics = createMetrics(() => ({ ...node, status: async () => status }))
    return (await metrics.expose().finally(metrics.close)).text
  })
}

t.test(
  'one full node is ready and healthy, and is not advised to add nodes',
  onDatabase(async (t, world) => {
    const a = await world.start('a', options)
    await untilHealthy(world, a)
    const { notes, database } = await a.status()
    t.strictSame(notes, [])
    t.strictSame(database, { location: 'memory', problem: null, oldestSnapshotMs: null })
    t.match((await a.explain('counter', 'c-1')).why, [
      /ranks/,
      /every full node caches it/,
      /preferred leader/,
    ])
  }),
)

t.test(
  'a leaving node does not warn that fewer copies remain',
  onDatabase(async (t, world) => {
    await world.start('a', options)
    const b = await world.start('b', options)
    await untilHealthy(world, b)
    const reports = []
    await b.leave({ onProgress: progress => reports.push(progress) })
    t.ok(reports.length > 0)
    t.notOk(reports.some(report => 'copiesLeft' in report))
  }),
)

t.test(
  'the last of three nodes stays ready, and a new node does not wait for its lost namesake',
  onDatabase(async (t, world) => {
    const zones = { a: 'x', b: 'y', c: 'y' }
    for (const [name, zone] of Object.entries(zones)) await world.start(name, { ...options, zone })
    const [a] = world.nodes() as [GlynNode]
    await untilHealthy(world, a)
    t.strictSame(
      (await a.status()).cluster.zones.map(({ stops }) => stops),
      [[], []],
      'the loss of a zone stops nothing',
    )
    world.wipe('b')
    world.wipe('c')
    await world.advance(8000)
    t.ok(a.readiness().isReady)
    const { problemDetails } = await a.status()
    t.strictSame(
      problemDetails.map(({ promise }) => promise),
      ['members', 'members'],
    )
    t.match(problemDetails[0]?.todo, /^start a replacement.* the same cluster secret/)
    const b = await world.start('b', options)
    await world.until(() => b.readiness().isReady, 'the new b is ready', { withinMs: 5000 })
    await untilHealthy(world, a, 70_000)
  }),
)

const denied = new GlynError('STORE_READ_ONLY', 'permission denied for table log')
for (const [kind, fault, reason, what] of [
  ['unreachable', 'fail', 'it cannot commit to the database', /cannot commit .*the connection was refused/],
  ['refused', denied, 'the database refuses its statements', /refuses .*permission denied for table log/],
  [
    'halted',
    undefined,
    'the cluster is halted, because the database has lost confirmed data',
    /halted.*entry 7 is gone/,
  ],
] as const)
  t.test(
    `a database that is ${kind} is reported with advice, until it is fixed`,
    onDatabase(async (t, world) => {
      const a = await world.start('a', options)
      await untilHealthy(world, a)
      const { tables, intercept } = world.database
      const { cluster } = tables
      const repair = intercept(() => fault)
      if (kind === 'halted') tables.cluster = cluster && { ...cluster, halt: 'entry 7 is gone' }
      await world.advance(3000)
      t.strictSame(a.readiness(), { isReady: false, reason })
      const { database, problemDetails } = await a.status()
      t.match(
        problemDetails.filter(({ what }) => !what.includes('key store')),
        [
          { promise: 'database', severity: 'critical', what, todo: /database\.md#the-/ },
          { promise: 'commands', todo: /^fix the problem of the database/ },
        ],
      )
      t.match(database && checkReportedDatabase(database), {
        state: 'failed',
        text: what,
        remedy: /database\.md#the-/,
      })
      t.strictSame((await scrape(world, a)).match(/^glyn_database_problem.* 1$/gm), [
        `glyn_database_problem{kind="${kind}"} 1`,
      ])
      repair()
      tables.cluster = cluster
      await untilHealthy(world, a)
    }),
  )

t.test('a changed server and an unreadable key store are reported with advice', async t => {
  const database = { location: 'db', problem: null, oldestSnapshotMs: null }
  t.match(problemsOf(sources({ database, isServerUnconfirmed: true, keyStoreProblem: 'no route' })), [
    { text: /handlers and activities wait.*store confirm-failover.*store adopt/ },
    { text: /cannot use the key store.*no route.*--keys-store/ },
  ])
})

t.test('a snapshot is reported after an hour, with its age', async t => {
  const database = (oldestSnapshotMs: number) => ({ location: 'db', problem: null, oldestSnapshotMs })
  t.strictSame(problemsOf(sources({ database: database(3_599_000) })), [])
  t.match(problemsOf(sources({ database: database(3_600_000) })), [{ text: /held a snapshot for .*end it/ }])
  t.match(checkReportedDatabase(database(420_000)), { state: 'ok' })
  t.match(checkReportedDatabase(database(3_600_000)), { state: 'warning', text: /heartbeats/ })
  t.match(checkReportedDatabase(database(20_000)), { state: 'ok', text: /20 s old/ })
})

t.test(
  'a broken release stays unready as long as one other node is ready',
  onDatabase(async (t, world) => {
    for (const name of ['a', 'b', 'c']) await untilHealthy(world, await world.start(name, options))
    world.kill('b')
    world.kill('c')
    await world.advance(5000)
    const failing = { name: 'letters', handle() {} }
    const d = await world.start('d', {
      ...options,
      processes: [],
      queries: [
        defineQuery({
          ...failing,
          init() {
            throw new Error('broken')
          },
        }),
      ],
    })
    await world.advance(10_000)
    t.match(d.readiness(), { isReady: false, reason: /1 of its queries/ })
    await world.stop('a')
    await world.until(() => d.readiness().isReady, 'the last node becomes ready')
  }),
)

t.test(
  'an empty node reports its progress while it fills its cache',
  onDatabase(async (t, world) => {
    const a = await world.start('a', options)
    for (const id of ['c-1', 'c-2', 'c-3', 'c-4']) await add(a, id)
    world.database.intercept(({ node, name }) =>
      node === 'b' && name === 'read' ? world.advance(1500) : undefined,
    )
    const progress: string[] = []
    await world.start('b', { ...options, onProgress: text => progress.push(text) })
    t.match(progress.join('\n'), /^filling the cache from the database: \d+ of \d+ entries \([1-9]\d %\)$/m)
  }),
)
