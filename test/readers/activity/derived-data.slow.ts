// What an activity returns, or fails with, after it has loaded personal data is erased with each of those people.
import t from 'tap'
import { defineAggregate, defineHandler, PermanentError, reject, send } from '../../../src/index.ts'
import { atLevel, entriesOf, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { charge, optionsOf, order, pay, startShop } from './orders.ts'

const person = defineAggregate({
  type: 'person',
  emptyState: { name: '' },
  subject: (_, id) => id,
  personal: { Named: { name: () => 'Former guest' } },
  handle: (_, { data }) => ({ type: 'Named', data }),
  apply: (_, { data }) => data,
})

const credit = (note: string, type = 'Credit') => send('ledger', 'main', { type, data: { note } })

async function namesIn({ load }, ids = ['ann', 'bob']): Promise<string> {
  const people = await Promise.all(ids.map(id => load('person', id)))
  return people.map(({ state }) => state.name).join(' and ')
}

const summarize = async (_, context) => credit(await namesIn(context))

/** Its ledger stores no note, so only the runtime can put a name into the log. It fails while `isBroken` is set. */
function createDesk(world: World, options, define = charge, orders = order) {
  const ledger = defineAggregate({
    ...order,
    type: 'ledger',
    handle(_, { type, data }) {
      if (desk.isBroken) throw new Error(`cannot book ${data.note}`)
      if (type === 'Refuse') return reject('no', `not for ${data.note}`)
      desk.notes.push(data.note)
      return { type, data: {} }
    },
  })
  const activity = define({
    ...options,
    handle(event, context) {
      desk.calls += 1
      return (options.handle ?? summarize)(event, context)
    },
  })
  const desk = {
    calls: 0,
    notes: [] as string[],
    isBroken: false,
    node: undefined,
    activity,
    aggregates: [orders, person, ledger],
    async start() {
      desk.node = await startShop(world, activity, { aggregates: desk.aggregates })
    },
    async begin(data = {}) {
      if (desk.node === undefined) await desk.start()
      for (const [id, name] of Object.entries({ ann: 'Annabel', bob: 'Bobby' }))
        await desk.node.execute('person', id, { type: 'Name', data: { name } })
      await pay(desk.node, 'o1', data)
      await world.advance(1000)
    },
    async crash() {
      world.kill('a')
      await desk.start()
    },
    log: () =>
      entriesOf(desk.node, 1)
        .map(({ payload }) => Buffer.from(payload).toString())
        .join(),
    /** Whether the node can still decrypt a command of the order's results. */
    canRead: async (id = 'o1') => JSON.stringify(await desk.node.story(`order/${id}`)).includes('Credit'),
  }
  return desk
}

const names = /Annabel|Bobby/

for (const subject of ['ann', 'bob'])
  t.test(`a result is encrypted, and erased with any person whom the call has loaded: ${subject}`, t =>
    onVirtualTime(t, async world => {
      const desk = createDesk(world, {})
      await desk.begin()
      t.same(desk.notes, ['Annabel and Bobby'])
      t.notMatch(desk.log(), names)
      t.ok(await desk.canRead())
      t.match(await desk.node.findSubject(subject), { aggregates: [{ type: 'person', id: subject }] })
      t.match(await desk.node.forget(subject), { complete: true, unfinishedWork: undefined })
      t.notOk(await desk.canRead())
      await desk.crash()
      await world.advance(60_000)
      t.same([desk.calls, await desk.node.handlers.parked('charge')], [1, []])
    }),
  )

t.test('the erasure of somebody else leaves a result readable', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, { handle: async (_, context) => credit(await namesIn(context, ['bob'])) })
    await desk.begin()
    await desk.node.forget('ann')
    t.ok(await desk.canRead())
  }),
)

t.test('a later call gets stand-ins, and its result is erased with the remaining person', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    await desk.begin()
    await desk.node.forget('ann')
    await pay(desk.node, 'o1')
    await world.advance(1000)
    t.same(desk.notes, ['Annabel and Bobby', 'Former guest and Bobby'])
    t.ok(await desk.canRead())
    await desk.node.forget('bob')
    t.notOk(await desk.canRead())
  }),
)

t.test('an unsent result outlives the erasure and a crash, and is erased once it is sent', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    desk.isBroken = true
    await desk.begin()
    t.match(await desk.node.forget('ann'), {
      complete: false,
      unfinishedWork: [/activity charge has not finished event order\/o1\/1/],
    })
    t.match(await desk.node.loadAggregate('person', 'ann'), { state: { name: 'Former guest' } })
    await desk.crash()
    desk.isBroken = false
    await world.advance(60_000)
    t.same([desk.calls, desk.notes], [1, ['Annabel and Bobby']])
    t.notOk(await desk.canRead(), 'no second forget is needed')
    t.notMatch(desk.log(), names)
    t.match(await desk.node.forgetStatus('ann'), { complete: true })
  }),
)

t.test('an unsent result whose event the filter no longer passes does not block the erasure', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    desk.isBroken = true
    await desk.begin()
    world.kill('a')
    const changed = charge({ filter: { aggregateTypes: ['order'], eventTypes: ['Ship'] } })
    desk.node = await startShop(world, changed, { aggregates: desk.aggregates })
    t.match(await desk.node.forget('ann'), { complete: true })
    t.notOk(await desk.canRead())
  }),
)

t.test('a call that is running during the erasure stores its result, which survives a crash', t =>
  onVirtualTime(t, async world => {
    const answer = Promise.withResolvers<void>()
    const desk = createDesk(world, {
      async handle(event, context) {
        const result = await summarize(event, context)
        await answer.promise
        return result
      },
    })
    desk.isBroken = true
    await desk.begin()
    t.match(await desk.node.forget('ann'), { complete: false, unfinishedWork: [/o1.* is still running/] })
    answer.resolve()
    await world.advance(1000)
    await desk.crash()
    desk.isBroken = false
    await world.advance(60_000)
    t.same([desk.calls, desk.notes], [1, ['Annabel and Bobby']])
    t.notOk(await desk.canRead())
  }),
)

t.test('a command that is listed without an outcome keeps its result until an operator retries it', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    desk.isBroken = true
    await desk.begin()
    await world.advance(120_000)
    t.match(await desk.node.forget('ann'), { complete: false, unfinishedWork: [/processes refused/] })
    desk.isBroken = false
    await desk.node.processes.retryRefused('charge', { all: true })
    t.same(desk.notes, ['Annabel and Bobby'])
    t.match(await desk.node.forgetStatus('ann'), { complete: true })
    t.notMatch(desk.log(), names)
  }),
)

t.test('a fan-out keeps its cursor through an erasure and a crash', t =>
  onVirtualTime(t, async world => {
    let isDown = true
    const desk = createDesk(world, {
      async handle(_, context) {
        if (context.cursor === undefined)
          return { commands: [credit('first')], cursor: await namesIn(context) }
        if (isDown) throw new Error(`no page after ${context.cursor}`)
        return credit(`after ${context.cursor}`)
      },
    })
    await desk.begin()
    t.match(await desk.node.forget('ann'), { complete: false })
    await desk.crash()
    isDown = false
    await world.advance(60_000)
    t.same(desk.notes, ['first', 'after Annabel and Bobby'])
    t.notMatch(desk.log(), names)
    t.notOk(await desk.canRead())
    await desk.crash()
    await world.advance(60_000)
    t.same([desk.notes.length, await desk.node.handlers.parked('charge')], [2, []])
  }),
)

t.test('an activity can forget a person whom it has loaded', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {
      async handle(event, context) {
        const result = await summarize(event, context)
        await context.forget('ann')
        return result
      },
    })
    await desk.begin()
    await world.advance(5000)
    t.same([desk.calls, desk.notes], [1, ['Annabel and Bobby']])
    t.notOk(await desk.canRead())
  }),
)

const personalOrder = defineAggregate({
  ...order,
  subject: (_, id) => (id === 'o1' ? 'ann' : undefined),
  personal: { Pay: { name: () => 'Former guest' } },
})

t.test('a result that has loaded somebody else is still erased with the subject of its event', t =>
  onVirtualTime(t, async world => {
    const handle = async ({ data }, context) => credit(`${data.name} for ${await namesIn(context, ['bob'])}`)
    const desk = createDesk(world, { handle }, charge, personalOrder)
    await desk.begin({ name: 'Annabel' })
    t.same(desk.notes, ['Annabel for Bobby'])
    await desk.node.forget('ann')
    t.notOk(await desk.canRead())
  }),
)

t.test('loading only the subject of the event creates no key', t =>
  onVirtualTime(t, async world => {
    const handle = async (_, context) => credit(await namesIn(context, ['ann']))
    const desk = createDesk(world, { handle }, charge, personalOrder)
    await desk.begin({ name: 'Annabel' })
    t.match(await desk.node.forget('ann'), { complete: true, members: [{ keys: 2 }] })
    t.notOk(await desk.canRead())
  }),
)

t.test('the retries and the later events of an aggregate share their links', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {
      async handle(event, context) {
        const result = await summarize(event, context)
        if (context.attempt < 3) throw new Error('not yet')
        return result
      },
    })
    await desk.begin()
    await pay(desk.node, 'o1')
    await world.advance(1000)
    t.equal(desk.calls, 6)
    t.match(await desk.node.forget('ann'), { members: [{ keys: 2 }] })
  }),
)

async function failAbout(_, context): Promise<never> {
  throw new Error(`no account of ${await namesIn(context)}`)
}

for (const [what, define] of [
  ['an activity', charge],
  ['a handler', options => defineHandler({ name: 'charge', filter: { eventTypes: ['Pay'] }, ...options })],
] as const)
  t.test(`the stored reason of ${what} is erased with the people whom the call has loaded`, t =>
    onVirtualTime(t, async world => {
      const desk = createDesk(world, { onError: 'park', attempts: 1, handle: failAbout }, define)
      await desk.begin()
      await desk.crash()
      await world.advance(5000)
      t.match(await desk.node.handlers.parked('charge'), [{ message: names }])
      t.notMatch(desk.log(), names)
      t.match(await desk.node.forget('bob'), { complete: true })
      t.match(await desk.node.handlers.parked('charge'), [{ message: /the reason was erased/ }])
    }),
  )

const onGiveUp = (_, { message }) => credit(message)

t.test('the result of onGiveUp is encrypted if the error may quote a person', t =>
  onVirtualTime(t, async world => {
    async function handle(_, context): Promise<never> {
      throw new PermanentError(`no account of ${await namesIn(context)}`)
    }
    const desk = createDesk(world, { handle, onGiveUp })
    await desk.begin()
    t.same(desk.notes, ['no account of Annabel and Bobby'])
    t.notMatch(desk.log(), names)
    await desk.node.forget('ann')
    t.notOk(await desk.canRead())
  }),
)

t.test('onGiveUp does not receive an error that may quote a forgotten person', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, { onError: 'park', attempts: 1, handle: failAbout, onGiveUp })
    await desk.begin()
    await desk.node.forget('ann')
    await desk.node.handlers.dropParked('charge', { all: true })
    await world.advance(1000)
    t.same(desk.notes, ['the error was erased with the data of a person'])
  }),
)

for (const [source, orders, data, handle] of [
  ['a loaded person', order, {}, async (_, context) => credit(await namesIn(context), 'Refuse')],
  ['its event', personalOrder, { name: 'Annabel' }, ({ data }) => credit(data.name, 'Refuse')],
] as const) {
  t.test(`a rejection that quotes ${source} is stored encrypted, as is the result of rejected`, t =>
    onVirtualTime(t, async world => {
      const desk = createDesk(world, { handle, rejected: onGiveUp }, charge, orders)
      await desk.begin(data)
      t.match(desk.notes, [/^not for Annabel/])
      t.notMatch(desk.log(), names)
    }),
  )

  t.test(`a rejection that quotes ${source} is not stored as plain text when an operator retries it`, t =>
    onVirtualTime(t, async world => {
      const desk = createDesk(world, { handle }, charge, orders)
      await desk.begin(data)
      await desk.node.processes.retryRefused('charge', { all: true })
      t.match(await desk.node.processes.refused('charge'), [{ code: 'no', attempt: 3 }])
      t.notMatch(desk.log(), names)
    }),
  )
}

t.test('the other members erase a result, although the node that has loaded the person is lost', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    const options = optionsOf(desk.activity, { aggregates: desk.aggregates })
    await desk.start()
    const b = await startMember(world, 'b', options)
    const c = await startMember(world, 'c', options)
    await world.untilVoters(desk.node, 3)
    desk.isBroken = true
    await desk.begin()
    world.kill('a')
    t.match(await b.forget('ann'), { complete: false, unfinishedWork: [/has not finished/] })
    desk.isBroken = false
    await world.advance(60_000)
    t.same([desk.calls, desk.notes], [1, ['Annabel and Bobby']])
    for (desk.node of [b, c]) t.notOk(await desk.canRead())
    await desk.start()
    t.notOk(await desk.canRead(), 'so does that node when it returns')
  }),
)

t.test('nothing is linked while a member may run release 0.13.0', t =>
  onVirtualTime(t, async world => {
    const desk = createDesk(world, {})
    const options = optionsOf(desk.activity, { aggregates: desk.aggregates })
    desk.node = await startMember(world, 'a', options, atLevel(13))
    await desk.begin()
    t.match(await desk.node.forget('ann'), { complete: true, members: [{ keys: 1 }] })
  }),
)

const archive = 's3://archive'
const keys = 's3://keys'

/** Restores a moment at which the result is recorded but not sent. `meanwhile` runs on the old cluster after that moment. */
async function restoreUnsent(world: World, from, meanwhile = async _ => {}) {
  const desk = createDesk(world, { timeoutMs: 1000 })
  const options = optionsOf(desk.activity, { aggregates: desk.aggregates })
  desk.node = await startMember(world, 'old', { ...options, archive, keysTo: keys })
  desk.isBroken = true
  await desk.begin()
  await desk.node.archive.sync()
  const atMs = world.clock.wallTime()
  await world.advance(1000)
  desk.isBroken = false
  await meanwhile(desk.node)
  world.kill('old')
  await world.restore('new', { ...from, atMs })
  desk.node = await startMember(world, 'new', options)
  await desk.node.resume()
  await world.advance(60_000)
  return desk
}

const unknown = [{ event: 'order/o1/1', state: 'parked', message: /outcome of its calls is unknown/ }]

t.test('a restore keeps the links of a result', t =>
  onVirtualTime(t, async world => {
    const desk = await restoreUnsent(world, { archive, keys })
    t.same([desk.calls, desk.notes], [1, ['Annabel and Bobby']])
    t.match(await desk.node.forget('bob'), { complete: true })
    t.notOk(await desk.canRead())
  }),
)

t.test(
  'a restore does not bring back an erased result, and parks its event instead of repeating the call',
  t =>
    onVirtualTime(t, async world => {
      const desk = await restoreUnsent(world, { archive, keys }, async old =>
        t.match(await old.forget('ann', { timeoutMs: 30_000 }), { complete: true }),
      )
      t.notOk(await desk.canRead())
      t.equal(desk.calls, 1)
      t.match(await desk.node.handlers.parked('charge'), unknown)
    }),
)

t.test('a result whose key is missing waits until the key is declared lost', t =>
  onVirtualTime(t, async world => {
    const desk = await restoreUnsent(world, { archive })
    t.match(await desk.node.handlers.parked('charge'), [{ state: 'retrying', message: /--lost-keys/ }])
    await desk.node.forgetLostKeys()
    await world.advance(60_000)
    t.match(await desk.node.handlers.parked('charge'), unknown)
    t.equal(desk.calls, 1)
  }),
)
