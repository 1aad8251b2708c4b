// `project` and `waitForProjection` through real clients.
import t from 'tap'
import { connect } from '../../../src/client/connect.ts'
import { postgresCheckpoints } from '../../../src/client/projection/postgres-checkpoints.ts'
import { waitForProjection } from '../../../src/client/projection/wait-for-projection.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { required } from '../../support/steering.ts'
import { catchUp, createMemoryDatabase, pay, startInstance, till } from './memory-database.ts'

const token = 'the-token-of-this-test-node'
const node = await createNode({
  topic: 'projections',
  dataDirectory: null,
  aggregates: [till],
  partitions: 2,
  http: { host: '127.0.0.1', port: 0, token },
})
t.teardown(() => node.close())
const url = required(node.http ?? undefined)

for (const [name, target, options] of [
  ['http', url, { token }],
  ['mesh', required(node.addresses()[0]), { lazy: true }],
] as const)
  t.test(`a program waits until its command is visible, with a client over ${name}`, async t => {
    const client = await connect(target, options)
    const database = createMemoryDatabase()
    const instance = startInstance(client, database, { name, filter: { eventTypes: [name] } })
    const first = await client.execute('till', 'ann', { type: name, data: { cents: [1, 10] } })
    await waitForProjection(database.store, name, first.token)
    t.equal(database.cents(), 11)
    const excluded = await client.execute('till', 'bob', pay(100))
    await t.resolves(
      waitForProjection(database.store, name, excluded.token),
      'an excluded command moves the checkpoint',
    )
    await client.close()
    await t.resolves(instance.running, 'closing the client ends the projection')
    t.same(instance.errors, [])

    const later = await node.execute('till', 'bob', pay(100))
    const wait = (projection: string, more = {}) =>
      waitForProjection(database.store, projection, later.token, { timeoutMs: 20, ...more })
    await t.rejects(wait(name), { code: 'QUERY_LAGGING', message: /shows its lag/ })
    await t.rejects(wait('unknown'), { code: 'QUERY_LAGGING', message: /no checkpoint/ })
    await t.rejects(wait(name, { signal: AbortSignal.abort() }), { name: 'AbortError' })
    await t.rejects(waitForProjection(database.store, name, later as never), { code: 'INVALID_ARGUMENT' })
  })

t.test('an access token needs the name of the projection and the events of its filter', async t => {
  const created = await node.tokens.create('reports', { may: ['consume revenue', 'events till'] })
  const client = await connect(url, { token: created.token })
  t.teardown(() => client.close())
  const filter = { aggregateTypes: ['till'] }
  await t.rejects(catchUp(client, createMemoryDatabase()), { code: 'FORBIDDEN' })
  await t.rejects(catchUp(client, createMemoryDatabase(), { name: 'other', filter }), { code: 'FORBIDDEN' })
  await t.resolves(catchUp(client, createMemoryDatabase(), { filter }))
})

t.test('postgresCheckpoints refuses what is not a pool, and an invalid table name', async t => {
  t.throws(() => postgresCheckpoints('postgres://localhost' as never), { message: /needs a Pool/ })
  t.throws(() => postgresCheckpoints({ connect() {} } as never, { table: 'a b' }), {
    message: /table is "a b"/,
  })
})
