// Release 0.12.0 stores timers, schedules and running workflows. They are upgraded, and rolled back to 0.13.0.
import { join } from 'node:path'
import t from 'tap'
import * as current from '../../src/index.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'
import { checkOut, hasRelease } from './check-out.ts'

t.setTimeout(180_000)

// Each definition takes the library of a release.
const book = ({ defineAggregate }) =>
  defineAggregate({
    type: 'book',
    emptyState: {},
    handle: (_, { type, data }) => ({ type, data }),
    apply: state => state,
  })

const loans = ({ at, defineProcess, end, every, send }, gained = {}) =>
  defineProcess({
    name: 'loans',
    filter: { eventTypes: ['Lend', 'Return', 'Due', 'Subscribe', 'Touch', 'Show'] },
    correlate: event => event.aggregate.id,
    emptyState: { days: 14, isTouched: false, ...gained },
    attempts: 1,
    react(state, { type, aggregate, data }) {
      const command = name => send('book', aggregate.id, { type: name, data: { state } })
      if (type === 'Lend') return { state: { isTouched: false }, do: [command('Bill')] }
      if (type === 'Due') return [at(data.date, command('Expire'), { name: 'due' })]
      if (type === 'Show') return [command('Shown')]
      if (type === 'Return') return [end()]
      if (type === 'Touch') state.isTouched = true
      if (type !== 'Subscribe') return []
      return [
        every('1s', command('Tick'), { name: 'tick', catchUp: true }),
        every('08:00', command('Wake'), { name: 'wake', timeZone: 'BST' }),
      ]
    },
  })

const past = { date: '2020-01-01T00:00:00Z' }

t.test(
  'no old timer fires, and no call is repeated',
  { skip: !hasRelease('0.12.0') && 'git lacks the release' },
  async t => {
    const checkout = checkOut('0.12.0', { sharesPackages: true })
    t.teardown(checkout.close)
    const released = await import(join(checkout.folder, 'src/index.ts'))
    const folder = await createFolder(t)
    const calls: string[] = []
    let node: current.GlynNode
    t.teardown(() => node.close())

    async function start(glyn, gained = {}) {
      await node?.close()
      const mail = {
        name: 'mail',
        filter: { eventTypes: ['Lend'] },
        handle: (_, { idempotencyKey }) => void calls.push(idempotencyKey),
      }
      const definitions = {
        aggregates: [book(glyn)],
        processes: [loans(glyn, gained)],
        handlers: [glyn.defineHandler(mail)],
      }
      node = await glyn.createNode({
        topic: 'library',
        partitions: 1,
        dataDirectory: join(folder, 'node'),
        ...definitions,
      })
      await eventually(
        async () => (await node.status()).reactions.every(({ state }) => state === 'running'),
        'the reactions run',
      )
    }
    const run = (id: string, type: string, data = {}) => node.execute('book', id, { type, data })
    const eventsOf = async (id: string, type: string) =>
      (await node.loadEvents('book', id)).filter(one => one.type === type)
    const countOf = async (id: string, type: string) => (await eventsOf(id, type)).length
    /** Returns the state that the instance has after all its earlier events. */
    async function show(id: string) {
      const before = await countOf(id, 'Shown')
      await run(id, 'Show')
      await eventually(async () => (await countOf(id, 'Shown')) > before, `${id} has caught up`)
      return (await eventsOf(id, 'Shown')).at(-1).data.state
    }
    async function untilTicks() {
      const before = await countOf('feed', 'Tick')
      await eventually(async () => (await countOf('feed', 'Tick')) > before + 1, 'the schedule fires')
    }

    await start(released)
    for (const type of ['Lend', 'Return', 'Lend']) await run('twice', type)
    await run('running', 'Lend')
    await run('touched', 'Touch')
    await run('dropped', 'Due', past)
    await run('feed', 'Subscribe')
    await untilTicks()
    await run('waiting', 'Due', { date: new Date(Date.now() + 2000).toISOString() })
    await eventually(
      async () => (await node.loadAggregate('glyn.process.loans', 'waiting')).sequence > 0,
      'the timer is set',
    )
    await node.processes.pause('loans')
    await run('backlog', 'Due', past)
    await run('twice', 'Lend')
    await eventually(() => calls.length === 4, 'the handler has caught up')

    await start(current)
    await node.processes.resume('loans')
    await run('new', 'Due', past)
    await run('feed', 'Subscribe')
    await eventually(async () => (await countOf('new', 'Expire')) === 1, 'a new deadline fires late')
    await eventually(async () => (await countOf('waiting', 'Expire')) === 1, 'the waiting timer fires')
    await untilTicks()
    t.same(
      await node.processes.refused('loans'),
      [],
      'old events are not parked, and a schedule keeps its time zone',
    )
    t.strictSame(
      await show('running'),
      { isTouched: false },
      'a field that the old code omitted stays absent',
    )

    await start(current, { fee: 5 })
    t.strictSame(await show('running'), { isTouched: false, fee: 5 })
    await run('twice', 'Lend')
    await eventually(
      async () => (await node.processes.refused('loans')).length === 1 && calls.length === 5,
      'a new start is parked',
    )

    const previous = checkOut('0.13.0', { sharesPackages: true })
    t.teardown(previous.close)
    await start(await import(join(previous.folder, 'src/index.ts')))
    await untilTicks()
    t.strictSame(await show('running'), { isTouched: false })
    const expired = await Promise.all(
      ['dropped', 'backlog', 'waiting', 'new'].map(id => countOf(id, 'Expire')),
    )
    t.same([expired, await countOf('twice', 'Bill'), await countOf('running', 'Bill')], [[0, 0, 1, 1], 1, 1])
    t.same([calls.length, new Set(calls).size], [5, 5])
    const ticks = (await eventsOf('feed', 'Tick')).map(({ metadata }) =>
      Date.parse(metadata['glyn.scheduledFor']),
    )
    t.same(
      ticks,
      ticks.map((_, index) => ticks[0] + index * 1000),
      'each occurrence has fired once',
    )

    // A regrouping refuses keys that it does not know.
    const { parseCheckpointKey } = await import(
      join(previous.folder, 'src/readers/reactions/checkpoint/checkpoint-keys.ts')
    )
    const keys = (await node.loadEvents('glyn.reactions', '1.1')).flatMap(({ data }) =>
      Object.keys(data.positions ?? {}),
    )
    t.same(
      [
        keys.some(key => key.includes('fields')),
        keys.filter(key => parseCheckpointKey(key).type === 'unknown'),
      ],
      [true, []],
    )
  },
)
