// While `stop-writes` waits for a call, commands still pass the gate, so each reader must hold back its own work.
import t from 'tap'
import { applyControllerCommand, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { after, defineHandler, defineProcess, send } from '../../../src/index.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { order, pay } from './stops.ts'

const filter = { aggregateTypes: ['order'], eventTypes: ['Pay'] }
const optionsWith = more => ({ partitions: 1, aggregates: [order], ...more })
const mail = handle => defineHandler({ name: 'mail', filter, startFrom: 'beginning', handle })

t.test('a timer that becomes due does not fire', t =>
  onVirtualTime(t, async world => {
    const remind = defineProcess({
      name: 'remind',
      filter,
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      react: () => [after('2s', send('order', 'reminded', { type: 'Remind', data: {} }))],
    })
    const handlers = [mail(() => world.advance(5000))]
    const node = await startMember(world, 'a', optionsWith({ handlers, processes: [remind] }))
    await pay(node, 'a')
    await world.advance(500)
    await node.stopWrites()
    t.match(
      (await node.status()).reactions.filter(({ kind }) => kind === 'process'),
      [{ timers: 1 }],
    )
  }),
)

t.test(
  "a call that fails within a command is not repeated, and the command's earlier events are named with it",
  t =>
    onVirtualTime(t, async world => {
      const calls = []
      async function handle({ sequence }) {
        calls.push(sequence)
        await world.advance(1000)
        if (sequence === 2) throw new Error('no')
      }
      const node = await startMember(world, 'a', optionsWith({ handlers: [mail(handle)] }))
      await pay(node, 'a', 3)
      await world.advance(500)
      t.match(await node.stopWrites(), {
        unfinished: [{ name: 'mail', count: 2, events: ['order/a/1', 'order/a/2'] }],
      })
      t.same(calls, [1, 2])
    }),
)

t.test('a failure that a worker reports counts no attempt', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', optionsWith())
    await node.consumers.create('ledger', { from: 'start', maxAttempts: 1 })
    await pay(node, 'a')
    const { lease } = await node.consumers.pull('ledger')
    const stopping = node.stopWrites()
    await world.advance(1000)
    await node.consumers.nack('ledger', lease, { error: 'no' })
    await stopping
    await node.resumeWrites()
    t.match(await node.consumers.pull('ledger'), { attempt: 1, events: [{ id: 'order/a/1' }] })
  }),
)

t.test('a delayed record of a stop does not undo a later resume-writes', async t => {
  const stop = { type: 'stop-writes', epoch: 0, since: '2026-01-01T00:00:00.000Z', isComplete: false }
  const records = [stop, { type: 'resume-writes', epoch: 0 }, { ...stop, isComplete: true }]
  t.same(records.reduce(applyControllerCommand, emptyClusterState).writes, { epoch: 1, stop: null })
})
