// Invites, removes and erases users on three nodes, through the rules in config/users.ts.
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import organisation from '../config/aggregates/organisation.ts'
import profile from '../config/aggregates/profile.ts'
import portal from '../config/queries/portal.ts'

const configDirectory = new URL('../config', import.meta.url)
const forbidden = { code: 'FORBIDDEN' }
const inviteBob = { type: 'Invite', data: { user: 'bob', role: 'admin' } } as const
const removeBob = { type: 'Remove', data: { user: 'bob' } } as const

async function startAcme(t: TestContext) {
  const cluster = await createTestCluster({ nodes: 3, configDirectory, users: true })
  t.after(() => cluster.close())
  const ann = cluster.as({ sub: 'ann' }, 'a')
  const bob = cluster.as({ sub: 'bob' }, 'b')
  await ann.execute(organisation, 'acme', { type: 'Create' })
  return { cluster, ann, bob }
}

test('an invited user gets in at once, and a removed one is out within two seconds', async t => {
  const { cluster, ann, bob } = await startAcme(t)
  assert.equal((await bob.execute(organisation, 'acme', { type: 'Create' })).type, 'rejected')
  await assert.rejects(bob.execute(organisation, 'acme', inviteBob), forbidden)

  await ann.execute(organisation, 'acme', inviteBob)
  assert.equal((await bob.query(portal, 'members', { org: 'acme' }, { after: 'now' })).length, 2)
  assert.deepEqual(await bob.query(portal, 'organisations', { user: 'bob' }), [
    { org: 'acme', role: 'admin' },
  ])

  await ann.execute(organisation, 'acme', removeBob)
  assert.equal((await bob.execute(organisation, 'acme', inviteBob)).type, 'rejected')
  await cluster.advance('2s')
  await assert.rejects(bob.query(portal, 'members', { org: 'acme' }), forbidden)
})

test('a user can erase only the own data, and that does not undo a removal', async t => {
  const { cluster, ann, bob } = await startAcme(t)
  await ann.execute(profile, 'ann', { type: 'SetName', data: { name: 'Ann Archer' } })
  await bob.execute(profile, 'bob', { type: 'SetName', data: { name: 'Bob Baker' } })
  await ann.execute(organisation, 'acme', inviteBob)
  await ann.execute(organisation, 'acme', removeBob)

  await assert.rejects(bob.execute(profile, 'ann', { type: 'Erase' }), forbidden)
  await bob.execute(profile, 'bob', { type: 'Erase' })
  await cluster.settle()
  assert.deepEqual((await bob.loadAggregate(profile, 'bob')).state, { name: '' })
  assert.deepEqual((await ann.loadAggregate(profile, 'ann')).state, { name: 'Ann Archer' })
  await assert.rejects(bob.query(portal, 'members', { org: 'acme' }), forbidden)
  assert.deepEqual(await ann.query(portal, 'members', { org: 'acme' }), [{ user: 'ann', role: 'admin' }])
})
