// Three real nodes get new code by restarts that wait for `/readyz`, while clients send commands and query every ready node.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { connect } from '../../../src/client/connect.ts'
import {
  askInWords,
  createWorkplace,
  eventually,
  type RealNode,
  runHere,
  settled,
} from '../../e2e/real-node.ts'
import { freePort } from '../../support/postgres-server.ts'

t.setTimeout(600_000)

const orders = 100
const eventsPerOrder = 10
const history = orders * eventsPerOrder
const token = 'a-token-for-this-test-only-0123456789'
const authorization = { authorization: `Bearer ${token}` }

const aggregate = (seatsMax: number): string => `
import { defineAggregate, reject } from 'glyn-node'
export default defineAggregate({
  type: 'order',
  emptyState: {},
  apply: state => state,
  handle: (_, { data }) =>
    data.seats > ${seatsMax} ? reject('too_many', 'too many seats') : Array(data.events).fill({ type: 'Ordered', data }),
})`

/** `builtAt` differs after every rebuild. */
const query = (release: string, { name = 'orders', fields = '', handle = '' } = {}): string => `
import { existsSync } from 'node:fs'
import { defineQuery } from 'glyn-node'
import order from '../aggregates/order.js'
export default defineQuery({
  name: '${name}', ${fields}
  filter: { aggregates: [order] },
  init(db) {
    db.exec('create table if not exists orders (id text primary key, old integer)')
    db.exec('create table if not exists built as select ' + Date.now() + ' as at')
  },
  handle(id, events, { db }) {
    ${handle}
    for (const event of events) db.prepare('insert into orders values (?, ?)').run(event.id, Number(id.startsWith('old')))
  },
  answer: {
    summary: db => ({ release: '${release}', ...db.prepare('select total(old) as old, (select at from built) as builtAt from orders').get() }),
  },
})`

interface Summary {
  readonly release: string
  readonly old: number
  readonly builtAt: number
}

t.test('a rolling deployment', async t => {
  const place = createWorkplace()
  t.teardown(place.close)
  // While this file exists, a build cannot get past one old order.
  const holdFile = join(place.folder, 'hold')
  const holding = `if (id === 'old-50' && existsSync(${JSON.stringify(holdFile)})) throw new Error('held')`
  // While this file exists, a build takes minutes.
  const crawlFile = join(place.folder, 'crawl')
  const slow = `if (id.startsWith('old'))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, existsSync(${JSON.stringify(crawlFile)}) ? 1000 : 15)`
  const throwing = `if (id === 'old-50') throw new Error('cannot read an old order')`
  const second = query('second', { handle: `${holding}; ${slow}` })
  const releases = {
    first: [8, { orders: query('first') }],
    second: [4, { orders: second }],
    throwing: [4, { orders: query('throwing', { handle: throwing }) }],
    parking: [4, { orders: query('parking', { handle: throwing, fields: `onError: 'park', attempts: 1,` }) }],
    added: [4, { orders: second, added: query('added', { name: 'added', handle: holding }) }],
  } as const
  for (const [release, [seatsMax, queries]] of Object.entries(releases)) {
    for (const kind of ['aggregates', 'queries'])
      mkdirSync(join(place.folder, release, kind), { recursive: true })
    writeFileSync(join(place.folder, release, 'aggregates/order.js'), aggregate(seatsMax))
    for (const [name, text] of Object.entries(queries))
      writeFileSync(join(place.folder, release, `queries/${name}.js`), text)
  }
  writeFileSync(join(place.folder, 'token'), token, { mode: 0o600 })

  const names = ['a', 'b', 'c']
  const ports = new Map<string, { http: number; mesh: number }>()
  for (const name of names) ports.set(name, { http: await freePort(), mesh: await freePort() })
  const urlOf = (name: string): string => `http://127.0.0.1:${ports.get(name).http}`
  const nodes = new Map<string, RealNode>()
  async function deploy(name: string, release: keyof typeof releases): Promise<void> {
    await nodes.get(name)?.kill('SIGTERM')
    const { http, mesh } = ports.get(name)
    const flags = [
      ['--config', join(place.folder, release)],
      ['--http', `127.0.0.1:${http}`],
      ['--http-token-file', join(place.folder, 'token')],
      ['--listen', `/ip4/127.0.0.1/tcp/${mesh}`],
      ['--partitions', '4'],
      name === 'a' ? [] : ['--bootstrap', `127.0.0.1:${ports.get('a').mesh}`],
    ]
    nodes.set(name, await place.start(name, flags.flat()))
  }
  const get = (name: string, path: string, headers = {}) =>
    fetch(`${urlOf(name)}${path}`, { headers: { ...authorization, ...headers } })
  const isReady = async (name: string): Promise<boolean> =>
    (await (await get(name, '/readyz')).json()).status === 'ready'
  const untilReady = (name: string) => eventually(() => isReady(name), `${name} is ready`)
  const summaryOn = async (name: string) =>
    (await (await get(name, '/v1/queries/orders/summary')).json()) as Summary
  const statusOn = (name: string) => askInWords(['status', '--data-dir', nodes.get(name).dataDir])

  for (const name of names) await deploy(name, 'first')
  await settled(nodes.get('a'), 3)
  const client = await connect(names.map(urlOf), { token })
  t.teardown(() => client.close())
  const order = (id: string, data: object) =>
    client.execute('order', id, { type: 'Order', data }, { timeoutMs: 60_000 })
  await Promise.all(
    Array.from({ length: orders }, (_, n) => order(`old-${n}`, { seats: 8, events: eventsPerOrder })),
  )
  for (const name of names)
    await eventually(async () => (await summaryOn(name)).old === history, `${name} has caught up`)

  const answers: Summary[] = []
  const failures: unknown[] = []
  let commands = 0
  let isOver = false
  let restarts = 0
  /** The node that is being restarted. */
  let restarting: string | undefined
  async function repeat(action: (turn: number) => Promise<void>): Promise<void> {
    for (let turn = 0; !isOver; turn += 1, await sleep(40)) await action(turn)
  }
  const load = Promise.all([
    repeat(async turn => {
      const outcome = await order(`new-${turn}`, { seats: 1, events: 1 }).catch(error => error)
      if (outcome.type === 'accepted') commands += 1
      else failures.push(outcome)
    }),
    repeat(async turn => {
      const name = names[turn % names.length]
      const restartsBefore = restarts
      try {
        if (await isReady(name)) {
          const summary = await summaryOn(name)
          if (!('old' in summary)) throw new Error(JSON.stringify(summary))
          answers.push(summary)
        }
      } catch (error) {
        // Only a node that was down during the request may fail it.
        if (restarting !== name && restarts === restartsBefore) failures.push(error)
      }
    }),
  ])
  async function stopLoad(): Promise<void> {
    isOver = true
    await load
  }
  t.teardown(stopLoad)
  async function restart(name: string, release: keyof typeof releases): Promise<void> {
    restarting = name
    await deploy(name, release)
    restarts += 1
    restarting = undefined
  }

  await t.test('a changed rule and a changed query reach every node', async t => {
    for (const name of names) {
      writeFileSync(holdFile, '')
      await restart(name, 'second')
      t.match(await summaryOn(name), { release: 'first', old: history }, 'the stored version answers')
      t.equal((await get(name, '/readyz')).status, 503)
      rmSync(holdFile)
      await untilReady(name)
      t.match(await summaryOn(name), { release: 'second', old: history })
    }
    t.match(await order('large', { seats: 8, events: 1 }), { type: 'rejected', code: 'too_many' })
  })

  await t.test('status names a rebuild on any member', async t => {
    await eventually(async () => /every query keeps up/.test(await statusOn('b')), 'the cluster is healthy')
    const before = await summaryOn('a')
    writeFileSync(crawlFile, '')
    const rebuilding = runHere(['queries', 'rebuild', 'orders', '--data-dir', nodes.get('a').dataDir])
    await eventually(
      async () => /query orders is being built on node a/.test(await statusOn('b')),
      'b notes it',
    )
    for (const name of ['a', 'b']) t.notMatch(await statusOn(name), /every query keeps up/)
    t.ok(await isReady('a'))
    rmSync(crawlFile)
    await rebuilding
    await eventually(async () => (await summaryOn('a')).builtAt !== before.builtAt, 'the rebuild ends')
  })

  for (const [release, problem] of [
    ['throwing', /query orders: its new version is stalled: .*cannot read an old order/],
    ['parking', /query orders: its new version cannot take over: it has parked 1 entry/],
  ] as const)
    await t.test(`a ${release} query stops the rollout, and a rollback needs no rebuild`, async t => {
      const before = await summaryOn('a')
      await restart('a', release)
      await eventually(async () => problem.test(await statusOn('b')), `status reports ${problem}`)
      const seen = commands
      await eventually(async () => commands > seen + 40, 'commands continue')
      t.equal((await get('a', '/readyz')).status, 503)
      t.strictSame(await summaryOn('a'), before, 'the stored version answers')
      await restart('a', 'second')
      await untilReady('a')
      t.strictSame(await summaryOn('a'), before, 'it is the same read model')
    })

  await t.test('clients ask another node while a new query is built on theirs', async t => {
    await restart('b', 'added')
    await untilReady('b')
    await restart('c', 'added')
    await untilReady('c')
    writeFileSync(holdFile, '')
    await restart('a', 'added')
    // A start waits only three seconds for queries, and a query that is still loading reports no progress.
    await eventually(async () => {
      const queries = await (await get('a', '/v1/queries')).json()
      return queries.some(({ name, incomplete }) => name === 'added' && incomplete !== undefined)
    }, 'the new query is being built')
    const path = '/v1/queries/added/summary'
    const refused = await get('a', `${path}?timeoutMs=300`)
    t.match(await refused.json(), {
      error: { code: 'QUERY_LAGGING', details: { building: { done: Number } } },
    })
    const partial = (await (await get('a', path, { 'glyn-partial': 'true' })).json()) as Summary
    t.ok(partial.old < history, 'the header asks for the partial answer')
    const asParameter = await get('a', `${path}?timeoutMs=300&partial=true`)
    t.equal(asParameter.status, refused.status, 'the query string belongs to the question')

    const onA = ['--data-dir', nodes.get('a').dataDir, '--json']
    for (const words of [
      ['query', 'added', 'summary'],
      ['sql', 'added', 'select count(*) from orders'],
    ]) {
      t.match(await runHere([...words, ...onA, '--timeout', '1s']), {
        code: 1,
        stderr: /added is failing: held/,
      })
      t.match(await runHere([...words, ...onA, '--stale', '--timeout', '1s']), {
        code: 4,
        stderr: /still being built/,
      })
      t.match(await runHere([...words, ...onA, '--partial']), { code: 0 })
    }
    for (const targets of [names.map(urlOf), [`127.0.0.1:${ports.get('a').mesh}`]]) {
      const other = await connect(targets, targets.length > 1 ? { token } : {})
      const answer = await other
        .query('added', 'summary', {}, { timeoutMs: 30_000 })
        .finally(() => other.close())
      t.match(answer, { old: history }, `a client of ${targets[0]}`)
    }
  })

  await stopLoad()
  t.strictSame(failures, [], `none of ${commands} commands and ${answers.length} questions failed`)
  t.strictSame(
    answers.filter(({ old }) => old !== history),
    [],
    'no answer was partial',
  )
  t.strictSame([...new Set(answers.map(({ release }) => release))], ['first', 'second'])
})
