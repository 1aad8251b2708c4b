// Steps and commands: what is called how often, and what the function receives.
import t from 'tap'
import { FlowError, PermanentError, RetryAfterError } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, finished, order, startShop, stock, workflow } from './shop.ts'

const fail = (error: Error) => () => Promise.reject(error)
const codeOf = promise =>
  promise.catch(error => {
    if (!(error instanceof FlowError)) throw error
    return { code: error.code, step: error.step, isOutcomeUnknown: error.isOutcomeUnknown }
  })

t.test('each step is called once, adds one log entry, and gives its result as JSON', async t => {
  const calls = []
  const { emit, endOf, node } = await startShop(
    t,
    workflow(async ({ data }, flow) => {
      const pages = []
      for (const page of [1, 2, 3])
        pages.push(await flow.step('page', () => calls.push(page) && new Date(page)))
      return { sku: data.sku, id: flow.id, pages }
    }),
  )
  await emit('Placed', 'o1', { sku: 'pen' })
  const pages = [1, 2, 3].map(ms => new Date(ms).toISOString())
  t.strictSame(await endOf(), finished({ sku: 'pen', id: 'o1', pages }))
  t.strictSame(calls, [1, 2, 3])
  t.equal(
    (await node.loadEvents('glyn.process.fulfil', 'o1')).length,
    5,
    'the event, the first turn and three results',
  )
})

t.test('after a kill in mid-step, only that step is called again, with the same key', async t => {
  const calls = []
  const blocked = Promise.withResolvers()
  const { cluster, emit } = await startShop(
    t,
    workflow(async (_, flow) => {
      await flow.step('quote', ({ idempotencyUuid }) => void calls.push(['quote', idempotencyUuid]))
      await flow.send(stock, 'pen', { type: 'Reserve' })
      return await flow.step('charge', async ({ idempotencyUuid }) => {
        if (calls.push(['charge', idempotencyUuid]) > 2) return 'second attempt'
        blocked.resolve()
        await cluster.sleep('1h')
        return 'first attempt'
      })
    }),
    { nodes: 3 },
  )
  await emit('Placed')
  await cluster.waitFor(blocked.promise)
  const { partition } = (await cluster.nodes[0].loadAggregate('glyn.process.fulfil', 'o1')).position
  const { leader } = (await cluster.nodes[0].status()).partitions.find(one => one.id === partition)
  const killed = cluster.nodes.findIndex(({ peerId }) => peerId === leader)
  cluster.kill('abc'[killed])
  const { endOf, typesOf } = callsOf(cluster.nodes[(killed + 1) % 3])
  t.strictSame(await endOf(), finished('second attempt'))
  // Providers store these keys, so they must never change.
  const charge = ['charge', '7199c987-745d-5497-a155-d19231e3e9e4']
  t.strictSame(calls, [['quote', 'ccc73551-a466-5ab8-bd65-a0454bcd6f83'], charge, charge])
  t.strictSame(await typesOf('stock', 'pen'), ['Reserve'])
})

t.test('a failure says whether the outcome is unknown', async t => {
  const attempts = { exhausted: 0, expired: 0 }
  const count = name => () => {
    attempts[name] += 1
    throw new Error('down')
  }
  const { cluster, emit, endOf } = await startShop(
    t,
    workflow(async (_, flow) => [
      await codeOf(flow.step('card', fail(new PermanentError('declined')))),
      await codeOf(flow.step('mail', count('exhausted'), { attempts: 7 })),
      await codeOf(flow.step('pay', count('expired'), { giveUpAfter: '1s' })),
      await codeOf(flow.step('slow', () => cluster.sleep('1h'), { timeoutMs: 100, attempts: 1 })),
      await codeOf(
        flow.send(stock, 'pen', { type: 'Reserve' }).then(() => flow.send(stock, 'pen', { type: 'Reserve' })),
      ),
      await flow.try(stock, 'pen', { type: 'Reserve' }),
    ]),
  )
  await emit('Placed')
  t.strictSame((await endOf()).result, [
    { code: 'permanent', step: 'card', isOutcomeUnknown: false },
    { code: 'exhausted', step: 'mail', isOutcomeUnknown: true },
    { code: 'expired', step: 'pay', isOutcomeUnknown: true },
    { code: 'exhausted', step: 'slow', isOutcomeUnknown: true },
    { code: 'sold_out', step: 'Reserve stock/pen#2', isOutcomeUnknown: false },
    { type: 'rejected', code: 'sold_out', message: 'nothing is left', details: { free: 0 } },
  ])
  t.strictSame(attempts, { exhausted: 7, expired: 4 })
})

t.test(
  'status reports a failing step, which outlasts a restart, and `processes retry` ends its backoff',
  async t => {
    let isDown = true
    const { cluster, node, emit, endOf, problems } = await startShop(
      t,
      workflow((_, flow) =>
        Promise.all([
          flow.step('label', () => (isDown ? Promise.reject(new Error('503 from the carrier')) : 'L-1')),
          flow.step('card', fail(new PermanentError('declined'))),
        ]),
      ),
    )
    await emit('Placed')
    await cluster.advance('3h')
    await cluster.restart('a')
    await cluster.advance('20s')
    t.match(
      await problems(),
      /run o1 of workflow fulfil has a failing step.*"label" has failed \d+ times, and holds back the failure of "card": 503 from the carrier.*processes retry fulfil o1/,
    )
    isDown = false
    const before = cluster.now()
    t.match(await node.processes.retryRefused('fulfil', { of: 'o1' }), { sent: 1 })
    t.match(await endOf(), {
      status: 'failed',
      error: { code: 'permanent', step: 'card', message: 'declined' },
    })
    t.ok(cluster.now() - before < 1000)
    await cluster.advance('20s')
    t.notMatch(await problems(), 'workflow')
  },
)

t.test('a RetryAfterError chooses the time of the next attempt', async t => {
  const times = []
  const { cluster, emit, stateOf } = await startShop(
    t,
    workflow((_, flow) =>
      flow.step('model', ({ attempt }) => {
        times.push(cluster.now())
        if (attempt === 1) throw new RetryAfterError('2h')
        return attempt
      }),
    ),
  )
  await emit('Placed')
  await cluster.advance('3h')
  t.strictSame(await stateOf(), finished(2))
  t.equal(Math.round((times[1] - times[0]) / 60_000), 120)
})

t.test(
  'a compensation overtakes no call, and the run ends only after the calls that nobody awaits',
  async t => {
    const log = []
    const slow = (name, duration) => () => cluster.sleep(duration).then(() => void log.push(name))
    const { cluster, emit, endOf } = await startShop(
      t,
      workflow(async (_, flow) => {
        try {
          await Promise.all([
            flow.step('hotel', slow('hotel', '5s')),
            flow.step('flight', fail(new PermanentError('full'))),
          ])
        } catch {
          await flow.step('undo', slow('undo', '1s'))
        }
        void flow.step('mail', slow('mail', '9s'))
        return await Promise.race([
          flow.step('far', () => cluster.sleep('3s').then(() => 'far')),
          flow.step('near', () => 'near'),
        ])
      }),
    )
    await emit('Placed')
    t.strictSame(await endOf(), finished('near'))
    t.strictSame(log, ['hotel', 'undo', 'mail'])
  },
)

t.test(
  'a failure that nobody awaits fails the run, also from an async function, and one that is awaited later does not',
  async t => {
    const { emit, endOf } = await startShop(
      t,
      workflow(async ({ data }, flow) => {
        const mail = () => flow.step('mail', fail(new PermanentError('bounced')))
        async function notify() {
          await 'a plain value'
          await mail()
        }
        const sending = data.isWrapped ? notify() : mail()
        await flow.sleep('later', '1s')
        return data.isAwaited ? await sending.catch(() => 'caught') : 'ignored'
      }),
    )
    for (const isWrapped of [false, true]) {
      await emit('Placed', `ignored-${isWrapped}`, { isWrapped })
      await emit('Placed', `awaited-${isWrapped}`, { isWrapped, isAwaited: true })
      t.match(await endOf(`ignored-${isWrapped}`), {
        status: 'failed',
        error: { step: 'mail', message: 'bounced' },
      })
      t.strictSame(await endOf(`awaited-${isWrapped}`), finished('caught'))
    }
  },
)

t.test('steps that name a limit share it, and others get ten calls each', async t => {
  const calls = { own: { now: 0, most: 0 }, shared: { now: 0, most: 0 } }
  const call = name => async () => {
    const count = calls[name]
    count.most = Math.max(count.most, ++count.now)
    await cluster.sleep('1s')
    count.now -= 1
  }
  const times = []
  const { cluster, emit, endOf } = await startShop(
    t,
    workflow(
      (_, flow) =>
        Promise.all(
          Array.from({ length: 12 }, (_, at) => [
            flow.step('own', call('own')),
            flow.step(`shared-${at}`, call('shared'), { limit: 'few' }),
            flow.step('rated', () => void times.push(cluster.now()), { limit: 'slow' }),
          ]).flat(),
        ),
      { limits: { few: { concurrency: 3 }, slow: { rateLimit: '2/s' } } },
    ),
  )
  await emit('Placed')
  await endOf()
  t.strictSame([calls.own.most, calls.shared.most], [10, 3])
  t.equal(Math.round((times.at(-1) - times[0]) / 500), 11)
})

t.test('a pause starts no attempt, and records those that finish', async t => {
  const calls = []
  const { cluster, node, emit, endOf, stateOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      await flow.step('first', () => calls.push('first') && cluster.sleep('5s'))
      await flow.step('second', () => void calls.push('second'))
    }),
  )
  await emit('Placed')
  await cluster.sleep('1s')
  await node.processes.pause('fulfil')
  await cluster.advance('1m')
  t.strictSame([calls, await stateOf()], [['first'], { status: 'running', waitingFor: ['second'] }])
  await cluster.restart('a')
  await node.processes.resume('fulfil')
  await endOf()
  t.strictSame(calls, ['first', 'second'])
})

t.test("an operator's end calls no further step, and still sends the recorded commands", async t => {
  const calls = []
  const { cluster, node, emit, endOf, typesOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      await flow.step('first', () => cluster.sleep('5s'))
      await Promise.all([
        flow.send(order, 'other', { type: 'Noted' }),
        flow.step('second', () => void calls.push('second')),
      ])
    }),
  )
  await emit('Placed')
  await cluster.sleep('1s')
  await node.processes.pause('fulfil')
  await cluster.advance('10s')
  t.match(await node.processes.endInstance('fulfil', 'o1', 'by phone'), {
    pendingCommands: [{ command: 'Noted' }],
  })
  await node.processes.resume('fulfil')
  await cluster.settle()
  t.strictSame([await endOf(), calls, await typesOf('order', 'other')], [{ status: 'ended' }, [], ['Noted']])
})

t.test('`steps` of the test cluster replaces a step by its name', async t => {
  const process = workflow((_, flow) => flow.step('label', fail(new PermanentError('the real carrier'))))
  const { emit, endOf } = await startShop(t, process, {
    steps: { fulfil: { label: ({ run }) => `L-${run}` } },
  })
  await emit('Placed')
  t.strictSame(await endOf(), finished('L-o1'))
  await t.rejects(startShop(t, process, { steps: { fulfill: {} } }), { message: /fulfill.*allowed: fulfil/ })
})

t.test('a long run gets snapshots, so that a load need not read all its steps', t =>
  onVirtualTime(t, async world => {
    const process = workflow(async (_, flow) => {
      for (let round = 0; round < 60; round += 1) await flow.step('count', () => round)
      await flow.waitFor('Paid', { timeout: '1d' })
    })
    const node = await world.start('a', { aggregates, partitions: 1, processes: [process] })
    await callsOf(node).emit('Placed')
    await world.advance(3000)
    const snapshot = world.diskOf('a').store.latestSnapshot({ type: 'glyn.process.fulfil', id: 'o1' })
    t.ok(snapshot?.sequence >= 50)
  }),
)
