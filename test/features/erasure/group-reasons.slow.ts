// A rejection may come from any member of a group. If that member has a `subject`, the reason is stored nowhere in plain text.
import t from 'tap'
import { createIsPersonal, hidesReason } from '../../../src/aggregates/personal-reasons.ts'
import type { AnyAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { reasonNotKept } from '../../../src/core/aggregate/outcome.ts'
import { defineActivity, defineAggregate, defineProcess, reject, send } from '../../../src/index.ts'
import { till } from '../../node/shop.ts'
import { leaderOf, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { assign, club, member } from '../claims/club.ts'

const personal: AnyAggregate = {
  ...member,
  subject: (_event, id) => id,
  personal: { WasSet: { emails: () => [] } },
}
const taking = assign({ bob: ['secret'] })
const reason = 'email:secret is taken by another aggregate'

t.test('the unique value of a member is not stored with the rejection of a command to its group', t =>
  onVirtualTime(t, async world => {
    const received: string[] = []
    const sending = {
      filter: { aggregateTypes: ['till'] },
      correlate: () => 'only',
      emptyState: null,
      react: () => [send('club', 'x', taking)],
    }
    const processes = [
      defineProcess({ ...sending, name: 'listing' }),
      defineProcess({
        ...sending,
        name: 'handling',
        rejected: (_, { message }) => void received.push(message),
      }),
    ]
    const node = await startMember(world, 'a', {
      partitions: 1,
      aggregates: [club, personal, till],
      processes,
    })
    await node.execute(club, 'x', assign({ ann: ['secret'], bob: ['bob'] }))

    t.match(await node.execute(club, 'x', taking, { retry: true, commandId: 'again' }), { message: reason })
    await node.execute('till', 't', { type: 'Pay', data: {} })
    await world.until(
      async () => received.length > 0 && (await node.processes.refused('listing')).length > 0,
      'both processes have the rejection',
    )
    t.same(received, [reason])
    t.match(await node.processes.refused('listing'), [{ code: 'claimed', message: reasonNotKept }])
    await world.advance(10_000)

    const { events } = node.store.readPartition(1, { afterIndex: 0, throughIndex: 1000, limit: 1000 })
    const outcomes = events.filter(({ aggregateType }) => aggregateType === 'glyn.outcome')
    t.equal(outcomes.length, 3)
    t.notMatch(JSON.stringify(outcomes), /email:secret/, 'the stored outcomes')
    t.notMatch(JSON.stringify([...node.store.settings()]), /email:secret/, 'the refusals for `explain`')
  }),
)

const shop = { grouped: 'shop', emptyState: {}, apply: state => state }
const customer = defineAggregate({
  ...shop,
  type: 'customer',
  subject: (_event, id) => id,
  personal: {},
  handle: () => ({ type: 'Joined', data: {} }),
})
/** An order that is named `<how it refuses>-<the type that it reads>`. */
const order = defineAggregate({
  ...shop,
  type: 'order',
  handle(_state, _command, { id, group }) {
    const [how, uses] = id.split('-')
    if (uses !== 'nothing') group.state(uses, 'ann')
    if (how === 'throws') throw new Error('the reason')
    return reject('too_late', 'the reason')
  },
})
const shown = ['rejects-nothing', 'rejects-order', 'throws-order']
const hidden = ['rejects-customer', 'throws-customer']
const refund = ({ aggregate }) => [send('order', aggregate.id, { type: 'Refund', data: {} })]
const refunding = { name: 'refunding', filter: { aggregateTypes: ['till'] } }
const senders = {
  process: {
    processes: [
      defineProcess({
        ...refunding,
        correlate: event => event.aggregate.id,
        emptyState: null,
        react: (_, event) => refund(event),
      }),
    ],
  },
  activity: { handlers: [defineActivity({ ...refunding, handle: async event => refund(event) })] },
}

for (const [kind, sender] of Object.entries(senders))
  t.test(`${kind}: a reason is hidden only if its command has used a subject`, t =>
    onVirtualTime(t, async world => {
      const nodes = await startCluster(world, 2, {
        partitions: 1,
        aggregates: [customer, order, till],
        ...sender,
      })
      const node = nodes.find(({ peerId }) => peerId !== leaderOf(world, 1).peerId)
      await node.execute('customer', 'ann', { type: 'Join', data: {} })
      for (const id of [...shown, ...hidden]) await node.execute('till', id, { type: 'Pay', data: {} })
      const { name } = refunding
      const list = () => node.processes.refused(name)
      await world.until(async () => (await list()).length === 5, 'all are listed', {
        withinMs: 600_000,
        everyMs: 1000,
      })
      const idsWith = (entries, pattern) =>
        entries.flatMap(({ aggregate, message }) => (pattern.test(message) ? aggregate.id : [])).sort()
      async function check(when) {
        t.same(idsWith(await list(), /the reason(?! is not kept)/), shown, when)
        t.same(idsWith(await list(), /the reason is not kept/), hidden, when)
      }
      await check('at first')
      await node.processes.retryRefused(name, { all: true })
      await check('after a retry through a follower')
    }),
  )

t.test('the word of the leader decides, and without it the reason is hidden', async t => {
  const senderWith = (...all) =>
    createIsPersonal(new Map(all.map(definition => [definition.type, { definition }])))
  t.equal(hidesReason(senderWith(customer, order), 'order', {}), true, 'the leader runs 0.11.0')
  t.equal(hidesReason(senderWith(customer, order), 'order', { usedSubject: false }), false)
  t.equal(hidesReason(senderWith(order), 'order', { usedSubject: true }), true, 'the leader has newer code')
})

t.test('a rejection that quotes an event which is not committed yet is encrypted with its key', t =>
  onVirtualTime(t, async world => {
    const guest = defineAggregate({
      type: 'guest',
      emptyState: { name: '' },
      subject: (_event, id) => id,
      personal: { Named: { name: () => 'Former guest' } },
      handle: ({ name }, { data }) =>
        name === '' ? { type: 'Named', data } : reject('named', `already named ${name}`),
      apply: (_, { data }) => data,
    })
    const node = await startMember(world, 'a', { partitions: 1, aggregates: [guest] })
    const aggregate = { type: 'guest', id: 'ann' }
    const name = (commandId: string) => {
      const command = { type: 'Name', data: { name: 'Annabel' } }
      return node.parts.host.execute(1, { aggregate, command, commandId, metadata: {}, keepsOutcome: true })
    }
    // With a durable key, the first command is proposed at once, and the second is decided on top of it.
    await node.parts.erasure.cipher.prepare(1, aggregate, ['ann'])
    const [, second] = await Promise.all([name('first'), name('second')])
    t.match(second, { message: 'already named Annabel' })
    const { events } = node.store.readPartition(1, { afterIndex: 0, throughIndex: 1000, limit: 1000 })
    t.notMatch(JSON.stringify(events), /Annabel/)
  }),
)
