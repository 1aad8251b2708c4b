// During a deployment or a rollback, the members have different upcasters. No reaction may misread an event.
import t from 'tap'
import { defineAggregate, defineHandler, defineProcess } from '../../../src/index.ts'
import { settle, startCluster } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

t.setTimeout(300_000)

const toCents = ({ total }) => ({ cents: total })
const original = { upcast: {}, reads: 'Placed', field: 'total', writes: { version: 1, data: { total: 7 } } }
const withStep = { ...original, upcast: { Placed: [toCents] }, field: 'cents' }
const writingV2 = { ...withStep, writes: { version: 2, data: { cents: 7 } } }
const renamed = { ...original, upcast: { Placed: { to: 'Ordered' } }, reads: 'Ordered' }
const toParts = data => [{ type: 'Opened' }, { type: 'Priced', data }]
const split = {
  ...original,
  upcast: { Placed: { into: ['Opened', 'Priced'], split: toParts } },
  reads: 'Priced',
}

/** The workflow of each order records the amounts that it has read. */
function application({ upcast, reads, field, writes }, overrides = {}) {
  const order = defineAggregate({
    type: 'order',
    emptyState: {},
    upcast,
    handle: () => ({ type: 'Placed', ...writes }),
    apply: state => state,
  })
  const billing = defineProcess({
    name: 'billing',
    filter: { aggregateTypes: ['order'] },
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: [],
    react: (state, { type, data }) => (type === reads ? { state: [...state, data[field]] } : undefined),
    ...overrides,
  })
  return { partitions: 6, aggregates: [order], processes: [billing] }
}

const ids = Array.from({ length: 24 }, (_, index) => `o-${index}`)
const billedOnce = ids.map(() => [7])

async function placeOrders(world: World) {
  await settle(world)
  for (const id of ids) await world.nodes()[0].execute('order', id, { type: 'Place', data: {} })
  await world.advance(35_000)
}

async function billed(world: World) {
  const instances = await Promise.all(
    ids.map(id => world.nodes()[0].loadAggregate('glyn.process.billing', id)),
  )
  return instances.map(({ state }) => state.state)
}

async function restart(world: World, names: readonly string[], options) {
  for (const name of names) {
    await world.stop(name)
    await world.start(name, options)
  }
}

/** Starts the original release on three nodes, and deploys another one to the first two. */
async function deployPartly(world: World, release) {
  await startCluster(world, 3, application(original))
  await restart(world, ['node-1', 'node-2'], application(release))
  await placeOrders(world)
}

for (const [title, release] of Object.entries({ 'a new version': withStep, 'a new name': renamed }))
  t.test(`workflows continue and are right halfway through the deployment of ${title}`, t =>
    onVirtualTime(t, async world => {
      await deployPartly(world, release)
      t.same(await billed(world), billedOnce)
      t.same((await world.nodes()[0].status()).problems, [])
    }),
  )

for (const [title, names, release] of [
  ['finished', ['node-3'], split],
  ['rolled back', ['node-1', 'node-2'], original],
])
  t.test(`an event that the members split differently waits until the deployment is ${title}`, t =>
    onVirtualTime(t, async world => {
      await deployPartly(world, split)
      t.match((await world.nodes()[0].status()).problems.join(), /split Placed differently: finish/)
      await restart(world, names, application(release))
      await world.advance(35_000)
      t.same(await billed(world), billedOnce)
    }),
  )

t.test('a part waits if its number means another type to the other release', t =>
  onVirtualTime(t, async world => {
    const reversed = { Placed: { ...split.upcast.Placed, split: data => toParts(data).reverse() } }
    await startCluster(world, 3, application(split))
    await restart(world, ['node-1'], application({ ...split, upcast: reversed }))
    await placeOrders(world)
    t.match((await world.nodes()[0].status()).problems.join(), /split Placed differently/)
  }),
)

t.test('status names a node that has missed the first deployment, and its workflows wait', t =>
  onVirtualTime(t, async world => {
    await deployPartly(world, writingV2)
    const { problems } = await world
      .nodes()
      .find(({ peerId }) => peerId === 'node-1')
      .status()
    t.match(
      problems.join('\n'),
      /^on node-3: order: the history has \d+ events Placed v2.*deploy the newer file/m,
    )
    t.match(problems.join('\n'), /process billing .*deploy the newer file of order to every node/)
    await restart(world, ['node-3'], application(writingV2))
    await world.advance(35_000)
    t.same(await billed(world), billedOnce)
    t.same((await world.nodes()[0].status()).problems, [])
  }),
)

t.test('after a rollback that goes too far, a handler and `correlate` wait at newer events', t =>
  onVirtualTime(t, async world => {
    const mailed = []
    function withReaders(release) {
      const startFrom = 'beginning'
      const correlate = ({ aggregate, data }) => (data[release.field] > 0 ? aggregate.id : null)
      const handle = ({ data }) => void mailed.push([data[release.field]])
      const handlers = [defineHandler({ name: 'mail', startFrom, onError: 'skip', handle })]
      return { ...application(release, { startFrom, correlate }), handlers }
    }
    await world.start('node-1', { ...application(writingV2), processes: [] })
    await placeOrders(world)
    await restart(world, ['node-1'], withReaders(original))
    await world.advance(35_000)
    t.match((await world.nodes()[0].status()).problems.join('\n'), /handler mail .*deploy the newer file/)
    await restart(world, ['node-1'], withReaders(withStep))
    await world.advance(5000)
    t.same(mailed, billedOnce)
    t.same(await billed(world), billedOnce)
  }),
)
