// Waits, cancellation and schedules.
import t from 'tap'
import { defineWorkflow } from '../../../src/index.ts'
import { finished, startShop, stock, workflow } from './shop.ts'

t.test('a wait takes the oldest event that no wait has taken, even an earlier one, or times out', async t => {
  const { cluster, emit, stateOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      await flow.sleep('first', '1h')
      const seen = []
      for (;;) {
        const event = await flow.waitFor(['Paid', 'Refunded'], { timeout: '3d' })
        if (event === undefined) return seen
        seen.push(`${event.type} ${event.data.n}`)
      }
    }),
  )
  await emit('Paid', 'o1', { n: 1 })
  await emit('Placed')
  await emit('Viewed')
  await emit('Refunded', 'o1', { n: 2 })
  await cluster.advance('2d')
  t.strictSame(await stateOf(), { status: 'running', waitingFor: ['Paid or Refunded#3'] })
  await emit('Paid', 'o1', { n: 3 })
  await cluster.advance('3d1m')
  t.strictSame(await stateOf(), finished(['Paid 1', 'Refunded 2', 'Paid 3']))
})

t.test('what was stored first wins, although the run sees both at once', async t => {
  const { cluster, node, emit, endOf } = await startShop(
    t,
    workflow(async ({ data }, flow) => {
      const options = { timeout: '1h' }
      const waits = data.types.map(type => flow.waitFor(type, options))
      return (await Promise.race(waits))?.type ?? 'timeout'
    }),
  )
  await emit('Placed', 'early', { types: ['Paid'] })
  await emit('Placed', 'race', { types: ['Paid', 'Refunded'] })
  await emit('Placed', 'none', { types: ['Paid'] })
  await cluster.settle()
  await node.processes.pause('fulfil')
  await emit('Paid', 'early')
  for (const type of ['Refunded', 'Paid']) await emit(type, 'race')
  await cluster.advance('2h')
  await node.processes.resume('fulfil')
  t.strictSame(
    [await endOf('early'), await endOf('race'), await endOf('none')],
    [finished('Paid'), finished('Refunded'), finished('timeout')],
  )
})

t.test('the clock and Math.random are the same in every replay, and real in a step', async t => {
  const seen = new Set()
  const { cluster, emit, endOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      seen.add(`${Date.now()} ${Math.random()}`)
      await flow.sleep('until', new Date('2026-01-05T12:00Z'))
      const inStep = await flow.step('real', () => crypto.randomUUID() && Date.now())
      return { now: new Date().toISOString().slice(0, 16), isReal: inStep > Date.parse('2026-06-01') }
    }),
  )
  await emit('Placed')
  await cluster.advance('5d')
  t.strictSame(await endOf(), finished({ now: '2026-01-05T12:00', isReal: true }))
  t.equal(seen.size, 1)
})

t.test(
  'a cancellation interrupts the next wait once, and neither a step nor the loser of a race takes it',
  async t => {
    const log = []
    const { cluster, emit, endOf, typesOf } = await startShop(
      t,
      workflow(
        async (_, flow) => {
          await Promise.race([flow.sleep('loser', '1d'), flow.step('winner', () => {})])
          await flow.step('slow', () => cluster.sleep('10s').then(() => void log.push('slow')))
          try {
            await flow.waitFor('Paid', { timeout: '3d' })
          } finally {
            await flow.sleep('grace', '1s')
            await flow.send(stock, 'pen', { type: 'Release' })
          }
        },
        { cancelOn: ['Cancelled'] },
      ),
    )
    await emit('Placed')
    await cluster.sleep('2s')
    for (const type of ['Cancelled', 'Paid']) await emit(type)
    t.match(await endOf(), {
      status: 'failed',
      error: { code: 'cancelled', step: 'Paid', message: /by Cancelled/ },
    })
    t.strictSame([log, await typesOf('stock', 'pen')], [['slow'], ['Release']])
  },
)

t.test('a second start event after the end is parked', async t => {
  const { cluster, node, emit, endOf } = await startShop(
    t,
    workflow(async () => 'done'),
  )
  await emit('Placed')
  await endOf()
  await emit('Viewed')
  await emit('Placed')
  await cluster.advance('10s')
  t.match(await node.processes.refused('fulfil'), [
    { event: 'order/o1/3', message: /Let correlate return a new id/ },
  ])
  await node.processes.dropRefused('fulfil', { all: true })
  t.strictSame(await endOf(), finished('done'))
})

const nightly = (started, schedule, lasts = {}) =>
  defineWorkflow({
    name: 'fulfil',
    schedule,
    async run({ scheduledFor }, flow) {
      await flow.step(
        'report',
        () => void started.push(scheduledFor === flow.id && scheduledFor.slice(8, 13)),
      )
      await flow.sleep('work', lasts[scheduledFor.slice(8, 10)] ?? '1m')
    },
  })

t.test('a schedule starts each occurrence once on three nodes, changes its timing, and ends', async t => {
  const started = []
  const { cluster, node } = await startShop(t, nightly(started, { every: '02:00' }), { nodes: 3 })
  await cluster.advance('2d')
  await cluster.restart('a', { processes: [nightly(started, { every: '05:00' })] })
  await cluster.advance('1d')
  t.strictSame(started, ['01T02', '02T02', '03T02'], 'one member does not change the timing')
  await cluster.deploy({ processes: [nightly(started, { every: '05:00' })] })
  await cluster.advance('1d')
  await cluster.deploy({ processes: [workflow(async () => {})] })
  await cluster.advance('2d')
  t.strictSame(started.slice(3), ['04T05'])
  t.equal((await node.processes.listInstances('fulfil')).instances.length, 4)
})

for (const [options, expected] of [
  [{}, ['01T02', '02T02', '05T02']],
  [{ catchUp: true }, ['01T02', '02T02', '03T02', '04T02', '05T02']],
  [{ catchUp: true, skipAfter: '1d' }, ['01T02', '04T02', '05T02']],
])
  t.test(
    `an occurrence waits for the previous run, as after downtime, with ${JSON.stringify(options)}`,
    async t => {
      const started = []
      const { cluster, problems } = await startShop(
        t,
        nightly(started, { every: '02:00', ...options }, { '01': '3d5h' }),
      )
      await cluster.advance('2d')
      t.match(
        await problems(),
        /occurrence of workflow fulfil for 2026-01-02T02.* waits for the end of run 2026-01-01T02/,
      )
      await cluster.advance('2d12h')
      t.strictSame(started, expected)
    },
  )
