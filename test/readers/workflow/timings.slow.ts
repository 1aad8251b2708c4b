// Runs and steps in the Speed view, on the map and in the metrics.
import t from 'tap'
import { defineProcess, PermanentError } from '../../../src/index.ts'
import { stepLabel } from '../../../src/readers/process/workflow/workflow-timings.ts'
import { createMetrics } from '../../../src/server/metrics/metrics.ts'
import { startShop, stock, workflow } from './shop.ts'

async function scrape(node): Promise<string> {
  const metrics = createMetrics(() => node)
  const { text } = await metrics.expose()
  metrics.close()
  return text
}

t.test('the label of a step is its name up to the first number, id or address', async t => {
  const labels = {
    'ask for account': 'ask for account',
    'send-mail': 'send-mail',
    'Größe prüfen': 'Größe prüfen',
    'page#2': 'page',
    'pay 3': 'pay',
    step17: 'step',
    'scan af3b27c1-9d41': 'scan',
    'ship:alice': 'ship',
    'ship order-17 today': 'ship order',
    'mail anna-lena.berg@example.com': 'mail',
    'anna@example.com': 'others',
    '17': 'others',
  }
  t.strictSame(Object.fromEntries(Object.keys(labels).map(name => [name, stepLabel(name)])), labels)
})

t.test('speed and flow add up the runs and the attempts of all nodes', async t => {
  const fulfil = workflow(async ({ data: { end } }, flow) => {
    if (end === 'refused') throw new PermanentError('not paid')
    for (const _ of [1, 2]) await flow.step(`pack ${flow.id}`, () => cluster.sleep('200ms'))
    await flow.step('charge', () => (end === 'unknown' ? Promise.reject(new Error('503')) : 1), {
      attempts: 2,
    })
    await flow.send(stock, flow.id, { type: 'Reserve' })
  })
  const plain = defineProcess({ name: 'plain', emptyState: {}, correlate: () => null, react: () => [] })
  const options = { nodes: 3, partitions: 6, processes: [fulfil, plain] }
  const { cluster, node, emit, endOf } = await startShop(t, fulfil, options)
  const boxOf = async name => (await node.flow()).boxes.find(box => box.name === name)
  t.strictSame((await boxOf('fulfil')).steps, [])
  t.equal((await boxOf('plain')).steps, undefined)

  for (const [index, end] of ['fine', 'fine', 'fine', 'refused', 'refused', 'unknown'].entries()) {
    await emit('Placed', `o${index}`, { end })
    await endOf(`o${index}`)
  }
  const { items } = await node.speed()
  const find = (kind, name) => items.find(item => item.kind === kind && item.name === name)
  t.match(find('workflow', 'fulfil'), { count: 6, rejected: 2, failed: 1 })
  t.match(find('step', 'fulfil pack'), { count: 8, failed: 0, p50Ms: 175 }, 'the middle of its bucket')
  t.ok(find('workflow', 'fulfil').p99Ms > 400, 'a run includes its steps')
  t.strictSame((await boxOf('fulfil')).steps, [
    { name: 'charge', count: 5, failed: 2 },
    { name: 'pack', count: 8, failed: 0 },
  ])
  const { boxes, lines } = await node.flow()
  const arrows = lines.map(({ from, to, count }) => `${boxes[from].name} to ${boxes[to].name}: ${count}`)
  t.strictSame(
    arrows.filter(arrow => arrow.includes('fulfil')),
    ['order to fulfil: 6', 'fulfil to stock: 3'],
  )
})

t.test('the metrics count stopped and failing runs, and hold no id and no error', async t => {
  const { cluster, node, emit, endOf } = await startShop(
    t,
    workflow(async ({ type, data }, flow) => {
      if (data.hasBug) throw new TypeError(type)
      await flow.step(`mail ${data.to}`, async () => {
        await cluster.sleep('1s')
        if (data.isDown) throw new Error(`no mailbox for ${data.to}`)
      })
    }),
  )
  await emit('Placed', 'run-1', { to: 'anna@example.com' })
  await endOf('run-1')
  t.match(await scrape(node), 'glyn_workflow_runs{name="fulfil",state="stopped"} 0')
  for (const id of ['run-2', 'run-3']) await emit('Placed', id, { hasBug: true })
  await emit('Placed', 'run-4', { to: 'anna@example.com', isDown: true })
  await cluster.sleep('1m')

  const text = await scrape(node)
  t.match(text, 'glyn_workflow_runs{name="fulfil",state="stopped"} 2')
  t.match(text, 'glyn_workflow_runs{name="fulfil",state="failing"} 1')
  t.match(text, 'glyn_call_seconds_count{kind="workflow",name="fulfil"} 1')
  t.match(text, /^glyn_calls_refused_total\{kind="step",name="fulfil mail",end="failed"\} ([5-9]|\d\d)$/m)
  t.match(text, /^glyn_reader_busy_seconds_total\{kind="process",name="fulfil"\} ([6-9]|\d\d)/m)
  t.notMatch(text, /anna|run-\d/)
})

t.test('a workflow has at most 100 labels, and takes none from another', async t => {
  const letters = [...'abcdefghijk']
  const many = workflow((_, flow) =>
    Promise.all(letters.flatMap(a => letters.map(b => flow.step(`scan ${a}${b}`, () => 0)))),
  )
  const other = workflow((_, flow) => flow.step('mail', () => 0), { name: 'notify', startOn: 'Paid' })
  const { node, emit, endOf } = await startShop(t, many, { processes: [many, other] })
  await emit('Placed')
  await endOf()
  await emit('Paid', 'o2')
  await node.processes.waitForEnd('notify', 'o2')
  const steps = (await node.speed()).items.filter(({ kind }) => kind === 'step')
  const counts = Object.fromEntries(steps.map(({ name, count }) => [name, count]))
  t.equal(steps.length, 102)
  t.has(counts, { 'fulfil others': 21, 'notify mail': 1 })
})
