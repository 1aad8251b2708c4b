// The default order of streams on whole nodes.
import t from 'tap'
import { gather } from '../../support/gather.ts'
import { startingWith } from '../../support/starting-with.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createMemoryDatabase, pay, startInstance, till } from '../projections/memory-database.ts'

const options = { aggregates: [till], partitions: 6 }
const amountsOf = events => events.map(({ data }) => data.cents)

t.test('streams on every node, also one without replicas, deliver commands in the order sent', t =>
  onVirtualTime(t, async world => {
    const nodes = []
    for (const name of ['a', 'b', 'c']) nodes.push(await world.start(name, options))
    await world.untilVoters(nodes[0], 3)
    nodes.push(await world.start('q', { ...options, role: 'query' }))
    const stopping = new AbortController()
    const live = nodes.map(node => gather(node.subscribe({ from: 'start', signal: stopping.signal })))
    const database = createMemoryDatabase()
    const projection = startInstance(nodes[3], database)
    await world.advance(5000)
    const sent = Array.from({ length: 60 }, (_, at) => at)
    const bounded = []
    for (const cents of sent) {
      await nodes[0].execute('till', `t-${cents}`, pay(cents))
      if (cents % 10 === 9) bounded.push(gather(nodes[3].subscribe({ from: 'start', until: 'now' })))
    }
    await world.advance(3000)
    stopping.abort()
    await projection.stop()
    for (const events of [...(await Promise.all(live)), database.events()]) t.same(amountsOf(events), sent)
    for (const events of await Promise.all(bounded)) t.same(amountsOf(events), sent.slice(0, events.length))
  }),
)

t.test('a deletion drops the read-ahead', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    for (let at = 0; at < 120; at += 1) await node.execute('till', `t-${at}`, pay(at))
    await world.advance(10)
    await node.execute('till', 'gone', pay(1))
    const events = node.subscribe({ from: 'start' })
    await events.next()
    await node.deleteAggregate('till', 'gone')
    for await (const { aggregate, type } of events)
      if (aggregate.id === 'gone') return void t.equal(type, 'glyn.Removed')
  }),
)

t.test("`until: 'now'` reads what a node has without a quorum, also after a restart", t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    for (const name of ['b', 'c']) await world.start(name, options)
    await world.untilVoters(a, 3)
    await a.execute('till', 't', pay(1))
    await world.advance(2000)
    await a.execute('till', 't', pay(2))
    for (const name of ['b', 'c']) world.kill(name)
    const read = async node => amountsOf(await gather(node.subscribe({ from: 'start', until: 'now' })))
    t.same(await read(a), [1, 2])
    await world.stop('a')
    // The stored commit index can lack the last entry.
    t.match(await read(await world.start('a', options)), startingWith(1))
  }),
)
