// An erased event keeps its type and its kept fields: in states, snapshots, claims, reactions, exports and imports.
import { Readable } from 'node:stream'
import t from 'tap'
import { z } from 'zod'
import { exportToStream, runImport, runningSource } from '../../../src/features/export/index.ts'
import { defineAggregate, defineProcess, send } from '../../../src/index.ts'
import { entriesOf, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { regroup } from '../regroup/regrouping.ts'

const Booked = z.object({ guest: z.string(), seat: z.int(), email: z.email() })
const show = defineAggregate({
  type: 'show',
  grouped: 'theatre',
  emptyState: {},
  snapshotEvery: 2,
  commands: { Book: Booked.extend({ also: z.string().optional() }) },
  events: { Booked },
  handle(_state, { data: { also, ...data } }, { group }) {
    if (also !== undefined)
      group.execute('show', also, { type: 'Book', data: { ...data, email: `2${data.email}` } })
    return { type: 'Booked', data }
  },
  apply: (state, { data }) => ({ ...state, [data.seat]: data.email }),
  claims: state => Object.values(state),
  subject: ({ data }) => data.guest,
  personal: { Booked: { guest: 'keep', seat: 'keep', email: token => `${token}@erased.invalid` } },
})
const standIn = /^[0-9a-f]{32}@erased\.invalid$/
const booking = (guest: string, seat: number, more = {}) => ({
  type: 'Book',
  data: { guest, seat, email: `${guest}@example.org`, ...more },
})
const stateOf = async (node, id: string) => (await node.loadAggregate('show', id)).state
const options = { aggregates: [show], partitions: 1 }

t.test('every node keeps the seat of a forgotten guest, and frees her unique value', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, options)
    const [a] = nodes
    const first = await a.execute(show, 'a', booking('ann', 1), { commandId: 'first' })
    for (const one of [booking('bob', 2), booking('ann', 3)]) await a.execute(show, 'a', one)
    t.strictSame(first.events, (await a.loadEvents('show', 'a')).slice(0, 1))
    t.strictSame(first.events[0].personal, ['email'])
    const taking = booking('cy', 1, { email: 'ann@example.org' })
    t.match(await a.execute(show, 'b', taking), { code: 'claimed' })

    await a.forget('ann', { timeoutMs: 60_000 })
    for (const node of nodes) {
      const state = await stateOf(node, 'a')
      t.match(state, { 1: standIn, 2: 'bob@example.org' })
      t.equal(state[3], state[1], 'equal values have equal tokens')
      const [erased] = await node.loadEvents('show', 'a')
      t.hasStrict(erased, {
        type: 'Booked',
        isErased: true,
        personal: undefined,
        data: { guest: 'ann', seat: 1 },
      })
      const retried = await node.execute(show, 'a', booking('ann', 1), { commandId: 'first' })
      t.strictSame(retried.events, [erased])
    }
    t.match(await a.execute(show, 'b', taking), { type: 'accepted' })
    await t.rejects(a.execute(show, 'a', booking('ann', 4, { email: 'new@example.org' })), {
      code: 'SUBJECT_FORGOTTEN',
    })
    await t.rejects(
      a.append([
        {
          aggregate: { type: 'show', id: 'c' },
          expectedSequence: 0,
          commandId: 'more',
          timeMs: 1,
          metadata: '{}',
          events: [
            { type: 'Booked', version: 1, data: JSON.stringify(booking('dan', 1, { phone: '1' }).data) },
          ],
        },
      ]),
      { code: 'AGGREGATE_FAILED', message: /does not classify phone/ },
    )
  }),
)

t.test('a reaction stores only the rest for a forgotten subject, also in other members of a group', t =>
  onVirtualTime(t, async world => {
    const rebook = defineProcess({
      name: 'rebook',
      filter: { aggregateTypes: ['show'], eventTypes: ['Booked'] },
      correlate: ({ data }) => (data.guest === 'bob' ? 'only' : undefined),
      emptyState: null,
      react: () => [send('show', 'b', booking('ann', 5, { email: 'secret@example.org', also: 'c' }))],
    })
    const node = await startMember(world, 'a', { ...options, processes: [rebook] })
    await node.execute(show, 'a', booking('ann', 1))
    await node.forget('ann', { timeoutMs: 60_000 })
    await node.execute(show, 'a', booking('bob', 2))
    await world.until(() => stateOf(node, 'b').then(state => 5 in state), 'the reaction has booked')

    const states = [await stateOf(node, 'b'), await stateOf(node, 'c')]
    t.match(states, [{ 5: standIn }, { 5: standIn }])
    t.match(await node.loadEvents('show', 'c'), [{ type: 'Booked', isErased: true, key: undefined }])
    const stored = entriesOf(node, 1).map(({ payload }) => Buffer.from(payload).toString())
    t.notMatch(stored.filter(text => !text.includes('glyn.process')).join(), 'secret@')
    world.kill('a')
    const restarted = await startMember(world, 'a', options)
    t.strictSame([await stateOf(restarted, 'b'), await stateOf(restarted, 'c')], states)
  }),
)

t.test('a node does not start with a subject that lacks `personal`', t =>
  onVirtualTime(t, async world => {
    const aggregates = [{ ...show, personal: undefined }]
    await t.rejects(startMember(world, 'a', { aggregates }), /show has a subject, but no `personal`/)
  }),
)

t.test('a regrouped backup keeps erased events, and the rest of the others', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', options)
    for (const one of [booking('ann', 1), booking('bob', 2)]) await old.execute(show, 'a', one)
    await old.forget('ann', { timeoutMs: 60_000 })
    const before = await stateOf(old, 'a')
    const { node } = await regroup(world, old, 'new', { ...options, partitions: 4 })
    t.strictSame(await stateOf(node, 'a'), before)
    await node.forget('bob', { timeoutMs: 60_000 })
    t.match(await stateOf(node, 'a'), { 1: standIn, 2: standIn })
  }),
)

const signal = new AbortController().signal
const load = (node, text: string, applyErasures = false) =>
  runImport(Readable.from([text]), 'file', node, { signal, timeoutMs: 10_000, applyErasures })

async function exportOf(node, format: string, from = '') {
  let text = ''
  const put = async lines => {
    text += lines
  }
  const { token } = await exportToStream(await runningSource(node), put, {
    format,
    from,
    types: null,
    signal,
  })
  return { text, token }
}

for (const format of ['ndjson', 'cloudevents'])
  t.test(`${format}: an import keeps erased events erased, and applies a later erasure`, async t => {
    const files = {}
    let state: unknown
    await onVirtualTime(t, async world => {
      const node = await startMember(world, 'old', options)
      for (const one of [booking('ann', 1), booking('bob', 2)]) await node.execute(show, 'a', one)
      files.first = await exportOf(node, format)
      await node.execute(show, 'a', booking('ann', 3))
      await node.forget('ann', { timeoutMs: 60_000 })
      files.later = await exportOf(node, format, files.first.token)
      files.whole = await exportOf(node, format)
      state = await stateOf(node, 'a')
    })
    t.notMatch(files.whole.text, 'ann@')
    const marksOf = async node =>
      (await node.loadEvents('show', 'a')).map(({ isErased }) => isErased === true)

    await onVirtualTime(t, async world => {
      const node = await startMember(world, 'new', options)
      for (const _ of [1, 2]) await load(node, files.whole.text)
      t.strictSame([await stateOf(node, 'a'), await marksOf(node)], [state, [true, false, true, false]])
      await node.forget('bob', { timeoutMs: 60_000 })
      t.match(await stateOf(node, 'a'), { 2: standIn }, 'the import has computed a rest')
    })
    for (const next of [files.later, files.whole])
      await onVirtualTime(t, async world => {
        const [, node] = await startCluster(world, 2, options)
        await load(node, files.first.text)
        await t.rejects(load(node, next.text), /its subject was forgotten.*--apply-erasures/)
        for (const _ of [1, 2]) await load(node, next.text, true)
        t.match(await stateOf(node, 'a'), { 1: standIn, 2: 'bob@example.org', 3: standIn })
        t.strictSame(await marksOf(node), [true, false, true, false])
      })
  })
