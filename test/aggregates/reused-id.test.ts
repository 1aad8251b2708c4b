// A command id that returns with another command or other data is refused.
import t from 'tap'
import { createCommandId } from '../../src/api/commands/command-id.ts'
import { createCommandId as createInPage } from '../../src/client/fetch/web-platform.ts'
import { defineAggregate, reject } from '../../src/core/aggregate/aggregate.ts'
import { becauseOf } from '../../src/readers/reactions/cause.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: 0,
  grouped: true,
  handle(_state, { type, data }, { group, id }) {
    if (type === 'Fail') return reject('no', 'refused')
    if (type === 'Forward') group.execute('person', `${id}/owner`, { type: 'Name', data })
    // The hash is that of the data as sent.
    data.seen = true
    return { type: 'Done', data: {} }
  },
  apply: count => count + 1,
})
const person = defineAggregate({ ...account, type: 'person', subject: (_event, id) => id, personal: {} })
const reused = {
  code: 'COMMAND_ID_REUSED',
  message: /That command took effect, and this one was not executed/,
}

async function start(world: World, tuning = {}) {
  const node = await world.start('a', { aggregates: [account, person], partitions: 1 }, tuning)
  const send = (type: string, data: object, options = {}, to = 'account') =>
    node.execute(to, 'ann', { type, data }, { commandId: 'order-7', ...options })
  const storedHash = (commandId = 'order-7', type = 'account') => {
    const range = { partition: 1, commandId, throughIndex: 1000 }
    const [row] = world.diskOf('a').store.readCommand({ type, id: 'ann' }, range)
    return JSON.parse(row.metadata)['glyn.commandHash']
  }
  return { node, send, storedHash }
}

t.test('only the same command is replayed, whatever the order of its keys, also after a restart', t =>
  onVirtualTime(t, async world => {
    const first = await start(world)
    await first.send('Pay', { cents: 5, to: { a: 1, b: [1, 2] } })
    world.kill('a')
    const { node, send } = await start(world)
    await t.rejects(send('Refund', { cents: 5, to: { a: 1, b: [1, 2] } }), reused)
    await t.rejects(send('Pay', { cents: 5, to: { a: 1, b: [2, 1] } }), reused)
    const retry = await send('Pay', { to: { b: [1, 2], a: 1 }, cents: 5 }, { metadata: { try: '2' } })
    t.match(retry, { type: 'accepted', replayed: true, sequence: 1 })
    const events = [...retry.events, ...(await node.loadEvents('account', 'ann'))]
    t.same(
      events.map(({ metadata }) => metadata),
      [{}, {}],
      'readers do not see the hash',
    )
  }),
)

t.test('a command whose first use is not committed yet is refused too', t =>
  onVirtualTime(t, async world => {
    const { send } = await start(world)
    const ends = await Promise.allSettled([send('Pay', {}), send('Refund', {}), send('Pay', {})])
    t.match(ends, [{ value: { replayed: false } }, { reason: reused }, { value: { replayed: true } }])
  }),
)

t.test('a stored rejection is not the answer to another command', t =>
  onVirtualTime(t, async world => {
    const { send } = await start(world)
    await send('Fail', {}, { retry: true })
    await t.rejects(send('Pay', {}), { ...reused, message: /That command was rejected/ })
    t.match(await send('Fail', {}), { type: 'rejected', code: 'no' })
  }),
)

t.test('the hash of personal data is keyed, and is useless once the subject is forgotten', t =>
  onVirtualTime(t, async world => {
    const { node, send, storedHash } = await start(world)
    const { events } = await send('Name', { name: 'Ann' }, {}, 'person')
    await send('Forward', { name: 'Ann' })
    t.equal(storedHash('order-7', 'person').split('.')[1], events[0].key)
    t.equal(storedHash().split('.').length, 2, 'also if another member of the group has the subject')
    await t.rejects(send('Name', { name: 'Eve' }, {}, 'person'), reused)
    await t.rejects(send('Forward', { name: 'Eve' }), reused)
    t.match(await send('Forward', { name: 'Ann' }), { replayed: true })
    await node.forget('ann/owner')
    t.match(await send('Forward', { name: 'Eve' }), { replayed: true })
  }),
)

t.test('the commands of a reaction are exempt, and generated ids store no hash', t =>
  onVirtualTime(t, async world => {
    const { send, storedHash } = await start(world)
    const event = { id: 'order/7/1', commandId: 'x', metadata: {} }
    await becauseOf({ event }, () => send('Pay', { at: 1 }))
    t.match(await becauseOf({ event }, () => send('Pay', { at: 2 })), { replayed: true })
    for (const given of [undefined, createCommandId(), createInPage()])
      t.equal(storedHash((await send('Pay', {}, { commandId: given })).commandId), undefined)
  }),
)
