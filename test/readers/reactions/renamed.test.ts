// A process or a handler gets another name: whatever it was responsible for stays its own.
import t from 'tap'
import { after, cancel, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { deploy } from './counter-node.ts'
import { add, reactionOf } from './on-a-node.ts'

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

t.test('a renamed process keeps its timers and instances', t =>
  onVirtualTime(t, async world => {
    const first = await deploy(world, { processes: [deadline('payment')] })
    for (const id of ['soon', 'b']) await add(first, id)
    await world.until(async () => (await reactionOf(first, 'payment'))?.timers === 2, 'the timers are set')

    const second = await deploy(world, { processes: [deadline('payment-deadline', 'payment')] })
    await add(second, 'b')
    world.turnCalendar(120_000)
    await world.until(
      async () => (await second.loadAggregate('counter', 'soon-late')).sequence === 1,
      'a timer of before fires',
    )
    await world.until(async () => {
      const status = await reactionOf(second, 'payment-deadline')
      return status?.state !== 'loading' && status?.timers === 0
    }, 'its instance cancels the other one')
    t.match(await reactionOf(second, 'payment-deadline'), { formerly: 'payment', state: 'running' })
    t.same(await second.processes.refused('payment-deadline'), [])
    t.same(await second.processes.refused('payment'), [], 'the old name is known, too')
    t.same((await second.status()).problems, [])
  }),
)

t.test('a new process beside the work of a deleted one is advised to add formerly', t =>
  onVirtualTime(t, async world => {
    const first = await deploy(world, { processes: [deadline('payment')] })
    await add(first, 'x')
    await world.until(async () => (await reactionOf(first, 'payment'))?.timers === 1, 'the timer is set')
    const second = await deploy(world, { processes: [deadline('billing')] })
    const note = async () => (await second.status()).notes.find(text => text.includes('billing is new'))
    await world.until(async () => (await note()) !== undefined, 'the note')
    t.match(await note(), "if you renamed it, add formerly: 'payment' to its definition")
  }),
)

t.test('a renamed process without its original name in formerly is stopped and reported', t =>
  onVirtualTime(t, async world => {
    const begun = await deploy(world, { processes: [deadline('b', 'a')] })
    await add(begun, 'x')
    await world.until(async () => (await reactionOf(begun, 'b'))?.timers === 1, 'it runs')
    for (const wrong of [deadline('b'), deadline('c', 'b')]) {
      const node = await deploy(world, { processes: [wrong] })
      await world.until(
        async () => (await reactionOf(node, wrong.name))?.state === 'stopped',
        'it is stopped',
      )
      const { problems } = await node.status()
      t.match(problems.join('\n'), /stored under its original name, a\. Add formerly: 'a' to its definition/)
    }
    const right = await deploy(world, { processes: [deadline('c', 'a')] })
    await world.until(async () => (await reactionOf(right, 'c'))?.timers === 1, 'its timer waits')
    t.same((await right.status()).problems, [])
  }),
)

t.test('a process that adds formerly later catches up without duplicates', t =>
  onVirtualTime(t, async world => {
    for (const [definition, id] of [
      [deadline('a'), 'x'],
      [deadline('b'), 'y'],
    ] as const) {
      const node = await deploy(world, { processes: [definition] })
      await add(node, id)
      await world.until(
        async () => (await reactionOf(node, definition.name))?.timers === 1,
        'its timer is set',
      )
    }
    const node = await deploy(world, { processes: [deadline('b', 'a')] })
    await world.until(async () => (await reactionOf(node, 'b'))?.timers === 2, 'it has met both')
    t.same((await node.status()).problems, [])
  }),
)

t.test('a former name cannot be the name of another process', t =>
  onVirtualTime(t, async world => {
    const processes = [deadline('payment-deadline', 'payment'), deadline('payment')]
    await t.rejects(deploy(world, { processes }), {
      code: 'INVALID_ARGUMENT',
      message: /process payment is also/,
    })
    t.throws(() => deadline('a', 'a'), { code: 'INVALID_ARGUMENT', message: /formerly is "a"; allowed/ })
  }),
)

const handling = (handled: string[], names: { name: string; formerly?: string }) => ({
  ...names,
  filter: { aggregateTypes: ['counter'] },
  handle(event: { id: string }, { idempotencyKey }: { idempotencyKey: string }) {
    handled.push(`${names.name} ${event.id} ${idempotencyKey}`)
  },
})

t.test('a renamed handler keeps its checkpoint and its idempotency keys', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const first = await deploy(world, { handlers: [handling(handled, { name: 'mail' })] })
    await add(first, 'a')
    await world.until(() => handled.length === 1, 'the first event')
    const between = await deploy(world, { handlers: [handling(handled, { name: 'other' })] })
    const isTold = async () =>
      JSON.stringify(await between.status()).includes('left-behind hand-over handler mail other')
    await world.until(isTold, 'it is told that nobody has the place of mail')
    const without = await deploy(world)
    await add(without, 'a')
    const second = await deploy(world, {
      handlers: [handling(handled, { name: 'letters', formerly: 'mail' })],
    })
    await world.until(() => handled.length === 2, 'what came meanwhile')
    t.same(handled, ['mail counter/a/1 mail:counter/a/1', 'letters counter/a/2 mail:counter/a/2'])
    for (const name of ['letters', 'mail']) t.same(await second.handlers.parked(name), [], name)
  }),
)

t.test('a handler that adds formerly later repeats no event, and a hand-over fills the gap', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const run = async (names?: { name: string; formerly?: string }) => {
      const node = await deploy(world, { handlers: names ? [handling(handled, names)] : [] })
      await add(node, 'a')
      await world.advance(10_000)
      return node
    }
    await run({ name: 'mail' })
    await run()
    await run({ name: 'letters' })
    const late = await run({ name: 'letters', formerly: 'mail' })
    t.same(handled, ['mail counter/a/1 mail:counter/a/1', 'letters counter/a/3 letters:counter/a/3'])
    t.match(
      (await late.status()).problems.join(),
      /If letters ran last, remove formerly.*hand-over handler mail letters/,
    )

    const node = await run({ name: 'letters' })
    await node.leftBehind.handOver('handler', 'mail', { to: 'letters' })
    await world.advance(10_000)
    t.same(handled.slice(2), [
      'letters counter/a/4 letters:counter/a/4',
      'letters counter/a/5 letters:counter/a/5',
      'letters counter/a/2 mail:counter/a/2',
    ])
  }),
)

t.test('after a rename was rolled back, the advice for formerly repeats no event', t =>
  onVirtualTime(t, async world => {
    const handled: string[] = []
    const run = async (names: { name: string; formerly?: string }) => {
      const node = await deploy(world, { handlers: [handling(handled, names)] })
      await world.advance(10_000)
      return node
    }
    for (const name of ['mail', 'letters']) await run({ name })
    await add(await run({ name: 'mail' }), 'a')
    await world.advance(10_000)
    const refused = await run({ name: 'letters', formerly: 'mail' })
    t.match((await refused.status()).problems.join(), /If mail ran last, keep formerly, and choose a name/)
    await add(await run({ name: 'post', formerly: 'mail' }), 'a')
    await world.advance(10_000)
    t.same(handled, ['mail counter/a/1 mail:counter/a/1', 'post counter/a/2 mail:counter/a/2'])
  }),
)
