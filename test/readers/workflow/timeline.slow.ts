// The timeline of a run: each call with its times, attempts and result, within bounds.
import t from 'tap'
import { visibleTimeline } from '../../../src/api/status/run-timeline.ts'
import { defineHandler, PermanentError } from '../../../src/index.ts'
import { customer, startShop, stock, workflow } from './shop.ts'

const secondsOf = ({ startedAt, endedAt }) =>
  endedAt && Math.round((Date.parse(endedAt) - Date.parse(startedAt)) / 1000)

t.test('each call has its turn, duration, attempts and result', async t => {
  const { cluster, node, emit } = await startShop(
    t,
    workflow(async (_, flow) => {
      await Promise.all([
        flow.step('scan', () => cluster.sleep('3s').then(() => 'x'.repeat(5000))),
        flow.step('flaky', ({ attempt }) => (attempt < 3 ? Promise.reject(new Error('503')) : { label: 7 })),
      ])
      await flow.step('card', () => Promise.reject(new PermanentError('declined'))).catch(() => {})
      await flow.send(stock, 'pen', { type: 'Reserve' })
      await flow.waitFor('Paid', { timeout: '1h' })
      return 'shipped'
    }),
  )
  await emit('Placed')
  await cluster.advance('1m')
  const running = await node.timeline('fulfil', 'o1')
  t.match(running, { status: 'running', startEvent: 'order/o1/1', endedAt: null, earlier: null })
  t.match(running.waits, { length: 1, 0: { kind: 'wait', name: 'Paid', due: running.calls[4].due } })
  await emit('Paid', 'o1', { cents: 5 })
  await cluster.advance('1s')
  const run = await node.timeline('fulfil', 'o1')
  t.match(run, { status: 'finished', result: { json: '"shipped"', state: 'whole' }, waits: { length: 0 } })
  t.match(run.calls, [
    { name: 'scan', turn: 1, state: 'done', attempts: 0, result: { json: /^"x{999}$/, state: 'cut' } },
    { name: 'flaky', turn: 1, state: 'done', attempts: 2, reason: null, result: { json: '{"label":7}' } },
    { name: 'card', state: 'failed', attempts: 1, reason: 'declined', result: null },
    { name: 'Reserve stock/pen', kind: 'send', state: 'done', result: { json: /"id":"stock\/pen\/1"/ } },
    { name: 'Paid', kind: 'wait', state: 'done', result: { json: /"cents":5/ } },
  ])
  t.equal(secondsOf(run.calls[0]), 3)
  t.notMatch(JSON.stringify(visibleTimeline(run, () => false)), /shipped|declined|label|cents|xxx/)
  await t.rejects(node.timeline('fulfil', 'o2'), { code: 'ENTITY_NOT_FOUND' })
  await t.rejects(node.timeline('none', 'o1'), { code: 'ENTITY_NOT_FOUND' })
})

t.test('a scheduled run has a timeline, also after an operator has ended it', async t => {
  const { cluster, node } = await startShop(
    t,
    workflow((_, flow) => flow.sleep('rest', '9d'), {
      filter: undefined,
      startOn: undefined,
      schedule: { every: '1h' },
    }),
  )
  await cluster.advance('90m')
  const { id } = (await node.processes.listInstances('fulfil')).instances.find(one => /^\d{4}-/.test(one.id))
  t.match(await node.timeline('fulfil', id), { startEvent: null, waits: [{ kind: 'sleep', name: 'rest' }] })
  await node.processes.endInstance('fulfil', id, 'not needed')
  t.match(await node.timeline('fulfil', id), {
    status: 'ended',
    reason: 'not needed',
    calls: [{ state: 'abandoned' }],
    waits: { length: 0 },
  })
})

t.test('a renamed handler with the name of a workflow does not hide its runs', async t => {
  const handlers = [defineHandler({ name: 'fulfil', formerly: 'mail', handle() {} })]
  const { node, emit, endOf } = await startShop(
    t,
    workflow(async () => 'shipped'),
    { handlers },
  )
  await emit('Placed')
  await endOf()
  t.match(await node.timeline('fulfil', 'o1'), { status: 'finished' })
})

t.test('the pages of a long run have each call once', async t => {
  const { cluster, node, emit, endOf } = await startShop(
    t,
    workflow(async (_, flow) => {
      for (let round = 0; round < 600; round += 1)
        await Promise.all([flow.step('a', () => round), flow.step('b', () => round)])
    }),
  )
  await emit('Placed')
  await cluster.advance('1m')
  await endOf()
  const pages = [await node.timeline('fulfil', 'o1')]
  while (pages[0].earlier !== null)
    pages.unshift(await node.timeline('fulfil', 'o1', { before: pages[0].earlier }))
  t.ok(pages.length > 2 && pages.every(({ calls, status }) => calls.length <= 500 && status === 'finished'))
  t.strictSame(
    pages.flatMap(({ calls }) => calls.map(({ result }) => Number(result.json))),
    Array.from({ length: 1200 }, (_, at) => Math.floor(at / 2)),
  )
})

t.test('results are erased with their subject', async t => {
  const { cluster, node } = await startShop(
    t,
    workflow(({ data }, flow) => flow.step('greet', () => `Hello ${data.name}`), {
      filter: { aggregates: [customer] },
      startOn: 'Register',
    }),
  )
  await node.execute('customer', 'c1', { type: 'Register', data: { name: 'Zebulon' } })
  await cluster.advance('1s')
  t.match(await node.timeline('fulfil', 'c1'), { calls: [{ result: { json: /Zebulon/ } }] })
  await node.forget('c1')
  const erased = { json: null, state: 'erased' }
  t.match(await node.timeline('fulfil', 'c1'), { result: erased, calls: [{ result: erased }] })
})
