// The story of an aggregate shows each step and wait of its run, and ends with what the run is waiting for.
import t from 'tap'
import { describeCall, summarizeStory, visibleStory } from '../../../src/api/status/story-api.ts'
import { PermanentError } from '../../../src/index.ts'
import { customer, startShop, stock, workflow } from './shop.ts'

const clock = () => 'T'
const linesOf = story =>
  story.boxes.flatMap(box => [
    ...(box.calls === undefined ? [`${box.kind} ${box.title}`] : []),
    ...box.commands.map(({ command, state }) => `${command} ${state}`),
    ...(box.calls ?? []).map(call => describeCall(call, box, clock)),
    ...(box.isEnd ? ['end'] : []),
  ])
const waitsOf = story => summarizeStory(story, clock).slice(1)
const fail = error => () => Promise.reject(error)

t.test('each call has its outcome and its duration, in the order of the function', async t => {
  const { cluster, node, emit } = await startShop(
    t,
    workflow(async (_, flow) => {
      await flow.step('scan', () => cluster.sleep('3s'))
      await flow.step('card', fail(new PermanentError('declined'))).catch(() => {})
      await flow.send(stock, 'pen', { type: 'Reserve' })
      await flow.waitFor('Paid', { timeout: '1h' })
      await Promise.race([flow.waitFor('Shipped', { timeout: '2d' }), flow.sleep('patience', '3d')])
    }),
  )
  await emit('Placed')
  await cluster.advance('2h')
  const waiting = await node.story('order/o1')
  t.strictSame(waitsOf(waiting), [
    'Workflow fulfil/o1: the wait for Shipped lasts until T.',
    'Workflow fulfil/o1: the sleep patience lasts until T.',
  ])
  const { time, calls } = waiting.boxes.at(-1)
  t.strictSame(
    calls.map(({ due }) => (Date.parse(due) - Date.parse(time)) / 86_400_000),
    [2, 3],
  )
  await emit('Shipped')
  await cluster.advance('1s')
  const ended = await node.story('order/o1')
  t.strictSame(waitsOf(ended), [])
  t.strictSame(linesOf(ended), [
    'event Placed',
    'step Placed',
    'step scan: done after 3 s',
    'step card: failed after 0 s: declined',
    'Reserve done',
    'event Reserve',
    'wait for Paid: timed out after 60 min',
    'wait for Shipped: done after 59 min',
    'patience: abandoned after 59 min',
    'event Shipped',
    'step Shipped',
    'end',
  ])
})

t.test(
  'a failing step has its attempts and its error, which needs the permission to read the run',
  async t => {
    const { cluster, node, emit } = await startShop(
      t,
      workflow((_, flow) => flow.step('label', fail(new Error('503 from the carrier')))),
    )
    await emit('Placed')
    await cluster.advance('1h')
    const story = await node.story('order/o1')
    t.match(waitsOf(story), [
      /^Workflow fulfil\/o1: step label has failed \d\d times; the next attempt is at T. Last error: 503 from/,
      '  After a fix: glyn-node processes retry fulfil o1',
    ])
    t.ok(Date.parse(story.boxes.at(-1).calls[0].due) > cluster.now())
    const restricted = visibleStory(story, ({ type }) => type === 'order')
    t.match(waitsOf(restricted), [
      /step label has failed \d\d times.* you may not read the reason/,
      /After a fix/,
    ])
    t.notMatch(JSON.stringify(restricted), /503/)
  },
)

t.test('a stopped run and a failed one say why', async t => {
  const { cluster, node, emit } = await startShop(
    t,
    workflow(async ({ aggregate }) => {
      throw aggregate.id === 'o1' ? new TypeError('a bug') : new PermanentError('no such product')
    }),
  )
  await emit('Placed')
  await emit('Placed', 'o2')
  await cluster.advance('1s')
  t.match(waitsOf(await node.story('order/o1')), [
    /^Workflow fulfil\/o1: the run is stopped until .*a bug/,
    /processes retry fulfil o1$/,
  ])
  t.strictSame(waitsOf(await node.story('order/o2')), ['The run fulfil/o2 has failed: no such product.'])
})

t.test('a long run shows its newest steps', async t => {
  const { cluster, node, emit } = await startShop(
    t,
    workflow(async (_, flow) => {
      for (let page = 0; page < 150; page += 1) await flow.step('page', () => page)
      await flow.waitFor('Paid', { timeout: '1h' })
    }),
  )
  await emit('Placed')
  await cluster.advance('1m')
  const story = await node.story('order/o1')
  t.strictSame(waitsOf(story), ['Workflow fulfil/o1: the wait for Paid lasts until T.'])
  t.match(story.notes, [/^The first 52 steps of the run fulfil\/o1 are left out/])
})

t.test('an error that quotes a person is erased with her', async t => {
  const { cluster, node } = await startShop(
    t,
    workflow(({ data }, flow) => flow.step('mail', fail(new PermanentError(`no mail for ${data.name}`))), {
      filter: { aggregates: [customer] },
      startOn: 'Register',
    }),
  )
  await node.execute('customer', 'c1', { type: 'Register', data: { name: 'Zebulon' } })
  await cluster.advance('1s')
  t.match(waitsOf(await node.story('customer/c1')), [/no mail for Zebulon/])
  await node.forget('c1')
  const story = await node.story('customer/c1')
  t.match(linesOf(story).join('\n'), /step mail: failed after 0 s: the text was erased/)
  t.notMatch(JSON.stringify(story), /Zebulon/)
})
