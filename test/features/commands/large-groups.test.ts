// Nested commands on running nodes: up to 1,000 other members, the work that they cost, and what operators see of them.
import t from 'tap'
import { defineAggregate, defineQuery, reject } from '../../../src/index.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { takes, watched } from '../../support/virtual-watchdog.ts'

t.setTimeout(hangDeadlineMs)

const counts = { handled: 0, onApply() {} }

/** Sends `Add` to `size` cells, or to `inner`. It requires each cell to exist if `isStrict` is set. */
const cell = defineAggregate({
  type: 'cell',
  grouped: 'sheet',
  emptyState: { total: 0, claim: '' },
  handle(_state, { data }, { group }) {
    counts.handled += 1
    const { size = 0, each = {}, inner = [], events = 1, text = '', claim = '' } = data
    for (let at = 0; at < size; at += 1) {
      if (data.isStrict && group.state('cell', `c${at}`).total === 0) return reject('unknown', `c${at}`)
      group.execute('cell', `c${at}`, { type: 'Add', data: each })
    }
    for (const { id, how = 'execute', ...rest } of inner) group[how]('cell', id, { type: 'Add', data: rest })
    if (data.rejects) return reject('no', 'it says no')
    return Array.from({ length: events }, () => ({ type: 'Added', data: { text, claim, size } }))
  },
  apply({ total }, { data }) {
    counts.onApply()
    return { total: total + 1, claim: data.claim }
  },
  claims: ({ claim }) => (claim === '' ? [] : [claim]),
})

/** The sum is 0 between two commands that use `size`. */
const balance = defineQuery({
  name: 'balance',
  init: db => void db.exec('create table if not exists changes (amount integer)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into changes values (?)').run(data.size || -1)
  },
  answer: { total: db => db.prepare('select count(*) as rows, total(amount) as sum from changes').get() },
})

const options = { aggregates: [cell], partitions: 1 }
const add = (data: object) => ({ type: 'Add', data })

for (const engine of ['raft', 'database'] as const)
  t.test(`a command changes 1,000 other aggregates as a whole, on ${engine}`, t =>
    onVirtualTime(
      t,
      async world => {
        const nodes = []
        for (const name of ['a', 'b', 'c'])
          nodes.push(await world.start(name, { ...options, queries: [balance] }))
        const [first] = nodes
        if (engine === 'raft') await world.untilVoters(first, 3)
        const sums = new Set<number>()
        const sending = first.execute('cell', 'top', add({ size: 1000 }))
        for (const node of nodes)
          await world.until(
            async () => {
              const { rows, sum } = await node.query('balance', 'total')
              sums.add(sum)
              return rows === 1001
            },
            'the query has the command',
            { everyMs: 1 },
          )
        t.match(await sending, { type: 'accepted' })
        t.same([...sums], [0])
        const story = await first.story('cell/c500')
        t.equal(story.boxes.length, 300, 'the story is full of events of the command')
        t.ok(story.boxes.some(({ id }) => id === 'cell/c0/1'))
      },
      { engine },
    ),
  )

/** Returns the work of a command whose members are not in memory. The load of each takes `loadMs`. */
async function coldWork(t, { loadMs = 0, isSlowDisk = false }) {
  const work = { handled: 0, loadsPerTurn: 0, turns: 0 }
  await onVirtualTime(t, async world => {
    await (await world.start('a', options)).execute('cell', 'top', add({ size: 1000 }))
    await world.stop('a')
    let prefetches = 0
    if (isSlowDisk)
      world.diskOf('a').store.prefetch = async () => {
        prefetches += 1
      }
    let busyMs = 0
    const node = await world.start('a', options, {}, ports => ({
      ...ports,
      clock: { ...ports.clock, now: () => ports.clock.now() + busyMs },
    }))
    await node.execute('cell', 'top', add({}))
    let loads = 0
    counts.handled = 0
    // Heartbeats can be sent between two turns of the event loop.
    counts.onApply = () => {
      busyMs += loadMs
      loads += 1
      work.loadsPerTurn = Math.max(work.loadsPerTurn, loads)
      if (loads > 1) return
      work.turns += 1
      world.clock.soon(() => {
        loads = 0
      })
    }
    const command = add({ size: 1000, isStrict: true, each: { events: 0 }, events: 0 })
    t.match(await node.execute('cell', 'top', command), { type: 'accepted' })
    t.equal(prefetches > 0, isSlowDisk)
    counts.onApply = () => {}
    work.handled = counts.handled
  })
  return work
}

t.test(
  'the work for 1,000 members that are not in memory is linear, and spread over several turns',
  async t => {
    for (const isSlowDisk of [false, true]) {
      const { handled, loadsPerTurn, turns } = await coldWork(t, { isSlowDisk })
      t.ok(handled < 3200, `${handled} calls of handle`)
      t.ok(turns > 3 && loadsPerTurn <= 512, `${turns} turns with at most ${loadsPerTurn} loads`)
    }
    const { loadsPerTurn } = await coldWork(t, { loadMs: 1 })
    t.ok(loadsPerTurn <= 51, `at most ${loadsPerTurn} slow loads in one turn`)
  },
)

for (const engine of ['raft', 'database'] as const)
  t.test(`the keys of all members are created at once, on ${engine}`, t =>
    onVirtualTime(
      t,
      async world => {
        const personal = defineAggregate({
          ...cell,
          subject: (_event, id) => id,
          personal: { Added: { text: () => 'erased', claim: 'keep', size: 'keep' } },
        })
        const node = await world.start('a', { ...options, aggregates: [personal] })
        const send = () => node.execute('cell', 'top', add({ size: 200 }), { commandId: 'once' })
        counts.handled = 0
        t.match(await send(), { type: 'accepted', replayed: false })
        t.ok(counts.handled < 1000, `${counts.handled} calls of handle`)
        await node.forget('c7')
        t.match(await send(), { type: 'accepted', replayed: true })
        await t.rejects(node.execute('cell', 'top', add({ size: 200 })), { code: 'SUBJECT_FORGOTTEN' })
        t.equal((await node.loadAggregate('cell', 'c199')).sequence, 1)
      },
      { engine },
    ),
  )

t.test('the unique values of many members are reserved for one more decision', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const inner = (prefix: string) =>
      Array.from({ length: 200 }, (_, at) => ({ id: `${prefix}${at}`, claim: `value ${at}` }))
    counts.handled = 0
    t.match(await node.execute('cell', 'top', add({ inner: inner('c') })), { type: 'accepted' })
    t.ok(counts.handled < 1000, `${counts.handled} calls of handle`)
    t.match(await node.execute('cell', 'top', add({ inner: inner('d') })), { code: 'claimed' })
    t.equal((await node.loadAggregate('cell', 'd199')).sequence, 0)
  }),
)

t.test('the load of a member does not count towards the time limit of handle', t =>
  onVirtualTime(t, async world => {
    await (await world.start('a', options)).execute('cell', 'top', add({ size: 3 }))
    await world.stop('a')
    const stalls = []
    const node = await world.start('a', { ...options, codeTimeoutMs: 1000 }, {}, watched(world, 'a', stalls))
    counts.onApply = () => takes(600)
    t.teardown(() => Object.assign(counts, { onApply() {} }))
    t.match(await node.execute('cell', 'new', add({ size: 3, each: { events: 0 } })), { type: 'accepted' })
    t.same(stalls, Array(4).fill({ node: 'a', ms: 600, isStopped: false }))
  }),
)

t.test('a command beyond a limit is refused as soon as it gets there', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    async function refuses(data: object, message: RegExp, handledMax: number): Promise<void> {
      counts.handled = 0
      await t.rejects(node.execute('cell', 'top', add(data)), { code: 'MESSAGE_TOO_LARGE', message })
      t.ok(counts.handled <= handledMax, `${counts.handled} calls of handle`)
    }
    await refuses({ size: 1e6 }, /the last of which is cell\/c1000; allowed: 1000$/, 3000)
    await refuses({ size: 1000, each: { events: 1000 } }, /11000 events in its group; allowed: 10000$/, 12)
    await refuses({ size: 1000, each: { text: 'x'.repeat(500_000) } }, /bytes; allowed: 2097152$/, 6)
    const inner = Array.from({ length: 20 }, () => ({ id: 'x', size: 999, each: { events: 0 }, events: 0 }))
    await refuses({ inner }, /too many commands in its group; allowed: 10000$/, 13_000)
    t.equal((await node.loadAggregate('cell', 'c0')).sequence, 0)
  }),
)

t.test('a rejected attempt leaves no event or claim, and explain, story and the map show it', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const attempt = {
      id: 'b',
      how: 'try',
      inner: [
        { id: 'c', claim: 'x' },
        { id: 'd', rejects: true },
      ],
    }
    t.match(await node.execute('cell', 'a', add({ inner: [attempt, { id: 'e', inner: [{ id: 'f' }] }] })), {
      type: 'accepted',
    })
    t.equal((await node.loadAggregate('cell', 'c')).sequence, 0)
    const message = 'it says no (in cell/a Add > cell/b Add (tried) > cell/d Add)'
    for (const id of ['b', 'd']) t.match((await node.explain('cell', id)).refusals, [{ code: 'no', message }])
    t.same((await node.explain('cell', 'a')).refusals, [])
    t.match((await node.story('cell/b')).boxes, [{ kind: 'refusal', reason: message }])
    t.same((await node.story('cell/f')).boxes.map(({ id }) => id).sort(), [
      'cell/a/1',
      'cell/e/1',
      'cell/f/1',
    ])
    const { boxes, lines } = await node.flow()
    t.same(
      lines.map(({ from, to, count }) => [boxes[from].name, boxes[to].name, count]),
      [['cell', 'cell', 5]],
    )
    t.match(await node.execute('cell', 'z', add({ claim: 'x' })), { type: 'accepted' })

    await node.execute('cell', 'a', add({ inner: [{ ...attempt, how: 'execute' }] }))
    t.match((await node.explain('cell', 'a')).refusals, [{ message: message.replace(' (tried)', '') }])
  }),
)
