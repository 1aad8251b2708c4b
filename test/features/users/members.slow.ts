// Grants that depend on an aggregate's state, on three nodes.
import t from 'tap'
import { usersOf } from '../../../src/api/access/users-api.ts'
import { authorize, callerOfSession } from '../../../src/server/users/user-caller.ts'
import { grantQuestion } from '../../../src/server/users/user-questions.ts'
import { givenUser } from '../../../src/testing/given-user.ts'
import { healAll, isolate, leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { desk, ticket } from './help-desk.ts'
import { memberRules, org, person, setMembers, withMembers } from './organisations.ts'
import { provider } from './served-users.ts'

async function signIn(world, node, sub: string) {
  const session = await world.outside(async () => usersOf(node).sessionOf(await provider.sign({ sub })))
  const caller = callerOfSession(session)
  const open = async (id: string) =>
    await authorize(caller, 'execute', { type: 'ticket', id: `${id}/1`, command: 'Open' })
  const enter = (id: string) =>
    open(id).then(
      () => 'in',
      error => error.code,
    )
  return { session, caller, open, enter }
}

/** `entry` does not lead `org/acme`. `reads` lists what it has asked of any leader about organisations. */
async function start(world, changes = {}) {
  const nodes = await startCluster(world, 3, { ...withMembers, users: { ...memberRules, ...changes } })
  const { position } = await setMembers(nodes[0], 'acme', { ann: 'admin' })
  const leader = leaderOf(world, position.partition)
  const entry = nodes.find(({ peerId }) => peerId !== leader.peerId)
  const { host, remote } = entry.parts
  const reads: string[] = []
  for (const part of [host, remote])
    for (const method of ['load', 'sequenceOf']) {
      const original = part[method]
      part[method] = (...input) => {
        if (input.some(one => one?.type === 'org')) reads.push(method)
        return original(...input)
      }
    }
  return { nodes, leader, entry, reads, as: (sub: string, node = entry) => signIn(world, node, sub) }
}

t.test('a missing, deleted or unreadable aggregate grants nothing', t =>
  onVirtualTime(t, async world => {
    const { leader, as } = await start(world)
    const [root, ann] = [await as('root'), await as('ann')]
    const refusal = () => root.open('new').catch(({ code, message, details }) => ({ code, message, details }))
    const missing = await refusal()
    t.match(missing, { code: 'FORBIDDEN' })
    await setMembers(leader, 'new', { ann: 'admin' })
    t.same(await refusal(), missing, 'a stranger cannot tell that it exists')
    await leader.deleteAggregate('org', 'new')
    t.same(await refusal(), missing)
    t.equal(await ann.enter('new'), 'FORBIDDEN')

    await setMembers(leader, 'broken', { ann: 'admin' })
    t.equal(await ann.enter('broken'), 'in')
    await setMembers(leader, 'broken', {}, { isBroken: true })
    await world.advance(1500)
    t.same([await ann.enter('broken'), await ann.enter('acme')], ['UNAVAILABLE', 'in'])
  }),
)

t.test('only true grants, and a condition gets the same frozen JSON on every node', t =>
  onVirtualTime(t, async world => {
    const conditions = {
      truthy: () => 1,
      promising: async () => true,
      mutating: state => Object.assign(state.members, { eve: 'admin' }) !== null,
      throwing: state => state.missing.field,
      json: state => state.since === '1970-01-01T00:00:00.000Z',
    }
    const { leader, entry, as } = await start(world, {
      may: ({ sub }, allow) => [
        allow.execute(ticket, { within: allow.idsWhere(org, conditions[sub]) }, ['Open']),
        allow.load(
          person,
          allow.idsWhere(person, () => true),
        ),
      ],
    })
    for (const node of [leader, entry])
      for (const sub of Object.keys(conditions))
        t.equal(await (await as(sub, node)).enter('acme'), sub === 'json' ? 'in' : 'FORBIDDEN', sub)
    t.match((await entry.status()).problems.join(), /the condition on org failed: Cannot read/)
    const warnings = world.logs.filter(line => line.includes('would readmit'))
    t.equal(warnings.length, 2, 'each node warns once of the aggregate with a subject')
    t.match(warnings[0], 'the aggregate person')
  }),
)

t.test('a new member gets in at once, and a removed one is out within two seconds', t =>
  onVirtualTime(t, async world => {
    const { nodes, leader, as } = await start(world)
    const bobs = []
    for (const node of nodes) bobs.push(await as('bob', node))
    const everywhere = async () => [...new Set(await Promise.all(bobs.map(bob => bob.enter('acme'))))]
    t.same(await everywhere(), ['FORBIDDEN'])
    await setMembers(leader, 'acme', { bob: 'member' })
    t.same(await everywhere(), ['in'])
    await setMembers(leader, 'acme', {})
    await world.advance(1400)
    t.same(await everywhere(), ['FORBIDDEN'])
  }),
)

t.test('a read that began earlier refuses no new member, and fills no cache after an erasure', t =>
  onVirtualTime(t, async world => {
    const { leader, entry, reads, as } = await start(world)
    const bob = await as('bob')
    const { remote } = entry.parts
    const { load } = remote
    async function duringSlowRead(action) {
      const [hasRead, released] = [Promise.withResolvers(), Promise.withResolvers()]
      remote.load = (...input) => load(...input).finally(() => hasRead.resolve() ?? released.promise)
      const early = bob.enter('acme')
      await Promise.race([hasRead.promise, early])
      await action()
      released.resolve()
      return await early
    }
    let late: Promise<string>
    const early = await duringSlowRead(async () => {
      await setMembers(leader, 'acme', { bob: 'member' })
      late = bob.enter('acme')
    })
    t.same([early, await late], ['FORBIDDEN', 'in'])

    for (const id of ['x', 'y']) await leader.execute('person', id, { type: 'Set', data: {} })
    await world.advance(2000)
    await leader.forget('x')
    reads.length = 0
    await duringSlowRead(() => leader.forget('y'))
    t.equal(await bob.enter('acme'), 'in')
    t.same(reads, ['load', 'load'])
  }),
)

t.test('a node that cannot confirm a state uses it for 30 seconds', t =>
  onVirtualTime(
    t,
    async world => {
      const { leader, entry, as } = await start(world)
      const [ann, bob] = [await as('ann'), await as('bob')]
      t.equal(await ann.enter('acme'), 'in')
      const untilMs = world.clock.now() + 30_000
      isolate(world, entry)
      await setMembers(leader, 'acme', {})
      t.equal(await bob.enter('acme'), 'UNAVAILABLE', 'an old state refuses no user')
      await world.advance(untilMs - 2000 - world.clock.now())
      t.equal(await ann.enter('acme'), 'in')
      await world.advance(untilMs - world.clock.now())
      t.equal(await ann.enter('acme'), 'UNAVAILABLE')
      healAll(world)
      await world.until(
        async () => (await ann.enter('acme')) === 'FORBIDDEN',
        'the node knows of the removal',
      )
    },
    { engine: 'raft' },
  ),
)

t.test('reads follow the active tenants, are combined, and count against the rate', t =>
  onVirtualTime(t, async world => {
    const { leader, reads, as } = await start(world, { limits: { requestsPerSecond: 1, burst: 3 } })
    const users = [await as('ann'), await as('bob'), await as('cat')]
    await setMembers(leader, 'acme', { ann: 'admin', bob: 'member', cat: 'member' })
    const crowd = some =>
      Promise.all(Array.from({ length: 60 }, (_, n) => some[n % some.length].enter('acme')))
    await crowd(users)
    t.same(reads.splice(0), ['load', 'sequenceOf'])
    await crowd(users)
    await leader.execute('ticket', 'acme/1', { type: 'Open', data: {} })
    await world.advance(5000)
    t.same(reads.splice(0), [], 'neither users, commits nor time cause a read')
    await crowd(users)
    t.same(reads.splice(0), ['sequenceOf'], 'an unchanged state is not transferred')

    const eve = await as('eve')
    await crowd([eve])
    t.same(reads.splice(0), ['sequenceOf', 'sequenceOf'])
    for (const id of ['x', 'y']) await eve.enter(id)
    t.throws(() => eve.session.countRequest(), { code: 'OVERLOADED' })
    t.doesNotThrow(() => users[0].session.countRequest())

    for (let n = 0; n < 18; n += 1) {
      await setMembers(leader, `large-${n}`, { ann: 'admin' }, { padding: 1_000_000 })
      await users[0].enter(`large-${n}`)
    }
    reads.length = 0
    t.equal(await users[0].enter('large-0'), 'in')
    t.same(reads, ['load'], 'large states evict each other')
  }),
)

for (const engine of ['raft', 'database'] as const)
  t.test(`a query node checks members for a placed query (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        const options = { ...withMembers, queries: [{ ...desk, copies: 1 }], users: memberRules }
        const first = await world.start('first', options)
        await world.advance(5000)
        await world.start('second', options)
        const entry = await world.start('entry', { ...options, role: 'query' })
        await world.until(
          async () => ['first', 'second'].includes((await entry.queries.list())[0]?.copies?.answeredBy),
          'another node has the only copy',
        )
        const { token } = await first.execute('ticket', 'acme/1', { type: 'Open', data: { text: 'hello' } })
        const { caller } = await signIn(world, entry, 'bob')
        async function ask(question: string) {
          const granted = await grantQuestion(caller, { name: 'desk', question, parameters: { org: 'acme' } })
          return await entry.query('desk', question, granted.parameters, { after: token })
        }
        await t.rejects(ask('list'), { code: 'FORBIDDEN' })
        await setMembers(first, 'acme', { bob: 'member' })
        t.same(await ask('list'), ['hello'])
        await t.rejects(ask('dropping'), { code: 'FORBIDDEN' })
        await setMembers(first, 'acme', {})
        await world.advance(1400)
        await t.rejects(ask('list'), { code: 'FORBIDDEN' })
      },
      { engine },
    ),
  )

t.test('the separator ends the tenant, and a tenant that contains one grants nothing', async t => {
  const state = { members: { ann: 'admin' } }
  const withOrgs = rules =>
    ['acme', 'globex:x', 'globex/x'].reduce(
      (user, id) => user.withState(org, id, state),
      givenUser(rules, { sub: 'ann' }),
    )
  const ann = withOrgs({ ...memberRules, separator: ':' })
  ann.may.execute(ticket, 'acme:course-7/seat-12', 'Open').may.execute(org, 'acme', 'Set')
  for (const id of ['acme', 'acme/1', 'acme2:1', ':acme', 'globex:x:1', 'globex/x:1'])
    ann.mayNot.load(ticket, id)
  for (const id of ['globex:x', 'globex/x', '']) ann.mayNot.execute(org, id, 'Set')
  for (const id of ['globex:x', ['acme'], undefined]) ann.mayNot.query(desk, 'list', { org: id })

  const may = (_user, allow) => {
    const any = allow.idsWhere('org', () => true)
    return [
      ['acme', 'globex:x'].map(within => allow.load(ticket, { within })),
      allow.query(desk, 'raw', { from: any, to: any, kind: 'move' }),
      allow.query(desk, 'list', { org: any, page: undefined }),
    ]
  }
  const other = withOrgs({ ...memberRules, separator: ':', may })
  other.may.load(ticket, 'acme:1').mayNot.load(ticket, 'acme/1').mayNot.load(ticket, 'globex:x:1')
  const move = { from: 'acme', to: 'acme', kind: 'move' }
  other.may.query(desk, 'raw', move).mayNot.query(desk, 'list', { org: 'acme' })
  for (const name of Object.keys(move)) other.mayNot.query(desk, 'raw', { ...move, [name]: 'globex' })
  for (const separator of ['', '::', 'a'])
    t.throws(() => withOrgs({ ...memberRules, separator }), /separator is .*one punctuation character/)
})
