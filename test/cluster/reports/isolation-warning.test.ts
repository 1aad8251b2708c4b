// A node that reaches no member logs a warning with advice, at growing intervals.

import t from 'tap'
import { createIsolationWarning } from '../../../src/cluster/reports/isolation-warning.ts'
import { raftAdvice } from '../../../src/replication/raft-advice.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { membersOf, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('the warning comes after 30 s, and its interval doubles up to an hour', async t => {
  const clock = createManualClock()
  const told: number[] = []
  let contacts: readonly string[] = []
  const noContact = createIsolationWarning({
    clock,
    engine: { advice: raftAdvice },
    others: () => ['b', 'c'],
    isConnected: peerId => contacts.includes(peerId),
    dialErrorOf: () => undefined,
    warn: () => told.push(Math.round(clock.now() / 1000)),
  })
  noContact.start()
  await clock.advance(29_000)
  t.equal(noContact.text(), null)
  await clock.advance(6000)
  t.equal(
    noContact.text(),
    'this node has had no contact with any of the 2 other members for 35 s, since it was started. Check the network of this node first, ' +
      'and start the members if they are down. If they were replaced while this node was down, restart it with --bootstrap <address of a member>',
  )
  await clock.advance(24 * 3_600_000)
  t.same(told.slice(0, 5), [30, 60, 120, 240, 480])
  t.equal(Number(told.at(-1)) - Number(told.at(-2)), 3600)

  contacts = ['c']
  await clock.advance(5000)
  t.equal(noContact.text(), null)
  contacts = []
  told.length = 0
  const lostAt = clock.now() / 1000
  await clock.advance(65_000)
  t.match(noContact.text(), /for 6\d s\. Check the network/)
  t.match(
    told.map(at => Math.round(at - lostAt)).join(' '),
    /^(29|30) (59|60)$/,
    'the interval starts again at 30 s',
  )
  noContact.stop()
})

t.test('a single node never warns', async t => {
  const clock = createManualClock()
  const noContact = createIsolationWarning({
    clock,
    engine: { advice: raftAdvice },
    others: () => [],
    isConnected: () => false,
    warn: text => t.fail(text),
  })
  noContact.start()
  await clock.advance(3_600_000)
  t.equal(noContact.text(), null)
  noContact.stop()
})

t.test('a node whose known members were all replaced warns, and rejoins with a bootstrap address', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 1, { partitions: 1 })
    const [first] = membersOf(world)
    if (first === undefined) throw new Error('one node')
    // A query node does not vote, so node-1 can be replaced without it.
    await startMember(world, 'away', { role: 'query' })
    await settle(world)
    world.kill('away')
    await startMember(world, 'node-2')
    await first.leave()
    world.kill('node-1')

    const back = await startMember(world, 'away', { role: 'query' })
    const warning = (): string | undefined =>
      world.logs.find(line => / away warn cluster: this node has had no contact/.test(line))
    await world.until(() => warning() !== undefined, 'it warns')
    t.match(warning(), /no contact with the only other member for \d+ s, since it was started/)
    t.match(back.parts.isolationWarning(), /--bootstrap <address of a member>$/)

    await world.stop('away')
    const rejoined = await startMember(world, 'away', { role: 'query', bootstrap: ['/memory/node-2'] })
    await world.until(
      () => rejoined.parts.state().nodes.has('node-2'),
      'it receives the log of the controller',
    )
    await world.advance(40_000)
    t.equal(rejoined.parts.isolationWarning(), null)
  }),
)
