// A rejection that arrives after the end of its instance reaches no code, so an operator must see it.
import t from 'tap'
import { summarizeStory } from '../../../src/api/status/story-api.ts'
import { defineAggregate, defineProcess, end, reject, send } from '../../../src/index.ts'
import { settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

/** Each command becomes the event of the same name, except for a refund that is not allowed. */
const order = defineAggregate({
  type: 'order',
  emptyState: { isAllowed: false },
  handle: ({ isAllowed }, { type, data }) =>
    type === 'Refund' && !isAllowed ? reject('too_old', 'no refund') : { type, data },
  apply: (state, { type }) => (type === 'Allow' ? { isAllowed: true } : state),
})

function refunds(fields = {}) {
  const received: string[] = []
  const process = defineProcess({
    name: 'refunds',
    filter: { eventTypes: ['Cancel', 'Ask', 'Break', 'Reopen'] },
    correlate: event => event.aggregate.id,
    emptyState: {},
    attempts: 1,
    react(_, { type, aggregate, data }) {
      const refund = send(data.type ?? 'order', data.to ?? aggregate.id, { type: 'Refund' })
      if (type === 'Break') throw new Error('a bug')
      return { Cancel: [refund, end()], Ask: [refund] }[type]
    },
    rejected: (_, { code }) => void received.push(code),
    ...fields,
  })
  return { received, options: { partitions: 1, aggregates: [order], processes: [process] } }
}

const run = (node, type: string, data = {}) => node.execute('order', 'o-1', { type, data })
const listed = { entry: '1.0/o-1', command: 'Refund', code: 'too_old', message: 'no refund' }
const summaryOf = async node => summarizeStory(await node.story('order/o-1'), String).join('\n')

t.test('a rejection after the end is listed once, is in the story, and can be retried', t =>
  onVirtualTime(t, async world => {
    const { received, options } = refunds()
    let node = await startMember(world, 'a', options)
    await run(node, 'Cancel')
    await world.advance(6000)
    t.same(received, [])
    t.match(await node.processes.refused('refunds'), [listed])
    t.match((await node.status()).problems, [/process refunds has a refused command/])
    t.match(
      await summaryOf(node),
      'refused Refund: no refund. The instance ended without receiving the rejection.',
    )
    await run(node, 'Allow')
    await node.processes.retryRefused('refunds', { of: 'o-1' })
    t.match((await node.loadEvents('order', 'o-1')).at(-1), { type: 'Refund' })
    world.kill('a')
    node = await startMember(world, 'a', options)
    await world.advance(6000)
    t.same(await node.processes.refused('refunds'), [], 'a repeated step does not list it again')
  }),
)

t.test('a rejection that the instance receives is not listed', t =>
  onVirtualTime(t, async world => {
    const { received, options } = refunds()
    const node = await startMember(world, 'a', options)
    await run(node, 'Ask')
    await world.advance(1000)
    await run(node, 'Cancel', { to: 'o-2' })
    await world.advance(1000)
    t.same(received, ['too_old'])
    t.match(await node.processes.refused('refunds'), [{ aggregate: { id: 'o-2' } }])
    const { boxes } = await node.story('order/o-1')
    t.same(
      boxes.flatMap(({ commands }) => commands.map(({ isUnreceived }) => isUnreceived)),
      [undefined, true],
    )
  }),
)

/** The target's type is missing at first, so the refund is still under way during `meanwhile`. */
async function withSlowRefund(world, fields, first: string, meanwhile) {
  const { received, options } = refunds(fields)
  const early = await startMember(world, 'a', options)
  await run(early, first, { type: 'bank' })
  await world.advance(500)
  await meanwhile(early)
  await world.advance(500)
  await world.stop('a')
  const node = await startMember(world, 'a', { ...options, aggregates: [order, { ...order, type: 'bank' }] })
  await world.advance(6000)
  return { received, node, refused: await node.processes.refused('refunds') }
}

t.test("a rejection after an operator's end is listed", t =>
  onVirtualTime(t, async world => {
    const endIt = node => node.processes.endInstance('refunds', 'o-1', 'paid in cash')
    t.match(await withSlowRefund(world, {}, 'Ask', endIt), { received: [], refused: [listed] })
  }),
)

t.test('a rejection from before a restart of the instance is listed', t =>
  onVirtualTime(t, async world => {
    const restartOn = ({ type }) => type === 'Reopen'
    const { node, ...result } = await withSlowRefund(world, { restartOn }, 'Cancel', one =>
      run(one, 'Reopen'),
    )
    t.match(result, { received: [], refused: [listed] })
    t.match((await node.processes.listInstances('refunds')).instances, [{ status: 'running' }])
    t.match(await summaryOf(node), /The instance ended without/)
  }),
)

t.test('a rejection that waits behind a parked event is listed when an operator ends the instance', t =>
  onVirtualTime(t, async world => {
    const { node, received, refused } = await withSlowRefund(world, {}, 'Ask', one => run(one, 'Break'))
    t.match(refused, [{ command: 'Break' }])
    await node.processes.endInstance('refunds', 'o-1', 'paid in cash')
    await world.advance(3000)
    t.match([received, await node.processes.refused('refunds')], [[], [listed]])
  }),
)

t.test('the story shows a rejection by a deleted aggregate, which stores no outcome', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', refunds().options)
    await node.execute('order', 'gone', { type: 'Note', data: {} })
    await world.advance(1000)
    await node.deleteAggregate('order', 'gone')
    await run(node, 'Cancel', { to: 'gone' })
    await world.advance(3000)
    t.match(await node.processes.refused('refunds'), [{ code: 'AGGREGATE_ENDED' }])
    t.match(await summaryOf(node), /order\/gone refused Refund: .*The instance ended without/)
  }),
)

for (const [fields, type, count] of [
  [{ harmlessAfterEnd: { rejections: ['too_old'] } }, 'Cancel', 0],
  [{ harmlessAfterEnd: { rejections: ['other'] } }, 'Cancel', 1],
  [{ harmlessAfterEnd: { rejections: ['too_old'] }, rejected: undefined }, 'Cancel', 0],
  [{ harmlessAfterEnd: { rejections: ['too_old'] }, rejected: undefined }, 'Ask', 1],
])
  t.test(
    `${Object.keys(fields)} with ${fields.harmlessAfterEnd.rejections} lists ${count} after ${type}`,
    t =>
      onVirtualTime(t, async world => {
        const node = await startMember(world, 'a', refunds(fields).options)
        await run(node, type)
        await world.advance(1000)
        t.equal((await node.processes.refused('refunds')).length, count)
      }),
  )

t.test("an instance's commands keep their order under failovers, and each rejection is listed once", t =>
  onVirtualTime(t, async world => {
    // The targets are in different partitions, so only the instance can order their commands.
    const process = defineProcess({
      name: 'refunds',
      filter: { eventTypes: ['Batch'] },
      correlate: () => 'all',
      emptyState: {},
      restartOn: () => true,
      rejected: () => [],
      react: (_, { sequence }) => [
        ...[1, 2, 3, 4, 5].map(at =>
          send('order', `t-${at}`, { type: 'Note', data: { n: sequence * 10 + at } }),
        ),
        send('order', 't-1', { type: 'Refund' }),
        end(),
      ],
    })
    const options = { partitions: 4, aggregates: [order], processes: [process] }
    for (const name of 'abc') await startMember(world, name, options)
    await settle(world)
    for (const name of 'abcabc') {
      for (const _ of [1, 2]) await run(world.nodes()[0], 'Batch')
      await world.advance(20)
      world.kill(name)
      await world.advance(5000)
      await startMember(world, name, options)
      await settle(world)
    }
    await world.advance(15_000)
    const [node] = world.nodes()
    const notes = (await Promise.all([1, 2, 3, 4, 5].map(at => node.loadEvents('order', `t-${at}`)))).flat()
    notes.sort((a, b) => a.data.n - b.data.n)
    const times = notes.map(({ time }) => time)
    t.equal(notes.length, 60)
    t.same(times, times.toSorted())
    t.ok(new Set(notes.map(({ position }) => position.partition)).size > 1)
    t.equal((await node.processes.refused('refunds')).length, 12)
  }),
)
