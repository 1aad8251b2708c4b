// The test cluster sends calls as a user, and lets an activity erase a person.
import t from 'tap'
import { defineActivity, send } from '../../../src/index.ts'
import { createTestCluster, eventsOf, givenActivity } from '../../../src/testing/index.ts'
import { ann, application, bob, desk, rules, ticket, withoutClaims } from './help-desk.ts'
import { org, person } from './organisations.ts'

const forbidden = { code: 'FORBIDDEN' }
const open = { type: 'Open', data: { text: 'hello' } }

t.test('a user passes the real rules, also those of a later release', async t => {
  const cluster = await createTestCluster({ ...application, users: rules })
  t.teardown(() => cluster.close())
  const [admin, member] = [cluster.as(ann), cluster.as(bob)]
  t.match((await admin.execute(ticket, 'acme/1', open, { commandId: 'c' })).events, [
    { data: { user: { subject: 'ann', claims: { org: 'acme' } } }, metadata: { 'glyn.by': 'glyn:user/ann' } },
  ])
  const { events, sequence, token } = await member.execute('ticket', 'acme/1', open, { commandId: 'c' })
  t.same([events, sequence], [[], 2])
  t.same(await member.query(desk, 'list', { org: 'acme' }, { after: token }), ['hello'])
  await t.rejects(member.execute(ticket, 'globex/1', open), forbidden)
  await t.rejects(member.query(desk, 'list', { org: 'globex' }), forbidden)
  await t.rejects(member.query(desk, 'dropping', { org: 'acme' }), forbidden)
  await t.rejects(member.loadAggregate(ticket, 'acme/1', { at: 1 }), forbidden)
  await t.rejects(cluster.as({ sub: 'no claims' }).loadAggregate(ticket, 'acme/1'), forbidden)
  t.throws(() => cluster.as(ann, 'b'), /the node is "b"; allowed: a/)

  await cluster.advance('400d')
  t.match(await member.loadAggregate(ticket, 'acme/1'), { sequence: 2 })
  await cluster.deploy({ users: { ...rules, may: () => [] } })
  await t.rejects(member.loadAggregate(ticket, 'acme/1'), forbidden)
  await cluster.deploy({ users: false })
  await t.rejects(member.loadAggregate(ticket, 'acme/1'), /this test cluster has no users/)
  await t.rejects(cluster.deploy({ users: true }), /there is no config directory/)
})

const erase = defineActivity({
  name: 'erase',
  filter: { aggregateTypes: ['org'] },
  async handle({ aggregate: { id } }, { forget }) {
    await forget(id)
    return send(ticket, `erased/${id}`, open)
  },
})

t.test('an activity continues after `forget` only when every member has confirmed it', async t => {
  const cluster = await createTestCluster({
    nodes: 3,
    partitions: 1,
    aggregates: [org, person, ticket],
    handlers: [erase],
  })
  t.teardown(() => cluster.close())
  const [node] = cluster.nodes
  const request = (id: string) => node.execute(org, id, { type: 'Set', data: {} })
  const confirmations = async (id: string) => (await node.loadAggregate(ticket, `erased/${id}`)).sequence
  await node.execute(person, 'ann', { type: 'Set', data: { name: 'Ann' } })
  await cluster.stop('c')
  await request('ann')
  await cluster.advance('15s')
  t.same([(await node.loadAggregate(person, 'ann')).state, await confirmations('ann')], [{}, 0])
  t.match(cluster.logs.join('\n'), 'the erasure has begun, but is not confirmed by c')
  await cluster.restart('c')
  await request('ann')
  await request('unknown')
  await cluster.settle()
  t.same([await confirmations('ann'), await confirmations('unknown')], [2, 1])
})

t.test('givenActivity records the subjects', async t => {
  const activity = givenActivity(erase)
  for (const id of ['ann', 'bob']) {
    await activity.when(eventsOf(org, id, [{ type: 'Set', data: {} }]))
    activity.thenForgot([id])
  }
  t.throws(() => activity.thenForgot([]), /the subjects that erase forgets/)
})

t.test('each `as` of one user reads the writes of the others, and avoids a node that is down', async t => {
  const cluster = await createTestCluster({ ...withoutClaims, users: rules, nodes: 3, partitions: 1 })
  t.teardown(() => cluster.close())
  const list = (node?: 'a' | 'b' | 'c') => cluster.as(ann, node).query(desk, 'list', { org: 'acme' })
  for (const [at, node] of (['a', 'b', 'c'] as const).entries()) {
    await cluster.as(ann).execute(ticket, `acme/${at}`, open)
    t.equal((await list(node)).length, at + 1, `on node ${node}`)
  }
  const user = cluster.as(ann)
  await cluster.stop('a')
  await user.execute(ticket, 'acme/last', open)
  t.equal((await list()).length, 4)
  await t.rejects(list('a'), /node a is down/)
})
