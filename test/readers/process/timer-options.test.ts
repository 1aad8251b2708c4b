// The options of timers and schedules on whole nodes: keep, late, skipAfter, the last day of the month and time zones.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { after, at, defineProcess, every, type ProcessAction, send } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reactionOf } from '../reactions/on-a-node.ts'

const hourMs = 3_600_000
const tick = (id: string) => send('counter', id, { type: 'Add', data: { by: 1 } })
const ticksOf = async (node: GlynNode, id: string): Promise<number> =>
  (await node.loadAggregate('counter', id)).sequence
const problemsOf = async (node: GlynNode): Promise<string> => (await node.status()).problems.join('\n')

/** Returns the options of a node whose process answers each event of the counter `input` with these actions. */
const optionsWith = (actions: (time: string) => readonly ProcessAction[]) => ({
  partitions: 1,
  aggregates: [counter],
  processes: [
    defineProcess({
      name: 'plan',
      startFrom: 'beginning',
      correlate: ({ aggregate: { id } }) => (id === 'input' ? id : null),
      emptyState: {},
      react: (_state, event) => actions(event.time),
    }),
  ],
})

async function trigger(world: World, node: GlynNode): Promise<void> {
  await add(node, 'input')
  await world.advance(1000)
}

t.test('a kept schedule fires on time in a busy instance, and one without keep restarts', t =>
  onVirtualTime(t, async world => {
    const options = optionsWith(() => [
      every('3s', tick('kept'), { name: 'kept', keep: true }),
      every('3s', tick('restarted'), { name: 'restarted' }),
    ])
    const node = await world.start('a', options)
    for (const untilMs = world.clock.now() + 10_500; world.clock.now() < untilMs; await world.advance(100))
      await add(node, 'input')
    t.same([await ticksOf(node, 'kept'), await ticksOf(node, 'restarted')], [3, 0])
  }),
)

t.test(
  "a deadline that has passed fires with late: 'forever', and status reports a dropped one for a day",
  t =>
    onVirtualTime(t, async world => {
      const past = '2001-02-03T04:05:06.000Z'
      const options = optionsWith(() => [
        at(past, tick('deadline'), { late: 'forever' }),
        at(past, tick('intended'), { late: '0s' }),
        at(past, tick('dropped')),
      ])
      const node = await world.start('a', options)
      await trigger(world, node)
      t.same(await Promise.all(['deadline', 'intended', 'dropped'].map(id => ticksOf(node, id))), [1, 0, 0])
      t.same((await reactionOf(node, 'plan'))?.droppedTimers, { count: 1, instance: 'input', dueAt: past })
      t.match(
        await problemsOf(node),
        `process plan dropped a timer whose date had passed: the one of input for ${past}`,
      )
      t.equal(world.logs.filter(line => / warn .*dropped a timer/.test(line)).length, 1)

      world.turnCalendar(23 * hourMs)
      await trigger(world, node)
      t.match(await problemsOf(node), /dropped 2 timers .* add late: 'forever'/)
      world.turnCalendar(25 * hourMs)
      t.notMatch(await problemsOf(node), /dropped/)
    }),
)

t.test('skipAfter skips what is too late after downtime, and a schedule continues', t =>
  onVirtualTime(t, async world => {
    const options = optionsWith(time => [
      after('1h', tick('always')),
      after('1h', tick('in-time'), { skipAfter: '2h' }),
      after('1h', tick('too-late'), { skipAfter: '10m', name: 'call' }),
      at(new Date(Date.parse(time) + hourMs), tick('too-late'), { skipAfter: '10m' }),
      every('1h', tick('hourly'), { skipAfter: '10m', name: 'hourly' }),
    ])
    await trigger(world, await world.start('a', options))
    await world.stop('a')
    world.turnCalendar(2.5 * hourMs)
    const node = await world.start('a', options)
    await world.until(async () => (await ticksOf(node, 'always')) === 1, 'the timers have fired')
    await world.advance(3000)
    t.same(await Promise.all(['in-time', 'too-late', 'hourly'].map(id => ticksOf(node, id))), [1, 0, 0])
    t.match(
      world.logs.join('\n'),
      /input skipped the timer call, which was due at \S+Z, because of skipAfter/,
    )
    world.turnCalendar(0.5 * hourMs)
    await world.until(async () => (await ticksOf(node, 'hourly')) === 1, 'the next occurrence has fired')
    t.equal((await reactionOf(node, 'plan'))?.timers, 1)
  }),
)

t.test('a time zone abbreviation is reported with the region that it stands for', t =>
  onVirtualTime(t, async world => {
    const options = optionsWith(() => [
      every('08:00', tick('a'), { name: 'a', timeZone: 'BST' }),
      at('2999-07-01T08:00', tick('b'), { timeZone: 'est' }),
      every('08:00', tick('c'), { name: 'c', timeZone: 'GMT' }),
      every('08:00', tick('d'), { name: 'd' }),
    ])
    const node = await world.start('a', options)
    await trigger(world, node)
    await trigger(world, node)
    t.same((await reactionOf(node, 'plan'))?.ambiguousTimeZones, ['BST', 'EST'])
    t.match(JSON.stringify(await node.status()), /process plan: the time zone BST .* read as Asia\/Dhaka/)
    t.equal(world.logs.filter(line => / warn .*the time zone BST/.test(line)).length, 1)
  }),
)

t.test('a schedule stops sending to a deleted aggregate, and nothing is listed as refused', t =>
  onVirtualTime(t, async world => {
    const options = optionsWith(() => [
      every('2s', tick('deleted'), { name: 'alone' }),
      every('2s', [tick('deleted'), tick('alive')], { name: 'shared' }),
    ])
    const node = await world.start('a', options)
    await add(node, 'deleted')
    await node.deleteAggregate('counter', 'deleted')
    await trigger(world, node)
    await world.advance(8000)
    t.match(await reactionOf(node, 'plan'), { refused: 0, timers: 1 })
    t.equal(await ticksOf(node, 'alive'), 4)
    t.equal(world.logs.filter(line => line.includes('to counter/deleted, which has ended')).length, 2)
  }),
)
