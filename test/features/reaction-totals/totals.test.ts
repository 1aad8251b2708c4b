// `handlers` and `processes` report on the whole cluster from any node, and say when their figures lack a part of it.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { counter } from '../../support/counter.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { add, required, settle, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const dunning = defineProcess({
  name: 'dunning',
  filter: { eventTypes: ['Added'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react: (_, { aggregate }) => [after('30d', send('counter', aggregate.id, add(1)), { name: 'due' })],
})
const mail = defineHandler({
  name: 'mail',
  onError: 'park',
  attempts: 1,
  handle() {
    throw new Error('no such mailbox')
  },
})
const options = { partitions: 6, aggregates: [counter], processes: [dunning], handlers: [mail] }

async function addTo(node: GlynNode, count: number): Promise<void> {
  for (let number = 0; number < count; number += 1) await node.execute('counter', `c-${number}`, add(1))
}

t.test('every node prints the totals, and its JSON keeps the figures of the node', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const queries = [defineQuery({ name: 'sum', handle() {}, answer: {} })]
  const a = await start('a', { ...options, queries })
  t.notMatch((await cli('queries --data-dir a')).out, /only/, 'one node is the whole cluster')
  for (const name of ['b', 'c']) await start(name, { ...options, queries })
  await advance(30_000)
  await addTo(a, 32)
  await advance(2000)
  const own: number[] = []
  for (const name of ['a', 'b', 'c']) {
    const { out } = await cli(`processes --data-dir ${name}`)
    t.match(out, /^dunning +running +0 +32 +0 +0 /m)
    t.match(out, /^dunning: 32 instances at version 1$/m)
    t.match((await cli(`handlers --data-dir ${name}`)).out, /^mail +running +0 +32 .*no such mailbox/m)
    const [listed] = JSON.parse((await cli(`processes --json --data-dir ${name}`)).out)
    t.match(listed, { cluster: { timers: 32, partitions: 6, isComplete: true } })
    own.push(listed.timers)
  }
  t.ok(Math.max(...own) < 32)
  t.equal(
    own.reduce((sum, timers) => sum + timers),
    32,
  )
  t.match(JSON.parse((await cli('handlers --json --data-dir a')).out), [
    { name: 'mail', cluster: { parked: 32 } },
  ])

  for (const line of [
    'queries',
    'queries pause sum',
    'queries resume sum',
    'queries rebuild sum --no-wait',
    'stats',
  ])
    t.match((await cli(`${line} --data-dir b`)).out, /^This (shows only|applies only to) b\b/m, line)
  t.match((await cli('status --data-dir b')).out, /^These tables show only b\. /m)
})

t.test('a leader without the file makes a total incomplete, and still lists it', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const a = await start('a', options)
  await start('b', options)
  await start('c', { ...options, processes: [] })
  await advance(30_000)
  const [total] = await a.processes.list()
  t.match(total, { isComplete: false, missing: [{ node: 'c', reason: 'not-loaded' }] })
  const { out } = await cli('processes --data-dir c')
  t.match(out, /^dunning +running +0\+ +0\+ /m)
  t.match(out, /^dunning: incomplete: the figures lack partitions? [\d, ]+ \(c has not loaded the file\)$/m)
  t.match(out, /^dunning: the instances were not counted: no process "dunning"/m)
})

t.test('a total is never complete and wrong while a leader fails, and is complete after the election', t =>
  onVirtualTime(t, async world => {
    const node = required((await startCluster(world, 3, options))[0])
    await addTo(node, 32)
    await world.advance(2000)
    world.kill('node-3')
    const total = async () => required((await node.processes.list())[0])
    const first = await total()
    t.match(first, { isComplete: false, missing: [{ reason: /^no-(answer|leader)$/ }] })
    t.ok(first.timers < 32 && first.partitions < 6)
    let last = first
    await world.until(
      async () => {
        last = await total()
        return last.isComplete
      },
      'the total is complete',
      { everyMs: 1 },
    )
    t.ok(last.timers === 32 || last.lag > 0, `${last.timers} timers, ${last.lag} behind`)
    await world.advance(2000)
    t.match(await total(), { isComplete: true, timers: 32, partitions: 6 })
  }),
)

t.test('a node that leads nothing shows the failure of another, and the pause', t =>
  onVirtualTime(t, async world => {
    const failing = { ...options, handlers: [defineHandler({ name: 'mail', handle: mail.handle })] }
    const a = await world.start('a', failing)
    const reader = await world.start('reader', { ...failing, role: 'query' })
    await settle(world)
    await addTo(a, 1)
    await world.advance(1000)
    t.match(await reader.handlers.list(), [
      { state: 'retrying', lastError: { message: /mailbox/ }, lastErrorNode: 'a', waits: { backoff: 1 } },
    ])
    await a.handlers.pause('mail')
    t.match(await reader.handlers.list(), [{ pausedBy: 'operator', isComplete: true }])
  }),
)
