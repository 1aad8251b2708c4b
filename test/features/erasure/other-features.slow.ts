// Each feature that keeps or derives data meets an erasure, under load and across a restart.
import t from 'tap'
import { exportToStream, runningSource } from '../../../src/features/export/index.ts'
import { after, again, defineHandler, defineProcess, end, send } from '../../../src/index.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { regroupInto } from '../regroup/regrouping.ts'
import { booking, emailOf, guestsWith, inTheatre, personal, showWith, standIn } from './busy-theatre.ts'

t.setTimeout(hangDeadlineMs)

const ann = emailOf('ann')
const bookings = { aggregateTypes: ['show'], eventTypes: ['Booked'] }
const text = (value: unknown): string => JSON.stringify(value)
const ask = (node, question: string, parameters = {}) =>
  node.query('guests', question, parameters, { after: 'now' })

t.test('claims: her value goes to one of the contenders, and the others keep theirs', t =>
  inTheatre(t, { aggregates: [showWith({ claims: Object.values })] }, async (theatre, world) => {
    for (const guest of ['ann', 'bob']) await theatre.book('busy0', guest)
    const forgetting = theatre.forget('ann')
    const contenders = Array.from({ length: 12 }, async (_, at) => {
      await world.advance(at * 10)
      return await theatre.book(`other${at}`, `heir${at}`, { email: ann })
    })
    await forgetting
    const outcomes = [...(await Promise.all(contenders)), await theatre.book('last', 'cy', { email: ann })]
    t.equal(outcomes.filter(({ type }) => type === 'accepted').length, 1)
    await theatre.restart()
    for (const email of [ann, emailOf('bob')])
      t.match(await theatre.book('late', 'dan', { email }), { code: 'claimed' })
    t.same((await world.nodes()[0].status()).problems, [])
  }),
)

t.test('groups: a command that meets the erasure changes all its members or none', t => {
  const show = showWith({
    grouped: 'theatre',
    handle(_state, { type, data: { also, ...data } }, { group }) {
      if (also !== undefined) group.execute('show', also, booking('ann'))
      return { type, data }
    },
  })
  return inTheatre(t, { aggregates: [show] }, async (theatre, world) => {
    await theatre.book('hers', 'ann')
    const forgetting = world.advance(100).then(() => theatre.forget('ann'))
    const pairs = Array.from({ length: 20 }, async (_, at) => {
      await world.advance(at * 8)
      return await theatre.book(`his${at}`, 'bob', { also: `hers${at}` }).catch(error => error)
    })
    const outcomes = (await Promise.all(pairs)).map(({ type, code }) => code ?? type)
    await forgetting
    t.same(new Set(outcomes), new Set(['accepted', 'SUBJECT_FORGOTTEN']))
    for (const restarts of [false, true]) {
      if (restarts) await theatre.restart()
      for (const [at, outcome] of outcomes.entries()) {
        const both = { ...(await theatre.stateOf(`his${at}`)), ...(await theatre.stateOf(`hers${at}`)) }
        if (outcome === 'accepted') t.match(both, { ann: standIn, bob: emailOf('bob') })
        else t.same(both, {})
      }
    }
  })
})

t.test('timers: an instance keeps its state, and each timer fires once', t => {
  const reminders = defineProcess({
    name: 'reminders',
    filter: bookings,
    emptyState: { cents: 0 },
    correlate: ({ data }) => (data.cents > 0 ? data.guest : undefined),
    react: ({ cents }, { aggregate, data }, timer) =>
      timer === undefined
        ? { state: { cents: cents + data.cents }, do: [after('4s', again(), { name: aggregate.id })] }
        : [
            send('show', aggregate.id, { type: 'Reminded', data: { guest: data.guest, cents } }),
            aggregate.id === 'second' && end(),
          ].filter(Boolean),
  })
  return inTheatre(t, { processes: [reminders] }, async (theatre, world) => {
    await theatre.book('first', 'ann')
    await world.advance(1000)
    await theatre.book('second', 'ann')
    await theatre.forget('ann')
    await theatre.restart()
    await world.advance(6000)
    for (const show of ['first', 'second'])
      t.match(await world.nodes()[0].loadEvents('show', show), [
        { type: 'Booked', isErased: true },
        { type: 'glyn.Forgotten' },
        { type: 'Reminded', data: { guest: 'ann', cents: 200 } },
      ])
  })
})

t.test('snapshots: none brings her back, and a shared aggregate gets new ones', t =>
  inTheatre(t, { aggregates: [showWith({ snapshotEvery: 1 })] }, async (theatre, world) => {
    for (const guest of ['ann', 'bob']) await theatre.book('busy0', guest)
    await theatre.forget('ann')
    const { sequence, state } = await world.nodes()[0].loadAggregate('show', 'busy0')
    t.match(state, { ann: standIn, bob: emailOf('bob') })
    await world.advance(1000)
    const snapshots = ['a', 'b', 'c'].map(name =>
      world.diskOf(name).store.latestSnapshot({ type: 'show', id: 'busy0' }),
    )
    t.ok(snapshots.some(snapshot => snapshot?.sequence > sequence))
    t.notMatch(text(snapshots), '@example.org')
    await theatre.restart()
    t.match(await theatre.stateOf('busy0'), { ann: state.ann, bob: state.bob })
    await theatre.forget('bob')
    t.match(await theatre.stateOf('busy0'), { ann: state.ann, bob: standIn })
  }),
)

for (const onError of ['retry', 'park'])
  t.test(`handlers: with onError: '${onError}', her failed event continues with the stand-ins`, t => {
    const mail = { isDown: true, tried: [], sent: [] }
    const handler = defineHandler({
      name: 'mail',
      filter: bookings,
      onError,
      ...(onError === 'park' && { attempts: 1 }),
      handle({ data }) {
        if (data.cents === 0) return
        mail.tried.push(data.email)
        if (mail.isDown) throw new Error(`no mailbox ${data.email}`)
        mail.sent.push(data.email)
      },
    })
    return inTheatre(t, { handlers: [handler] }, async (theatre, world) => {
      for (const guest of ['ann', 'bob']) await theatre.book('hers', guest)
      await world.advance(1000)
      await theatre.forget('ann')
      mail.tried = []
      for (const node of world.nodes()) t.notMatch(text(await node.handlers.parked('mail')), ann)
      await world.advance(3000)
      await theatre.restart()
      mail.isDown = false
      if (onError === 'park') await theatre.call(node => node.handlers.retryParked('mail', { all: true }))
      await world.until(() => mail.sent.length >= 2, 'both mails are sent')
      t.match(mail.sent, [standIn, emailOf('bob')])
      t.notMatch(text(mail.tried), ann)
    })
  })

t.test("parked events of a query: they lose her address, and keep the others' amounts", t => {
  let isBroken = true
  const before = ({ data }) => {
    if (isBroken && data.cents === 7) throw new Error(`cannot list ${data.email}`)
  }
  return inTheatre(t, { queries: [guestsWith({ onError: 'park', before })] }, async (theatre, world) => {
    for (const guest of ['ann', 'bob']) await theatre.book('first', guest, { cents: 7 })
    for (const guest of ['cy', 'ann']) await theatre.book('second', guest)
    await theatre.book('third', 'dan', { cents: 7 })
    for (const node of world.nodes()) await ask(node, 'total')
    await theatre.forget('ann')
    for (const node of world.nodes()) t.notMatch(text(await node.queries.parked('guests')), ann)
    await theatre.restart()
    for (const node of world.nodes()) t.equal(await ask(node, 'total'), 200)
    isBroken = false
    for (const node of world.nodes()) {
      await node.queries.retryParked('guests', { all: true })
      t.equal(await ask(node, 'total'), 221)
      t.match(await ask(node, 'email', { guest: 'ann' }), standIn)
    }
  })
})

for (const order of [undefined, 'cluster'])
  t.test(`consumers: with order: ${order}, a leased event returns with the stand-ins`, t =>
    inTheatre(t, {}, async (theatre, world) => {
      const pull = () =>
        theatre.call(node => node.consumers.pull('mail', { max: 1, leaseMs: 2000, timeoutMs: 3000 }))
      const filter = { aggregateTypes: ['show'], eventTypes: ['Reminded'] }
      await world.nodes()[0].consumers.create('mail', { from: 'start', filter, ...(order && { order }) })
      for (const guest of ['ann', 'ann', 'bob'])
        await world.nodes()[0].execute('show', 'hers', { ...booking(guest), type: 'Reminded' })
      t.match(await pull(), { events: [{ data: { email: ann } }] })
      await theatre.forget('ann')
      const received = []
      while (received.length < 3) {
        const { lease, events } = await pull()
        if (lease === null) continue
        await theatre.call(node => node.consumers.ack('mail', lease))
        if (received.push(events[0].data.email) === 1) await theatre.restart()
      }
      t.match(received, [standIn, standIn, emailOf('bob')])
    }),
  )

for (const order of [undefined, 'cluster'])
  t.test(`subscriptions: with order: ${order}, a slow reader gets the stand-ins from its next batch on`, t =>
    inTheatre(t, {}, async (theatre, world) => {
      await theatre.book('hers', 'bob')
      await Promise.all(Array.from({ length: 150 }, () => theatre.book('hers', 'cy')))
      for (const _ of [1, 2]) await theatre.book('hers', 'ann')
      const subscription = world.nodes()[1].subscribe({ from: 'start', filter: bookings, order })
      const received = []
      for await (const { data } of subscription) {
        if (data.guest === 'bob') await theatre.forget('ann')
        if (data.guest === 'ann' && received.push(data.email) === 2) break
      }
      t.match(received, [standIn, standIn])
    }),
  )

for (const copies of [undefined, 1, 2])
  t.test(`live queries: with copies: ${copies}, no node shows her to an old or a new watch`, t =>
    inTheatre(t, { queries: [guestsWith(copies && { copies })] }, async (theatre, world) => {
      await world.advance(5000)
      const { token } = await theatre.book('hers', 'ann')
      const watch = node => node.watch('guests', 'email', { guest: 'ann' }, { after: token })
      const open = async node => {
        const updates = watch(node)[Symbol.asyncIterator]()
        return { updates, first: (await updates.next()).value.answer }
      }
      const watches = await Promise.all(world.nodes().map(open))
      t.match(watches, [{ first: ann }, { first: ann }, { first: ann }])
      await theatre.forget('ann')
      const expected = [{ first: standIn }, { first: standIn }, { first: standIn }]
      t.match(await Promise.all(world.nodes().map(open)), expected)
      await world.advance(1000)
      for (const { updates } of watches) t.match((await updates.next()).value.answer, standIn)
      await theatre.restart()
      t.match(await Promise.all(world.nodes().map(open)), expected)
    }),
  )

t.test('copies: a copy that was down blocks forget, and is clean after its return', t =>
  inTheatre(t, { queries: [guestsWith({ copies: 2 })] }, async (theatre, world) => {
    await world.advance(5000)
    await theatre.book('hers', 'ann')
    await world.advance(1000)
    const [{ copies }] = await world.nodes()[0].queries.list()
    const [name] = copies.nodes
    world.kill(name)
    t.match(await world.nodes()[0].forget('ann', { timeoutMs: 3000 }), { complete: false })
    await theatre.start(name)
    await theatre.forget('ann')
    for (const node of world.nodes()) {
      t.match(await ask(node, 'email', { guest: 'ann' }), standIn)
      t.equal(await ask(node, 'total'), 100)
    }
  }),
)

t.test('retention: the notice of an erasure keeps no finished aggregate, and a removal keeps no row', t => {
  const aggregates = [showWith({ ends: { events: ['Reminded'], keepFor: '4s' } })]
  return inTheatre(
    t,
    { aggregates, queries: [guestsWith({ needsEnded: false })] },
    async (theatre, world) => {
      const finish = async (guest: string) => {
        await theatre.book(guest, guest)
        await world.nodes()[0].execute('show', guest, { ...booking(guest), type: 'Reminded' })
      }
      const isRemoved = async (show: string) =>
        (await theatre.call(node => node.loadEvents('show', show))).at(0).type === 'glyn.Removed'
      await theatre.book('open', 'cy')
      for (const guest of ['ann', 'bob']) await finish(guest)
      await theatre.forget('ann')
      await theatre.restart()
      for (const show of ['ann', 'bob']) await world.until(() => isRemoved(show), `${show} is removed`)
      await world.advance(3000)
      await theatre.forget('bob')
      for (const node of world.nodes()) {
        t.equal(await ask(node, 'email', { guest: 'bob' }), null)
        t.equal(await ask(node, 'total'), 100)
      }
    },
  )
})

t.test('retention: the books of a shared aggregate can be closed before and after an erasure', t => {
  const show = showWith({
    carry: { events: ['Carried'], keepFor: '1s' },
    handle: (state, command) =>
      command.type === 'Close'
        ? Object.entries(state).map(([guest, email]) => ({ type: 'Carried', data: { guest, email } }))
        : command,
    apply: (state, { data }) => ({ ...state, [data.guest]: data.email }),
    personal: { Booked: personal, Carried: personal },
  })
  return inTheatre(t, { aggregates: [show] }, async (theatre, world) => {
    const close = () => world.nodes()[0].execute('show', 'shared', { type: 'Close', data: {} })
    for (const guest of ['ann', 'bob']) await theatre.book('shared', guest)
    await close()
    await world.advance(4000)
    await theatre.forget('ann')
    t.match(await close(), { type: 'accepted' })
    await t.rejects(theatre.book('shared', 'ann'), { code: 'SUBJECT_FORGOTTEN' })
    const state = await theatre.stateOf('shared')
    t.match(state, { ann: standIn, bob: emailOf('bob') })
    await world.advance(4000)
    await theatre.restart()
    t.same(await theatre.stateOf('shared'), state)
  })
})

t.test('archives: a restore of a moment before the erasure does not bring her back', t => {
  const locations = { archive: 's3://archive', keys: 's3://keys' }
  const application = { aggregates: [showWith()], queries: [guestsWith()] }
  const options = { ...application, archive: locations.archive, keysTo: locations.keys }
  return inTheatre(t, options, async (theatre, world) => {
    for (const guest of ['ann', 'bob']) await theatre.book('busy0', guest)
    await world.nodes()[0].archive.sync()
    const atMs = world.clock.wallTime()
    await theatre.restart()
    await theatre.forget('ann')
    await theatre.stopSales()
    for (const name of ['a', 'b', 'c']) world.kill(name)
    await world.restore('new', { ...locations, atMs })
    const node = await world.start('new', application)
    t.match(await theatre.stateOf('busy0'), { ann: standIn, bob: emailOf('bob') })
    t.match([await ask(node, 'email', { guest: 'ann' }), await ask(node, 'total')], [standIn, 200])
  })
})

t.test('regrouping: a backup from before the erasure loses her, and frees her value', t =>
  inTheatre(t, { aggregates: [showWith({ claims: Object.values })] }, async (theatre, world) => {
    for (const guest of ['ann', 'bob']) await theatre.book('busy0', guest)
    const backup = await Array.fromAsync(world.nodes()[0].backup())
    await theatre.forget('ann')
    await theatre.stopSales()
    for (const name of ['a', 'b', 'c']) world.kill(name)
    const options = { aggregates: [showWith({ claims: Object.values, grouped: 'theatre' })], partitions: 3 }
    await regroupInto(world, 'new', ReadableStream.from(backup), { ...options, keysOf: 'a' })
    const node = await world.start('new', options)
    await node.resume()
    t.match(await theatre.stateOf('busy0'), { ann: standIn, bob: emailOf('bob') })
    t.match(await theatre.book('other', 'cy', { email: ann }), { type: 'accepted' })
    t.match(await theatre.book('other', 'dan', { email: emailOf('bob') }), { code: 'claimed' })
    await theatre.forget('ann')
    const events = await node.loadEvents('show', 'busy0')
    t.equal(events.filter(({ type }) => type === 'glyn.Forgotten').length, 1)
  }),
)

t.test('exports: every node writes her bookings with the stand-ins', t =>
  inTheatre(t, {}, async (theatre, world) => {
    for (const show of ['busy0', 'busy1', 'hers']) await theatre.book(show, 'ann')
    async function exportedBy(node) {
      let lines = ''
      const put = async (more: string) => {
        lines += more
      }
      const options = { format: 'ndjson', from: '', types: null, signal: new AbortController().signal }
      await exportToStream(await runningSource(node), put, options)
      return Array.from(lines.matchAll(/"guest":"ann","email":"(.*?)","cents":100/g), ([, email]) => email)
    }
    for (const node of world.nodes()) t.same(await exportedBy(node), [ann, ann, ann])
    await theatre.forget('ann')
    for (const restarts of [false, true]) {
      if (restarts) await theatre.restart()
      for (const node of world.nodes()) t.match(await exportedBy(node), [standIn, standIn, standIn])
    }
  }),
)

t.test('diagnosis: no report repeats a rejection that names her', t =>
  inTheatre(t, { aggregates: [showWith({ claims: Object.values })] }, async (theatre, world) => {
    await theatre.book('hers', 'ann')
    t.match(await theatre.book('other', 'ann'), { code: 'claimed' })
    await theatre.forget('ann')
    for (const node of world.nodes())
      for (const id of ['hers', 'other'])
        t.notMatch(text([await node.explain('show', id), await node.story(`show/${id}`).catch(String)]), ann)
  }),
)
