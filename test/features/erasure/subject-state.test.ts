// `subject` gets the state before each event, so only the first event needs the holder's id.
import t from 'tap'
import { subjectTakesState } from '../../../src/core/aggregate/subjects-of.ts'
import { defineAggregate } from '../../../src/index.ts'
import { given } from '../../../src/testing/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: { holder: 'nobody' },
  handle: (_state, { data }) => data.events,
  apply: (state, { type, data }) => (type === 'Noted' ? state : { holder: data.holder }),
  subject: ({ type }, _id, { holder }) => (type === 'Noted' ? holder : undefined),
  personal: { Noted: { text: () => '' } },
  carry: { events: ['Carried'], keepFor: '1d' },
})
const assigned = (holder: string) => ({ type: 'Assigned', data: { holder } })
const noted = (text: string) => ({ type: 'Noted', data: { text } })
const writing = (...events) => ({ type: 'Write', data: { events } })
const notesOf = async (node, id: string) =>
  (await node.loadEvents('account', id)).flatMap(({ type, data }) => (type === 'Noted' ? data.text : []))

t.test('each event of a command or an import has the subject of the state before it', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account] })
    const batches = [[assigned('ann')], [noted('of Ann'), assigned('bob'), noted('of Bob')]]
    for (const events of batches) await node.execute(account, 'live', writing(...events))
    await node.append(
      batches.map((events, at) => ({
        aggregate: { type: 'account', id: 'imported' },
        expectedSequence: at,
        commandId: `import-${at}`,
        timeMs: 1,
        metadata: '{}',
        events: events.map(({ type, data }) => ({ type, version: 1, data: JSON.stringify(data) })),
      })),
    )
    t.match(await node.findSubject('nobody'), { aggregates: [] })

    t.match(await node.forget('ann'), { complete: true })
    for (const id of ['live', 'imported']) t.strictSame(await notesOf(node, id), ['', 'of Bob'], id)
    await t.rejects(node.execute(account, 'live', writing(assigned('ann'), noted('again'))), {
      code: 'SUBJECT_FORGOTTEN',
    })
  }),
)

t.test('the subjects of a command that carries the state forward must not need earlier events', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account] })
    const carried = { type: 'Carried', data: { holder: 'ann' } }
    await node.execute(account, 'a', writing(assigned('ann')))
    await t.rejects(node.execute(account, 'a', writing(noted('early'), carried)), {
      code: 'AGGREGATE_FAILED',
      message: /Carried is in carry\.events, so the subjects of its command must not depend/,
    })
    t.match(await node.execute(account, 'a', writing(carried, noted('late'))), { type: 'accepted' })
    t.match(await node.findSubject('ann'), { aggregates: [{ id: 'a' }] })
  }),
)

t.test('a tried command gets the subject of the state that earlier inner commands left', t =>
  onVirtualTime(t, async world => {
    const member = { ...account, grouped: 'bank' }
    const clerk = defineAggregate({
      type: 'clerk',
      grouped: 'bank',
      emptyState: {},
      handle(_state, _command, { group }) {
        group.execute(member, 'a', writing(assigned('ann')))
        const outcome = group.try(member, 'a', writing(noted('of Ann')))
        return { type: 'Tried', data: { outcome } }
      },
      apply: state => state,
    })
    const node = await world.start('a', { aggregates: [member, clerk] })
    await node.forget('ann', { force: true })
    t.match(await node.execute(clerk, 'c', { type: 'Try' }), {
      events: [{ data: { outcome: { code: 'SUBJECT_FORGOTTEN' } } }],
    })
  }),
)

t.test('given passes the state and isErased, and warns of a personal id', async t => {
  const subject = ({ type }, _id, { holder }) =>
    type === 'Noted' && holder !== 'nobody' ? holder : undefined
  const apply = (state, event) => (event.isErased ? { holder: 'nobody' } : account.apply(state, event))
  const strict = { ...account, subject, apply }
  const note = noted('ann@example.org')
  const write = (past, id = 'a') => given(strict, past).when(writing(note), { id }).then(note)
  const warnings = t.capture(process, 'emitWarning')
  write([assigned('ann')])
  t.throws(() => write([{ ...assigned('ann'), isErased: true }]), /could never be erased/)
  t.strictSame(warnings(), [])
  write([assigned('ann')], 'Ann@example.org')
  t.match(warnings(), [
    { args: [/its id contains the personal text of Noted/, { code: 'GLYN_UNSAFE_CODE' }] },
  ])
})

t.test('the state is withheld only from a function that cannot read it', async t => {
  const plain = [
    () => 'a',
    event => event.type,
    ({ data: { a } }: { data: { a: string } }, id: string) => a + id,
  ]
  for (const subject of plain) t.notOk(subjectTakesState({ subject }), String(subject))
  const taking = [(_e, _id, state) => state, (_e, _id, state = '') => state, (...all) => all[2]]
  for (const subject of [...taking, taking[1].bind(null)])
    t.ok(subjectTakesState({ subject }), String(subject))
})
