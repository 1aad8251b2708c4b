// `forget` stays unfinished while a subject has data in plain text, from before `subject` or `personal` covered it.
import t from 'tap'
import { defineActivity, defineAggregate, defineQuery } from '../../../src/index.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const first = defineAggregate({
  type: 'order',
  emptyState: { holder: 'nobody' },
  handle: (_state, event) => event,
  apply: (state, { type, data }) => (type === 'Assigned' ? { holder: data.holder } : state),
})
const erased = () => 'erased'
const declaring = (Placed, more = {}) => ({
  ...first,
  subject: ({ type, data }) => (type === 'Placed' ? data.by : undefined),
  personal: { Placed: { by: 'keep', ...Placed } },
  ...more,
})
const encrypting = declaring({ email: erased })

const place = (node, id: string, by: string | undefined, more: object = { email: `${by}@example.org` }) =>
  node.execute('order', id, { type: 'Placed', data: { by, ...more } })
const textsOf = ({ unencrypted = [] }) => unencrypted.map(({ text }) => text).sort()

async function restart(world, node, aggregate) {
  await node.close()
  return await world.start('a', { aggregates: [aggregate] })
}

t.test('events from before `subject` are named, until they are deleted or accepted', t =>
  onVirtualTime(t, async world => {
    let node = await world.start('a', { aggregates: [first] })
    for (const [id, by] of [
      ['own', 'ann'],
      ['shared', 'ann'],
      ['shared', 'bob'],
      ['other', 'bob'],
    ])
      await place(node, id, by)
    node = await restart(world, node, encrypting)
    await place(node, 'new', 'ann')
    await place(node, 'shared', 'carl')

    const report = await node.forget('ann')
    t.equal(report.complete, false)
    const [own, shared] = textsOf(report)
    t.match(own, /^order\/own has personal data .* event 1 \(Placed: email\)\. .*glyn-node delete order own/)
    t.match(shared, /^order\/shared has .* event 1 .* not about this subject/)
    t.notMatch(shared, /delete/)
    t.equal(textsOf(report).length, 2)
    t.match(await node.forget('carl'), { complete: true })

    await node.deleteAggregate('order', 'own')
    await world.advance(60_000)
    t.strictSame(textsOf(await node.forgetStatus('ann')), [shared])
    const accepted = await node.forget('ann', { acceptUnencrypted: true })
    t.match([accepted.complete, accepted.notReached[0].text], [true, /^order\/shared .* has accepted that/])

    node = await restart(world, node, encrypting)
    t.match(await node.forgetStatus('ann'), { complete: true }, 'the acceptance is durable')
    t.equal(textsOf(await node.forget('bob')).length, 2, 'a subject without keys is not taken for a typo')
    await t.rejects(node.forget('dora'), { code: 'ENTITY_NOT_FOUND' })
  }),
)

t.test('every member finds the events, also without a replica, and learns of the acceptance', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('a', { aggregates: [first], replicas: 1 })
    const ids = ['o-1', 'o-2', 'o-3', 'o-4']
    for (const id of ids) await place(old, id, 'ann')
    const a = await restart(world, old, encrypting)
    const b = await world.start('b', { aggregates: [encrypting] })
    await world.advance(30_000)
    for (const node of [a, b]) t.equal(textsOf(await node.forget('ann')).length, ids.length)
    await b.forget('ann', { acceptUnencrypted: true })
    t.match(await a.forgetStatus('ann'), { complete: true })
  }),
)

t.test('during a rollout, a node with the earlier code reports what the other members find', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', { aggregates: [declaring({ email: 'keep' })] })
    await place(a, 'o-1', 'ann')
    const b = await world.start('b', { aggregates: [encrypting] })
    await world.advance(30_000)
    const report = await a.forget('ann')
    t.equal(report.complete, false)
    t.match(textsOf(report), [/^order\/o-1 has personal data/])
    t.match(await a.forget('ann', { acceptUnencrypted: true }), { complete: true })
    t.match(await b.forgetStatus('ann'), { complete: true })
  }),
)

const emails = defineQuery({
  name: 'emails',
  filter: { aggregateTypes: ['order'], eventTypes: ['Placed'] },
  init: db => db.exec('create table if not exists emails (email text)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into emails values (?)').run(data.email)
  },
  answer: { all: db => db.prepare('select email from emails').pluck().all() },
})

t.test('after the deletion of such events, `forget` waits until the read models have lost them', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('a', { aggregates: [first], queries: [emails] })
    await place(old, 'o-1', 'ann')
    await place(old, 'o-2', 'bob')
    await old.close()
    const node = await world.start('a', { aggregates: [encrypting], queries: [emails] })
    t.match(await node.forget('ann'), { complete: false, readModels: { length: 0 } })
    await node.deleteAggregate('order', 'o-1')
    t.match(await node.forgetStatus('ann'), { complete: false, readModels: [{ query: 'emails' }] })
    t.match(await node.forget('carl', { force: true, timeoutMs: 500 }), { complete: true })
    t.match(await node.forget('ann', { timeoutMs: 30_000 }), { complete: true })
    t.strictSame(await node.query('emails', 'all', {}), ['bob@example.org'])
  }),
)

t.test('after a carry has removed such events, `forget` names the read models until that is accepted', t =>
  onVirtualTime(t, async world => {
    const carrying = { ...encrypting, carry: { events: ['Carried'], keepFor: '1s' } }
    let node = await world.start('a', { aggregates: [first] })
    for (const by of ['ann', 'bob']) await place(node, 'shared', by)
    node = await restart(world, node, carrying)
    t.match(textsOf(await node.forget('ann')), [/Carry its state forward/])
    await node.execute('order', 'shared', { type: 'Carried', data: {} })
    await world.advance(120_000)
    node = await restart(world, node, carrying)
    const report = await node.forget('ann')
    t.equal(report.complete, false)
    t.match(textsOf(report), [/^events of a shared order .* are removed, .* queries rebuild/])
    t.match(await node.forget('ann', { acceptUnencrypted: true }), { complete: true })
  }),
)

const lines = [{ guest: 'Ann', note: 'at home', price: 30 }]
const nested = { guest: erased, note: 'keep', price: 'keep' }
for (const [claim, before, data, after, fields] of [
  ['a kept field', { email: 'keep' }, { email: 'a@b.c' }, encrypting, 'email'],
  ['a kept list', { lines: 'keep' }, { lines }, declaring({ lines: nested }), 'lines.guest'],
  [
    'a kept nested field',
    { lines: nested },
    { lines },
    declaring({ lines: { ...nested, note: erased } }),
    'lines.note',
  ],
  ['a whole list with kept parts', { lines: nested }, { lines }, declaring({ lines: () => [] }), 'lines'],
  [
    'a kept field that an upcaster has renamed',
    { mail: 'keep' },
    { mail: 'a@b.c' },
    declaring({ email: erased }, { upcast: { Placed: [({ by, mail }) => ({ by, email: mail })] } }),
    'email',
  ],
  ['an unchanged nested rule', { lines: nested }, { lines }, declaring({ lines: nested })],
  ['a list that was replaced whole', { lines: () => lines }, { lines }, declaring({ lines: nested })],
  [
    'a personal field that an upcaster has renamed',
    { mail: erased },
    { mail: 'a@b.c' },
    declaring({ email: erased }, { upcast: { Placed: [({ by, mail }) => ({ by, email: mail })] } }),
  ],
])
  t.test(`${claim} ${fields ? 'that is personal now is named' : 'exposes nothing'}`, t =>
    onVirtualTime(t, async world => {
      const old = await world.start('a', { aggregates: [declaring(before)] })
      await place(old, 'o-1', 'ann', data)
      const report = await (await restart(world, old, after)).forget('ann')
      t.equal(report.complete, fields === undefined)
      t.match(textsOf(report), fields ? [`event 1 (Placed: ${fields}). All its events`] : [])
    }),
  )

t.test('an old event gets its subject from the state, or counts for everyone in its aggregate', t =>
  onVirtualTime(t, async world => {
    let node = await world.start('a', { aggregates: [first] })
    for (const holder of ['ann', 'bob']) {
      await node.execute('order', 'o-1', { type: 'Assigned', data: { holder } })
      await place(node, 'o-1', undefined)
    }
    const subject = ({ type }, _id, { holder }) => (type === 'Placed' ? holder : undefined)
    node = await restart(world, node, { ...encrypting, subject })
    t.match(textsOf(await node.forget('ann')), [/^order\/o-1 .* event 2 /])
    t.match(textsOf(await node.forget('bob')), [/^order\/o-1 .* event 4 /])

    node = await restart(world, node, encrypting)
    await place(node, 'o-1', 'carl')
    t.match(textsOf(await node.forget('carl')), [/^order\/o-1 .* event 4 .* not about this subject/])
  }),
)

t.test("an activity's `forget` fails, and is retried until the events are accepted", t =>
  onVirtualTime(t, async world => {
    const old = await world.start('a', { aggregates: [first] })
    await place(old, 'o-1', 'ann')
    await old.close()
    const outcomes: string[] = []
    const erase = defineActivity({
      name: 'erase',
      filter: { eventTypes: ['Left'] },
      async handle(_event, { forget }) {
        await forget('ann').catch(error => {
          outcomes.push(error.message)
          throw error
        })
        outcomes.push('done')
        return []
      },
    })
    const node = await world.start('a', { aggregates: [encrypting], handlers: [erase] })
    await node.execute('order', 'o-2', { type: 'Left' })
    await world.advance(5000)
    t.match(outcomes.at(-1), /^the erasure is unfinished: order\/o-1 has personal data/)
    await node.forget('ann', { acceptUnencrypted: true })
    await world.advance(120_000)
    t.equal(outcomes.at(-1), 'done')
  }),
)

t.test('the history is read once, also across a restart', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const subject = ({ type, data }) => {
      calls += 1
      return type === 'Placed' ? data.by : undefined
    }
    const counting = { ...encrypting, subject }
    let node = await world.start('a', { aggregates: [counting] })
    const assign = (count: number) =>
      Promise.all(
        Array.from({ length: count }, (_, at) =>
          node.execute('order', `o-${at}`, { type: 'Assigned', data: { holder: 'x' } }),
        ),
      )
    async function callsOfForget(name: string): Promise<number> {
      calls = 0
      t.match(await node.forget(name, { force: true }), { complete: true })
      return calls
    }
    await assign(450)
    t.equal(await callsOfForget('ann'), 450)
    node = await restart(world, node, counting)
    t.equal(await callsOfForget('bob'), 0)
    await assign(3)
    t.equal(await callsOfForget('carl'), 3)
  }),
)

t.test('the command exits with 4 and names the aggregate, until the events are accepted', async t => {
  const world = await createServedWorld(t)
  let subject: string | undefined
  const node = await world.start('data', { aggregates: [{ ...first, subject: () => subject, personal: {} }] })
  await place(node, 'o-1', 'ann')
  subject = 'ann'
  t.match(await world.cli('forget ann --yes'), { code: 4, out: /order\/o-1 has .*--accept-unencrypted/s })
  t.match(await world.cli('forget ann --status --accept-unencrypted'), { code: 2 })
  t.match(await world.cli('forget ann --yes --accept-unencrypted'), { code: 0, out: /has accepted that/ })
})
