// A member that has not received the latest changes of the controller does not refuse a request on what it knows.
import t from 'tap'
import { controllerPartition } from '../../../src/core/partitions/partition-of.ts'
import { healAll, isolate, leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const may = ['metrics']

/** Makes a change while a follower is cut off, and sends a request to that follower before it is reconnected. */
const afterMissedChange = (t, change, request, check) =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { partitions: 1 })
      const leader = leaderOf(world, controllerPartition)
      const follower = nodes.find(node => node !== leader)
      await follower.tokens.create('old', { may })
      isolate(world, follower)
      await change(leader)
      const answer = request(follower)
      healAll(world)
      await answer
      await check(leader)
    },
    { engine: 'raft' },
  )

const createNew = leader => leader.tokens.create('new', { may })

t.test('a token that was just created elsewhere can be revoked', t =>
  afterMissedChange(
    t,
    createNew,
    follower => follower.tokens.revoke('new'),
    async leader =>
      t.same(
        (await leader.tokens.list()).map(({ name }) => name),
        ['old'],
      ),
  ),
)

t.test('a token that was just created elsewhere can get a permission', t =>
  afterMissedChange(
    t,
    createNew,
    follower => follower.tokens.allow('new', ['status']),
    async leader => t.match((await leader.tokens.list())[0], { name: 'new', may: ['metrics', 'status'] }),
  ),
)

t.test('the name of a token that was just revoked elsewhere is free', t =>
  afterMissedChange(
    t,
    leader => leader.tokens.revoke('old'),
    follower => follower.tokens.create('old', { may: ['status'] }),
    async leader => t.match(await leader.tokens.list(), [{ name: 'old', may: ['status'] }]),
  ),
)

t.test('a node that is no member is reported only once that is certain', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { partitions: 1 })
      const follower = nodes.find(node => node !== leaderOf(world, controllerPartition))
      await t.rejects(follower.removeMember('unknown'), { code: 'ENTITY_NOT_FOUND' })
      isolate(world, follower)
      await t.rejects(follower.removeMember('unknown'), { code: 'UNAVAILABLE' })
    },
    { engine: 'raft' },
  ),
)
