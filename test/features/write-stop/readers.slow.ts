// Work continues exactly once after a stop: in the same cluster, and in one that has only its backup.
import t from 'tap'
import { after, defineActivity, defineHandler, defineProcess, send } from '../../../src/index.ts'
import { startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { examine, moveToBackup, order, pay, refusal } from './stops.ts'

const filter = { aggregateTypes: ['order'], eventTypes: ['Pay'] }
const optionsWith = more => ({ partitions: 1, aggregates: [order], ...more })
const mail = more => defineHandler({ name: 'mail', filter, startFrom: 'beginning', ...more })

const continuations = {
  'resume-writes': async (_world, node) => node.resumeWrites().then(() => node),
  'a restore': moveToBackup,
}
const handlerKinds = { plain: {}, parking: { onError: 'park' }, concurrent: { concurrency: 2 } }

for (const [how, proceed] of Object.entries(continuations)) {
  for (const [kind, settings] of Object.entries(handlerKinds))
    t.test(`a ${kind} handler that is stopped within a command gets each event once, after ${how}`, t =>
      onVirtualTime(
        t,
        async world => {
          const calls = []
          const handle = ({ id }) => world.advance(1000).then(() => void calls.push(id))
          const options = optionsWith({ handlers: [mail({ ...settings, handle })] })
          const node = await startMember(world, 'a', options)
          for (const id of ['a', 'b', 'c', 'd']) await pay(node, id, 3)
          await world.advance(1500)
          t.match(await node.stopWrites(), { unfinished: [] })
          const count = calls.length
          t.ok(count < 6, 'it drains nothing')
          await world.advance(60_000)
          t.equal(calls.length, count)
          await proceed(world, node, options)
          await world.advance(20_000)
          t.same([calls.length, new Set(calls).size], [12, 12])
        },
        { engine: 'raft' },
      ),
    )

  for (const kind of ['parking', 'concurrent'])
    t.test(`a ${kind} handler does not repeat what has overtaken a failing event, after ${how}`, t =>
      onVirtualTime(
        t,
        async world => {
          const calls = []
          let isBroken = true
          function handle({ id, aggregate }) {
            if (isBroken && aggregate.id === 'bad') throw new Error('not yet')
            calls.push(id)
          }
          const options = optionsWith({ handlers: [mail({ ...handlerKinds[kind], handle })] })
          const node = await startMember(world, 'a', options)
          for (const id of ['bad', 'b', 'c']) await pay(node, id)
          await world.advance(150)
          await node.stopWrites()
          isBroken = false
          await proceed(world, node, options)
          await world.advance(20_000)
          t.same(calls, ['order/b/1', 'order/c/1', 'order/bad/1'])
        },
        { engine: 'raft' },
      ),
    )

  t.test(`a deferred lane continues where it has stopped, after ${how}`, t =>
    onVirtualTime(
      t,
      async world => {
        const calls = []
        const handle = ({ sequence }) =>
          world.advance(sequence === 1 ? 12_000 : 1000).then(() => void calls.push(sequence))
        const options = optionsWith({ handlers: [mail({ concurrency: 2, handle })] })
        const node = await startMember(world, 'a', options)
        for (let count = 0; count < 8; count += 1) await pay(node, 'a')
        await world.advance(14_500)
        await node.stopWrites()
        await proceed(world, node, options)
        await world.advance(30_000)
        t.same(calls, [1, 2, 3, 4, 5, 6, 7, 8])
      },
      { engine: 'raft' },
    ),
  )

  t.test(`a timer waits, and fires once after ${how}`, t =>
    onVirtualTime(
      t,
      async world => {
        const remind = defineProcess({
          name: 'remind',
          filter,
          correlate: ({ aggregate }) => aggregate.id,
          emptyState: {},
          react: (_, { aggregate }) => [
            after('5s', send('order', aggregate.id, { type: 'Remind', data: {} })),
          ],
        })
        const options = optionsWith({ processes: [remind] })
        const node = await startMember(world, 'a', options)
        await pay(node, 'a')
        await world.advance(1000)
        await node.stopWrites()
        const before = await examine(node.backup())
        await world.advance(120_000)
        t.same(await examine(node.backup()), before)
        t.notMatch(world.logs.join('\n'), /could not be fired|was not written/)
        const next = await proceed(world, node, options)
        await world.advance(5000)
        t.match(await next.loadAggregate('order', 'a'), { sequence: 2 })
      },
      { engine: 'raft' },
    ),
  )

  t.test(`a lease may still be acknowledged, and no other begins until ${how}`, t =>
    onVirtualTime(
      t,
      async world => {
        const node = await startMember(world, 'a', optionsWith())
        await node.consumers.create('ledger', { from: 'start' })
        for (const id of ['a', 'b']) await pay(node, id)
        const { lease } = await node.consumers.pull('ledger', { max: 1 })
        const stopping = node.stopWrites()
        await world.advance(3000)
        await node.consumers.ack('ledger', lease)
        t.match(await stopping, { unfinished: [] })
        t.match(await node.consumers.pull('ledger', { timeoutMs: 2000 }), { events: [] })
        const next = await proceed(world, node, optionsWith())
        t.match(await next.consumers.pull('ledger'), { events: [{ id: 'order/b/1' }] })
      },
      { engine: 'raft' },
    ),
  )
}

for (const engine of ['raft', 'database'] as const)
  t.test(`with the engine ${engine}, running calls still send their commands to any partition`, t =>
    onVirtualTime(
      t,
      async world => {
        const note = { type: 'Note', data: {} }
        const charge = defineActivity({
          name: 'charge',
          filter,
          handle: () => world.advance(3000).then(() => send('order', 'charged', note)),
        })
        const handle = () =>
          world
            .advance(4000)
            .then(() => node.execute('order', 'mailed', note))
            .then(() => {})
        const [node] = await startCluster(
          world,
          3,
          optionsWith({ partitions: 6, handlers: [charge, mail({ handle })] }),
        )
        await pay(node, 'a')
        await world.advance(500)
        t.match(await node.stopWrites(), { unfinished: [] })
        for (const id of ['charged', 'mailed'])
          t.match(await node.loadAggregate('order', id), { sequence: 1 })
      },
      { engine },
    ),
  )

for (const kind of ['parking', 'concurrent'])
  t.test(`a ${kind} handler's call that outlasts the wait is named, and its failure does not count`, t =>
    onVirtualTime(t, async world => {
      const attempts = []
      async function handle(_event, { attempt }) {
        attempts.push(attempt)
        await world.advance(5000)
        await node.execute('order', 'mailed', { type: 'Note', data: {} })
      }
      const handlers = [mail({ ...handlerKinds[kind], onError: 'park', attempts: 1, handle })]
      const node = await startMember(world, 'a', optionsWith({ handlers }))
      await pay(node, 'a')
      await world.advance(100)
      const unfinished = [{ kind: 'handler', name: 'mail', count: 1, events: ['order/a/1'] }]
      t.match(await node.stopWrites({ waitMs: 1000 }), { unfinished })
      await world.advance(30_000)
      t.match(await node.stopWrites(), { unfinished }, 'a repeated stop names it again')
      t.equal((await examine(node.backup())).isStopped, true)
      await node.resumeWrites()
      await world.advance(10_000)
      t.same(attempts, [1, 1])
      t.same(await node.handlers.parked('mail'), [])
      t.match(await node.loadAggregate('order', 'mailed'), { sequence: 1 })
    }),
  )

t.test('a lease that outlasts the wait is named, and its expiry does not count', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', optionsWith())
    await node.consumers.create('ledger', { from: 'start', maxAttempts: 1 })
    await pay(node, 'a')
    const { lease } = await node.consumers.pull('ledger')
    t.match(await node.stopWrites({ waitMs: 1000 }), {
      unfinished: [{ kind: 'consumer', name: 'ledger', events: ['order/a/1'] }],
    })
    await t.rejects(node.consumers.ack('ledger', lease), { code: 'LEASE_ENDED' })
    await world.advance(60_000)
    await node.resumeWrites()
    t.match(await node.consumers.pull('ledger'), { attempt: 1, events: [{ id: 'order/a/1' }] })
  }),
)

for (const kind of ['parking', 'concurrent'])
  t.test(`an operator can list the parked events of a ${kind} handler, but change nothing`, t =>
    onVirtualTime(t, async world => {
      const handle = () => Promise.reject(new Error('no'))
      const handlers = [mail({ ...handlerKinds[kind], onError: 'park', attempts: 1, handle })]
      const node = await startMember(world, 'a', optionsWith({ handlers }))
      await pay(node, 'a')
      await world.advance(1000)
      await node.stopWrites()
      await t.rejects(node.handlers.dropParked('mail', { all: true }), refusal)
      await t.rejects(node.handlers.retryParked('mail', { all: true }), refusal)
      await t.rejects(node.handlers.pause('mail'), refusal)
      await node.resumeWrites()
      await world.advance(2000)
      t.match(await node.handlers.parked('mail'), [{ event: 'order/a/1', state: 'parked', attempts: 1 }])
    }),
  )
