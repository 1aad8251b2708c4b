// The story of a business case: the orders of the example, told from whatever somebody knows of them.
import { join } from 'node:path'
import t from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { type Story, summarizeStory, visibleStory } from '../../src/api/status/story-api.ts'
import { GlynError } from '../../src/core/errors.ts'
import { parseEventId } from '../../src/core/events/record.ts'
import {
  buildStory,
  type StorySources,
  skippingLeaderless,
  stepOfCommand,
} from '../../src/diagnosis/story/build-story.ts'
import { timeOfId } from '../../src/diagnosis/story/find-events.ts'
import { findText } from '../../src/diagnosis/story/find-text.ts'
import { createNode } from '../../src/node/create-node.ts'
import { defineHandler } from '../../src/readers/handler/define-handler.ts'
import { eventually } from '../support/eventually.ts'
import { testTiming } from '../support/test-timing.ts'

const request = { nowMs: 0, findWaits: async () => [] }
const repository = join(import.meta.dirname, '../..')

/** A line for each box, with what it decided. */
const lines = ({ boxes, lanes }: Story): readonly string[] =>
  boxes.map(({ lane, title, because, told, commands, timers, isEnd }) =>
    [
      `${lanes[lane]?.name}: ${title}`,
      ...(because === null ? [] : [`because of ${because}`]),
      ...(told === null ? [] : [`told of ${told}`]),
      ...commands.map(one => `${one.command} ${one.state}${one.reason === null ? '' : ` (${one.reason})`}`),
      ...timers.map(({ name, state }) => `timer ${name} ${state}`),
      ...(isEnd ? ['end'] : []),
    ].join(', '),
  )

t.test('an order tells what became of it, and what comes next', async t => {
  let node: GlynNode | undefined
  node = await createNode({
    topic: 'test',
    dataDirectory: null,
    partitions: 3,
    timing: testTiming,
    configDirectory: join(repository, 'examples/orders/config'),
    handlers: [
      defineHandler({
        name: 'refill',
        filter: { eventTypes: ['OrderConfirmed'] },
        async handle({ aggregate }) {
          await node?.execute('stock', `for-${aggregate.id}`, { type: 'Restock', data: { quantity: 1 } })
        },
      }),
    ],
  })
  t.teardown(() => node.close())
  const send = (type: string, id: string, command: string, data: object = {}, options = {}) =>
    node.execute(type, id, { type: command, data }, options)
  await send('stock', 'gadget', 'Restock', { quantity: 5 })
  await send('order', 'o-300', 'PlaceOrder', { sku: 'gadget', quantity: 1 })
  const place = 'glyn.process.fulfilment/o-300'

  await t.test('one that waits for its payment', async t => {
    await eventually(async () => (await node.story('order/o-300')).boxes.length === 4, 'stock is reserved')
    const story = await node.story('order/o-300')
    t.same(lines(story), [
      'order/o-300: OrderPlaced',
      'fulfilment: OrderPlaced, told of order/o-300/1, Reserve done, timer payment waits',
      `stock/gadget: StockReserved, because of ${place}/1`,
      'fulfilment: StockReserved, told of stock/gadget/2',
    ])
    t.same(
      story.lanes.map(({ kind, name }) => `${kind} ${name}`),
      ['process fulfilment', 'aggregate order/o-300', 'aggregate stock/gadget'],
    )
    t.match(
      summarizeStory(story, () => '14:05'),
      [
        'Last activity at 14:05: OrderPlaced.',
        'Waiting for payment: at 14:05, CancelOrder is sent to order/o-300.',
      ],
    )
  })

  await t.test('one that was paid, with what a handler sent because of it', async t => {
    await send('order', 'o-300', 'PayOrder')
    const isWhole = async (): Promise<boolean> => {
      const told = lines(await node.story('order/o-300')).join()
      return told.includes('stock/for-o-300: Restocked') && told.includes('fulfilment: OrderConfirmed')
    }
    await eventually(isWhole, 'the handler and the process have reacted')
    t.same(
      new Set(lines(await node.story('order/o-300')).slice(4)),
      new Set([
        'order/o-300: OrderPaid',
        'fulfilment: OrderPaid, told of order/o-300/2, ConfirmOrder done',
        `order/o-300: OrderConfirmed, because of ${place}/3`,
        'fulfilment: OrderConfirmed, told of order/o-300/3, end',
        'stock/for-o-300: Restocked, because of order/o-300/3',
      ]),
    )
    t.same(
      lines(await node.story('order/o-300', { linkedOnly: true })),
      lines(await node.story('order/o-300')).filter(line => !line.includes('Restocked')),
      "linkedOnly leaves out only the handler's command",
    )
    const { boxes, lines: arrows } = await node.flow()
    const drawn = arrows.map(({ from, to, count }) => `${boxes[from]?.name} > ${boxes[to]?.name}: ${count}`)
    t.ok(drawn.includes('refill > stock: 1'), `the map shows it: ${drawn.join(', ')}`)
  })

  await t.test('one that was refused its stock, found by the command and by a correlation', async t => {
    const outcome = await send(
      ...(['order', 'o-301', 'PlaceOrder', { sku: 'gadget', quantity: 50 }] as const),
      { metadata: { correlationId: 'cart-7' } },
    )
    const isCancelled = async (): Promise<boolean> =>
      lines(await node.story('order/o-301'))
        .join()
        .includes('order/o-301: OrderCancelled')
    await eventually(isCancelled, 'it is cancelled')
    const told = lines(await node.story('order/o-301'))
    t.match(told[1], /Reserve refused \(4 are there, asked for 50\), timer payment cancelled$/)
    t.match(told[2], 'fulfilment: refused: out_of_stock, CancelOrder done, end')
    t.match((await node.story(outcome.commandId)).about, { kind: 'command' })
    for (const name of [outcome.commandId, 'cart-7', 'order/o-301/2'])
      t.same(new Set(lines(await node.story(name))), new Set(told), name)
    await send('order', 'o-301', 'PayOrder')
    const story = await node.story('order/o-301')
    t.match(story.boxes.at(-1), { kind: 'refusal', title: 'PayOrder', reason: /cancelled cannot be paid/ })
  })

  await t.test('nobody reads of what they may not see', async t => {
    const story = visibleStory(await node.story('order/o-300'), ({ type }) => type === 'order')
    t.notOk(JSON.stringify(story.boxes).includes('gadget/'), 'nothing of the stock')
    t.notOk(JSON.stringify(story.boxes).includes('Reserve'), 'nor what the process wanted of it')
    t.same(
      story.lanes.map(({ name }) => name),
      ['fulfilment', 'order/o-300'],
    )
    t.match(story.notes, [/^Hidden steps: 3\. They concern aggregates whose events you may not read/])
  })

  await t.rejects(node.story('order/none'), { code: 'ENTITY_NOT_FOUND' })
  await t.rejects(node.story('none'), { code: 'ENTITY_NOT_FOUND' })
})

t.test('what a process does says nothing of events that somebody may not read', t => {
  const kind: Story['boxes'][number]['kind'] = 'step'
  const box = {
    time: '2026-01-31T08:00:00.000Z',
    kind,
    data: null,
    because: null,
    reason: null,
    commands: [],
    isEnd: false,
    isTimer: false,
    timers: [],
  } satisfies Partial<Story['boxes'][number]>
  const timer = { name: 'reminder', due: '2026-01-31T09:00:00.000Z', state: 'waits', commands: [] } as const
  const process = (id: string) => {
    return { kind: 'process', name: 'p', aggregate: { type: 'p', id } } as const
  }
  const story: Story = {
    about: { kind: 'aggregate', id: 'order/a' },
    lanes: [process('a'), process('b')],
    boxes: [
      { ...box, id: 'p/a/1', lane: 0, title: 'OrderPlaced', told: 'order/a/1', timers: [timer] },
      { ...box, id: 'p/a/2', lane: 0, title: 'timer reminder', told: null, isTimer: true },
      // The event itself is left out: the story is long.
      { ...box, id: 'p/b/1', lane: 1, title: 'PatientAdmitted', told: 'patient/b/1' },
      { ...box, id: 'p/b/2', lane: 1, title: 'refused: too_ill', told: null },
    ],
    notes: [],
  }
  const seen = visibleStory(story, ({ type }) => type === 'order')
  t.same(
    seen.boxes.map(({ id }) => id),
    ['p/a/1', 'p/a/2'],
  )
  t.same(seen.boxes[0]?.timers, [timer], 'a timer that asks the process again has no commands')
  t.match(summarizeStory(seen, () => '9:00').at(-1), 'at 9:00, the process manager runs again.')
  t.same(
    visibleStory(story, () => true),
    story,
  )
  t.end()
})

t.test('of an event that led to thousands, only what is told is read', async t => {
  const effects = Array.from({ length: 20_000 }, (_, place) => `mail/${place}/1`)
  let read = 0
  const event = (type: string, id: string) => ({
    id: `${type}/${id}/1`,
    aggregate: { type, id },
    sequence: 1,
    type: 'Sent',
    version: 1,
    data: {},
    position: { partition: 1, index: 1 },
    metadata: {},
    commandId: 'c',
    time: '2026-01-31T08:00:00.000Z',
  })
  const sources: StorySources = {
    async events({ type, id }) {
      read += 1
      return [event(type, id)]
    },
    sequenceOf: async () => 1,
    resultOf: async () => ({ type: 'unknown' }),
    instancesOf: () => [],
    isHandled: async () => true,
    nameOf: process => process,
    commandOf: async () => [],
    refusalsOf: async () => [],
    finder: {
      promptEffects: () => ({ of: id => (id === 'campaign/a/1' ? effects : []), finish: () => null }),
      byId: async () => ({ ids: [], lookedBackTo: '2026-01-31T08:00:00.000Z' }),
    },
    unreachable: new Map(),
  }
  const story = await buildStory(sources, 'campaign/a', request)
  t.equal(story?.boxes.length, 300)
  t.equal(read, 300)
  t.match(story?.notes, [/more than 300 steps/])
  await t.rejects(buildStory(sources, 'cart-7', request), {
    code: 'TIMEOUT',
    message: /repeat the request to continue the search/,
  })

  const lookedBackTo = '2026-01-31T09:00:00.000Z'
  const finder = {
    promptEffects: () => ({ of: () => [], finish: () => lookedBackTo }),
    byId: async () => ({ ids: ['campaign/a/1'], lookedBackTo }),
  }
  t.match(
    (await buildStory({ ...sources, finder }, 'cart-7', request))?.notes,
    [`Events before ${lookedBackTo} have not been searched`, `sent before ${lookedBackTo} may be missing`],
    'the story reports each unfinished search',
  )
})

t.test('where nobody leads, the rest is told, and who could not be read', async t => {
  const asked: string[] = []
  const answer = <Result>({ type, id }: { readonly type: string; readonly id: string }, result: Result) => {
    asked.push(type)
    if (type !== 'stock') return Promise.resolve(result)
    return Promise.reject(new GlynError('UNAVAILABLE', `partition 2 of ${id} has no leader`))
  }
  const event = {
    id: 'order/a/1',
    aggregate: { type: 'order', id: 'a' },
    sequence: 1,
    type: 'OrderPlaced',
    version: 1,
    data: {},
    position: { partition: 1, index: 1 },
    commandId: 'c',
    time: '2026-01-31T08:00:00.000Z',
    metadata: { 'glyn.causationId': 'stock/gadget/7' },
  }
  const sources = () =>
    skippingLeaderless(
      {
        events: aggregate => answer(aggregate, aggregate.type === 'order' ? [event] : []),
        sequenceOf: aggregate => answer(aggregate, aggregate.type === 'order' ? 1 : 0),
        resultOf: aggregate => answer(aggregate, { type: 'unknown' }),
        instancesOf: () => [],
        isHandled: async () => true,
        nameOf: process => process,
        commandOf: async () => [],
        refusalsOf: aggregate => answer(aggregate, []),
        finder: {
          promptEffects: () => ({ of: () => ['stock/gadget/8', 'stock/other/1'], finish: () => null }),
          byId: async () => ({ ids: [], lookedBackTo: null }),
        },
      },
      ({ type }) => (type === 'order' ? 1 : 2),
    )
  const story = await buildStory(sources(), 'order/a', request)
  t.same(
    story?.boxes.map(({ title }) => title),
    ['OrderPlaced'],
  )
  t.match(story?.notes, [/stock\/gadget, stock\/other could not be read, because no leader/])
  await t.rejects(buildStory(sources(), 'stock/gadget', request), {
    code: 'UNAVAILABLE',
    message: /^stock\/gadget could not be read, because no leader can be reached$/,
  })
  asked.length = 0
  await buildStory(sources(), 'stock/gadget', request).catch(() => {})
  t.same(asked, ['stock'], 'a partition without a leader holds up the story once')
})

t.test('the search names what it could not ask, and tells what it found', async t => {
  const sources = () =>
    skippingLeaderless(
      {
        ...({} as StorySources),
        sequenceOf: async ({ type, id }) => {
          if (type === 'stock') throw new GlynError('UNAVAILABLE', 'partition 2 has no leader')
          return type === 'order' && id === 'a' ? 1 : 0
        },
        finder: { ...({} as StorySources['finder']), byId: async () => ({ ids: [], lookedBackTo: null }) },
      },
      ({ type }) => (type === 'order' ? 1 : 2),
    )
  const names = { types: ['order', 'stock'], kinds: [], findByPrefix: () => [] }
  t.same(await findText(sources(), 'a', names), {
    found: [{ kind: 'aggregate', aggregate: { type: 'order', id: 'a' } }],
    notAsked: [{ type: 'stock', id: 'a' }],
    lookedBackTo: null,
  })
  t.match(await findText(sources(), 'stock/b/3', names), {
    found: [],
    notAsked: [
      { type: 'stock', id: 'b' },
      { type: 'stock', id: 'stock/b/3' },
      { type: 'stock', id: 'b/3' },
    ],
  })
})

t.test('ids say where something is', t => {
  t.same(stepOfCommand('glyn:out/ship/12.0/a/b'), { process: 'ship', instance: 'a/b', sequence: 12 })
  t.same(stepOfCommand('glyn:again/ship/2/12.0/a'), { process: 'ship', instance: 'a', sequence: 12 })
  t.equal(stepOfCommand('glyn:out/ship/sha256-00'), null)
  t.same(parseEventId('order/a/b/3'), { aggregate: { type: 'order', id: 'a/b' }, sequence: 3 })
  t.equal(timeOfId('01890a5d-ac96-774b-bcce-b302099a8057'), 0x01890a5dac96)
  t.equal(timeOfId('pay-300'), null)
  t.end()
})
