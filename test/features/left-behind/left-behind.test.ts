// What nobody owns any more is handed over, once, or dropped for ever.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, cancel, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import type { Reactions } from '../../../src/readers/reaction-host/reactions.ts'
import { createPartition } from '../../readers/reactions/one-partition.ts'

/** Ends after ten seconds what was placed, unless it is paid. */
const deadline = (name: string) => ({
  file: null,
  definition: defineProcess({
    name,
    filter: { eventTypes: ['Placed', 'Paid'] },
    correlate: event => event.aggregate.id,
    emptyState: { steps: 0 },
    react: ({ steps }, event) => ({
      state: { steps: steps + 1 },
      do:
        event.type === 'Paid'
          ? [cancel('late')]
          : [after('10s', send('order', event.aggregate.id, { type: 'GivenUp' }), { name: 'late' })],
    }),
  }),
})

const leftOf = async ({ leftBehind }: Reactions) => (await leftBehind({ action: 'list' })).left

t.test('timers of a process whose file is gone', async t => {
  const partition = createPartition()
  const old = partition.lead({ processes: [deadline('payment')] })
  await old.settle()
  for (const id of ['a', 'b', 'c']) partition.happen(id)
  await old.settle()
  await old.reactions.drain()

  const { reactions, settle } = partition.lead({ processes: [deadline('payment-deadline')] })
  await settle()
  partition.happen('b', 'Paid')
  await settle()
  const payment = { kind: 'process', name: 'payment' } as const
  t.same(await leftOf(reactions), [{ ...payment, timers: 3, parked: 0 }])
  await t.rejects(reactions.leftBehind({ ...payment, action: 'hand-over', to: 'other' }), {
    code: 'ENTITY_NOT_FOUND',
    message: 'no process "other"; loaded: payment-deadline',
  })
  const order = { ...payment, action: 'hand-over', to: 'payment-deadline' } as const
  t.match(await reactions.leftBehind(order), { left: [{ timers: 2 }] })
  t.match(await reactions.leftBehind(order), { left: [{ timers: 0 }] })
  t.match(partition.stateOf({ type: 'glyn.process.payment-deadline', id: 'a' }), { state: { steps: 1 } })
  t.match(await leftOf(reactions), [{ timers: 1 }], 'the other one was told of b: it may have been paid')
  t.match(await reactions.leftBehind({ ...payment, action: 'drop' }), { left: [{ timers: 1 }] })
  t.same(await leftOf(reactions), [])
  await settle(12)
  t.same(['a', 'b', 'c'].map(partition.eventsOf), [
    ['Placed', 'GivenUp'],
    ['Placed', 'Paid'],
    ['Placed', 'GivenUp'],
  ])
  await reactions.drain()

  const again = partition.lead({ processes: [deadline('payment')] })
  await again.settle(12)
  t.same(await leftOf(again.reactions), [{ kind: 'process', name: 'payment-deadline', timers: 0, parked: 0 }])
  t.same(partition.eventsOf('b'), ['Placed', 'Paid'], 'its file comes back, and sets no timers again')
})

t.test('the place and the parked events of a handler whose file is gone', async t => {
  const partition = createPartition()
  const handled: string[] = []
  const handler = (name: string, fails = false) =>
    defineHandler({
      name,
      onError: 'park',
      attempts: 1,
      handle(event, { idempotencyKey }) {
        if (fails && event.aggregate.id === 'a') throw new Error('no such address')
        handled.push(`${name} ${idempotencyKey.replace('order/', '')}`)
      },
    })
  const old = partition.lead({ handlers: [handler('mail', true)] })
  await old.settle()
  for (const id of ['a', 'b', 'a']) partition.happen(id)
  await old.settle(1)
  await old.reactions.drain()
  t.same(handled.splice(0), ['mail mail:b/1'])
  partition.happen('c')

  const { reactions, settle } = partition.lead({ handlers: [handler('letters')] })
  await settle()
  partition.happen('a')
  await settle()
  t.same(handled.splice(0), ['letters letters:a/3'])
  const mail = { kind: 'handler', name: 'mail' } as const
  t.same(await leftOf(reactions), [{ ...mail, timers: 0, parked: 1 }])
  await reactions.leftBehind({ ...mail, action: 'hand-over', to: 'letters' })
  await settle(1)
  t.same(handled.splice(0).sort(), ['letters mail:a/1', 'letters mail:a/2', 'letters mail:c/1'])
  t.same(await leftOf(reactions), [])
  await reactions.drain()

  const next = partition.lead({ handlers: [handler('letters')] })
  await next.settle(1)
  t.same(handled, [], 'nothing comes again')
  t.same(await leftOf(next.reactions), [])
  t.match(
    next.reactions.lastReader(1),
    { name: null },
    'what is done in the place of another keeps no events from the archive',
  )
  await next.reactions.drain()
  partition.happen('d')
  const letters = { kind: 'handler', name: 'letters' } as const
  const third = partition.lead({ handlers: [handler('post')] })
  await third.settle()
  t.match(await leftOf(third.reactions), [letters], 'the one that had taken over is gone, too')
  await third.reactions.leftBehind({ ...letters, action: 'hand-over', to: 'post' })
  await third.settle(1)
  t.same(handled, ['post letters:d/1'])
  t.same(await leftOf(third.reactions), [])
  await third.reactions.drain()

  const last = partition.lead({})
  t.same(await leftOf(last.reactions), [], 'nobody has asked before')
  await last.settle()
  const post = { kind: 'handler', name: 'post' } as const
  t.match(await leftOf(last.reactions), [post])
  await last.reactions.leftBehind({ ...post, action: 'drop' })
  t.same(await leftOf(last.reactions), [])
})

t.test('versions of a handler: only the last one has left something to do', async t => {
  const partition = createPartition()
  const handled: string[] = []
  const lead = async (name: string, version: number, fails = false) => {
    const handler = defineHandler({
      name,
      version,
      onError: 'park',
      attempts: 1,
      handle({ id }) {
        if (fails && id === 'order/b/1') throw new Error('no such address')
        handled.push(`${name}@${version} ${id}`)
      },
    })
    const led = partition.lead({ handlers: [handler] })
    await led.settle(1)
    return led
  }
  const mail = { kind: 'handler', name: 'mail' } as const
  await (await lead('mail', 1)).reactions.drain()
  const second = await lead('mail', 2)
  partition.happen('a')
  await second.settle(1)
  await second.reactions.drain()
  partition.happen('b')
  t.same(handled.splice(0), ['mail@2 order/a/1'])

  const letters = await lead('letters', 1)
  partition.happen('c')
  await letters.settle(1)
  await letters.reactions.drain()
  t.same(handled.splice(0), ['letters@1 order/c/1'])
  const { reactions, settle } = await lead('letters', 2, true)
  await reactions.leftBehind({ ...mail, action: 'hand-over', to: 'letters' })
  await settle(1)
  t.same(handled, [], 'what any version of either did is not done again')
  t.same(await leftOf(reactions), [])
  await reactions.drain()

  const next = await lead('letters', 3)
  const [owner] = next.reactions.owners('handler', 'letters').values()
  t.match(await owner?.parked(), [{ event: 'order/b/1' }], 'a new version looks after what was handed over')
  await next.reactions.drain()
})

t.test('who has no file here still has to handle what somebody wants to remove', async t => {
  const partition = createPartition()
  const mail = (isDown: boolean) =>
    defineHandler({
      name: 'mail',
      onError: 'park',
      attempts: 1,
      filter: { aggregateTypes: ['order'] },
      handle({ aggregate: { id } }) {
        if (isDown && id === 'a') throw new Error('no such address')
      },
    })
  const old = partition.lead({ handlers: [mail(true)] })
  await old.settle()
  for (const id of ['a', 'b']) partition.happen(id)
  await old.settle(1)
  await old.reactions.drain()
  partition.happen('c')

  const { reactions, settle } = partition.lead({})
  const notThrough = async (id: string) =>
    (await reactions.pendingWork(partition.lastEventOf(id))).map(({ text }) => text)
  t.match(await notThrough('b'), [/not known yet/], 'nobody has asked before')
  await settle()
  const held = [/^handler mail has no file on this node.*glyn-node left-behind/]
  t.match(await notThrough('a'), held, 'it has put that aside')
  t.same(await notThrough('b'), [])
  t.match(await notThrough('c'), held, 'it was gone before')
  const invoice = { ...partition.lastEventOf('c'), aggregate: { type: 'invoice', id: 'c' } }
  t.same(await reactions.pendingWork(invoice), [], 'it never wanted those')
  await reactions.leftBehind({ kind: 'handler', name: 'mail', action: 'drop' })
  t.same(await notThrough('c'), [])
})
