// A process or a handler gets another name: whatever it was responsible for stays its own.
import t from 'tap'
import { systemClock } from '../../src/platform/system-clock.ts'
import { after, cancel, send } from '../../src/reaction/actions.ts'
import { defineProcess } from '../../src/reaction/define-process.ts'
import { eventually } from '../support/eventually.ts'
import { add, createPlace, noteHere, type Place, reactionOf } from './on-a-node.ts'

/** Sends 10 to `<id>-late` after an hour, or two minutes for `soon`, unless the second event comes before. */
const deadline = (name: string, formerly?: string) =>
  defineProcess({
    name,
    ...(formerly === undefined ? {} : { formerly }),
    filter: { aggregateTypes: ['counter'] },
    correlate: ({ aggregate: { id } }) => (id.endsWith('-late') ? null : id),
    emptyState: { seen: 0 },
    react: ({ seen }, { aggregate: { id } }) => ({
      state: { seen: seen + 1 },
      do:
        seen === 0
          ? [
              after(
                id === 'soon' ? '2m' : '1h',
                send('counter', `${id}-late`, { type: 'Add', data: { by: 10 } }),
                {
                  name: 'late',
                },
              ),
            ]
          : [cancel('late')],
    }),
  })

t.test('timers and instances of a renamed process go on under its new name', async t => {
  let aheadMs = 0
  t.intercept(systemClock, 'wallTime', { value: () => Date.now() + aheadMs })
  const place = createPlace(t)
  const first = await place.start({ processes: [deadline('payment')] })
  for (const id of ['soon', 'b']) await add(first, id)
  await eventually(async () => (await reactionOf(first, 'payment'))?.timers === 2, 'the timers are set')
  await first.close()

  const second = await place.start({ processes: [deadline('payment-deadline', 'payment')] })
  await add(second, 'b')
  aheadMs = 120_000
  await eventually(
    async () => (await second.loadAggregate('counter', 'soon-late')).sequence === 1,
    'a timer of before fires',
  )
  await eventually(async () => {
    const status = await reactionOf(second, 'payment-deadline')
    return status?.state !== 'loading' && status?.timers === 0
  }, 'its instance cancels the other one')
  t.match(await reactionOf(second, 'payment-deadline'), { formerly: 'payment', state: 'running' })
  t.same(await second.processes.refused('payment-deadline'), [])
  t.same(await second.processes.refused('payment'), [], 'the old name is known, too')
  t.same((await second.status()).problems, [])
  await second.close()
})

t.test(
  'a renamed process that does not say its first name any more is stopped, and that is told',
  async t => {
    const place = createPlace(t)
    const begun = await place.start({ processes: [deadline('b', 'a')] })
    await add(begun, 'x')
    await eventually(async () => (await reactionOf(begun, 'b'))?.timers === 1, 'it runs')
    await begun.close()
    for (const wrong of [deadline('b'), deadline('c', 'b')]) {
      const node = await place.start({ processes: [wrong] })
      await eventually(async () => (await reactionOf(node, wrong.name))?.state === 'stopped', 'it is stopped')
      const { problems } = await node.status()
      t.match(problems.join('\n'), /stored under its first name, a: add formerly: 'a' to its definition/)
      await node.close()
    }
    const right = await place.start({ processes: [deadline('c', 'a')] })
    await eventually(async () => (await reactionOf(right, 'c'))?.timers === 1, 'its timer waits')
    t.same((await right.status()).problems, [])
  },
)

t.test('a process that says its first name later does what it missed, and nothing twice', async t => {
  const place = createPlace(t)
  for (const [definition, id] of [
    [deadline('a'), 'x'],
    [deadline('b'), 'y'],
  ] as const) {
    const node = await place.start({ processes: [definition] })
    await add(node, id)
    await eventually(async () => (await reactionOf(node, definition.name))?.timers === 1, 'its timer is set')
    await node.close()
  }
  const node = await place.start({ processes: [deadline('b', 'a')] })
  await eventually(async () => (await reactionOf(node, 'b'))?.timers === 2, 'it has met both')
  t.same((await node.status()).problems, [])
})

t.test('the first name of one is no name for another', async t => {
  const place = createPlace(t)
  const processes = [deadline('payment-deadline', 'payment'), deadline('payment')]
  await t.rejects(place.start({ processes }), {
    code: 'INVALID_ARGUMENT',
    message: /process payment is also/,
  })
  t.throws(() => deadline('a', 'a'), { code: 'INVALID_ARGUMENT', message: /formerly is "a"; allowed/ })
})

const handling = (place: Place, names: { name: string; formerly?: string }) => ({
  ...names,
  filter: { aggregateTypes: ['counter'] },
  handle(event: { id: string }, { idempotencyKey }: { idempotencyKey: string }) {
    noteHere(place, 'handled', `${names.name} ${event.id} ${idempotencyKey}`)
  },
})

t.test('a renamed handler goes on at its place, with its keys', async t => {
  const place = createPlace(t)
  const first = await place.start({ handlers: [handling(place, { name: 'mail' })] })
  await add(first, 'a')
  await eventually(() => place.notes('handled').length === 1, 'the first event')
  await first.close()
  const between = await place.start({ handlers: [handling(place, { name: 'other' })] })
  const isTold = async () =>
    JSON.stringify(await between.status()).includes("add formerly: 'mail' to its definition")
  await eventually(isTold, 'it is told that nobody has the place of mail')
  await between.close()
  const without = await place.start()
  await add(without, 'a')
  await without.close()
  const second = await place.start({ handlers: [handling(place, { name: 'letters', formerly: 'mail' })] })
  await eventually(() => place.notes('handled').length === 2, 'what came meanwhile')
  t.same(place.notes('handled'), [
    'mail counter/a/1 mail:counter/a/1',
    'letters counter/a/2 mail:counter/a/2',
  ])
  for (const name of ['letters', 'mail']) t.same(await second.handlers.parked(name), [], name)
})
