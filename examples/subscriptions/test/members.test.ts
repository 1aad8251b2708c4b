// Invites, removes and erases users on three nodes, through the rules in config/users.ts.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import organisation from '../config/aggregates/organisation.ts'
import profile from '../config/aggregates/profile.ts'
import portal from '../config/queries/portal.ts'

const configDirectory = new URL('../config', import.meta.url)
const forbidden = { code: 'FORBIDDEN' }
const hashOf = (secret: string) => createHash('sha256').update(secret).digest('hex')
const invite = (secret: string) =>
  ({ type: 'Invite', data: { hash: hashOf(secret), role: 'admin' } }) as const
const accept = (secret: string) => ({ type: 'Accept', data: { secret } }) as const
const removeBob = { type: 'Remove', data: { user: 'bob' } } as const

async function startAcme(t: TestContext) {
  const cluster = await createTestCluster({ nodes: 3, configDirectory })
  t.after(() => cluster.close())
  const ann = cluster.as({ sub: 'ann' }, 'a')
  const bob = cluster.as({ sub: 'bob' }, 'b')
  await ann.execute(organisation, 'acme', { type: 'Create' })
  /** Returns `accepted`, or the code of the rejection. */
  async function join(sub: string, secret: string) {
    const outcome = await cluster.as({ sub }, 'b').execute(organisation, 'acme', accept(secret))
    return outcome.type === 'rejected' ? outcome.code : outcome.type
  }
  return { cluster, ann, bob, join }
}

test('an invited user gets in at once, and a removed one is out within two seconds', async t => {
  const { cluster, ann, bob, join } = await startAcme(t)
  assert.equal((await bob.execute(organisation, 'acme', { type: 'Create' })).type, 'rejected')
  await assert.rejects(bob.execute(organisation, 'acme', invite('own')), forbidden)

  await ann.execute(organisation, 'acme', invite('first'))
  await join('bob', 'first')
  assert.equal((await bob.query(portal, 'members', { org: 'acme' }, { after: 'now' })).length, 2)
  assert.deepEqual(await bob.query(portal, 'organisations', { user: 'bob' }), [
    { org: 'acme', role: 'admin' },
  ])

  await bob.execute(organisation, 'acme', invite('before'))
  await ann.execute(organisation, 'acme', removeBob)
  assert.equal((await bob.execute(organisation, 'acme', invite('after'))).type, 'rejected')
  assert.equal(await join('bob', 'before'), 'no_invitation')
  await cluster.advance('2s')
  await assert.rejects(bob.query(portal, 'members', { org: 'acme' }), forbidden)
})

test('an invitation needs its secret, works once, and expires', async t => {
  const { cluster, ann, join } = await startAcme(t)
  const secrets = ['used-secret', 'revoked-secret', 'early-secret', 'late-secret']
  for (const secret of secrets) await ann.execute(organisation, 'acme', invite(secret))
  assert.equal(await join('bob', hashOf('used-secret')), 'no_invitation')
  assert.equal(await join('ann', 'used-secret'), 'already_member')
  assert.equal(await join('bob', 'used-secret'), 'accepted')
  assert.equal(await join('gina', 'used-secret'), 'no_invitation')
  await ann.execute(organisation, 'acme', { type: 'Revoke', data: { hash: hashOf('revoked-secret') } })
  assert.equal(await join('gina', 'revoked-secret'), 'no_invitation')

  await cluster.advance('167h')
  assert.equal(await join('gina', 'early-secret'), 'accepted')
  await cluster.advance('1h')
  assert.equal(await join('hank', 'late-secret'), 'no_invitation')
  await ann.execute(organisation, 'acme', invite('new-secret'))
  assert.equal((await ann.query(portal, 'invitations', { org: 'acme' })).length, 1)
  assert.doesNotMatch(JSON.stringify(await cluster.nodes[0].loadEvents(organisation, 'acme')), /-secret/)
})

test('a user can erase only the own data, and that does not undo a removal', async t => {
  const { cluster, ann, bob, join } = await startAcme(t)
  await ann.execute(profile, 'ann', { type: 'SetName', data: { name: 'Ann Archer' } })
  await bob.execute(profile, 'bob', { type: 'SetName', data: { name: 'Bob Baker' } })
  await ann.execute(organisation, 'acme', invite('first'))
  await join('bob', 'first')
  await ann.execute(organisation, 'acme', removeBob)

  await assert.rejects(bob.execute(profile, 'ann', { type: 'Erase' }), forbidden)
  await bob.execute(profile, 'bob', { type: 'Erase' })
  await cluster.settle()
  await bob.execute(profile, 'bob', { type: 'SetName', data: { name: 'Bob Baker' } })
  assert.equal((await bob.loadAggregate(profile, 'bob')).state.name, '')
  assert.equal((await ann.loadAggregate(profile, 'ann')).state.name, 'Ann Archer')
  await assert.rejects(bob.query(portal, 'members', { org: 'acme' }), forbidden)
  assert.deepEqual(await ann.query(portal, 'members', { org: 'acme' }), [
    { user: 'ann', name: 'Ann Archer', role: 'admin' },
  ])

  await ann.execute(profile, 'ann', { type: 'Erase' })
  await cluster.settle()
  const name = `Former user ${hashOf('ann').slice(0, 6)}`
  assert.equal((await ann.query(portal, 'members', { org: 'acme' }))[0]?.name, name)
  assert.deepEqual(await ann.query(portal, 'profile', { user: 'ann' }), { name, erasure: 'done' })
  await cluster.verifyQueries()
})
