// Who acts on an event waits until a cut has reached it. Where cuts stop, handlers and processes go on after two seconds, and it is known since when
// effects may come before their causes; commands with `after` are refused instead.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import type { Reach } from '../../../src/core/history/event-order.ts'
import type { Log } from '../../../src/core/log.ts'
import { type CutWaits, createCutWaits } from '../../../src/features/ordering/cut-waits.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** Partition 1 leads here, and cuts come when a test says so. */
function createWorld() {
  const clock = createManualClock()
  const lines: string[] = []
  const note = (_fields: object, text: string): void => void lines.push(text)
  const log: Log = { debug() {}, info: note, warn: note, error: note }
  const reached = new Map<number, number>()
  const signal = new AbortController().signal
  let next = Promise.withResolvers<void>()
  const world = {
    clock,
    lines,
    signal,
    asked: 0,
    failure: undefined as Error | undefined,
    isOn: true,
    /** The history is not sorted yet. */
    hasBegun: true,
    cut(partition: number, index: number): Promise<void> {
      reached.set(partition, index)
      next.resolve()
      next = Promise.withResolvers()
      return clock.advance(1)
    },
  }
  const howFar = (places: readonly Reach[]): readonly Reach[] =>
    places.map(([partition]) => [partition, reached.get(partition) ?? 0])
  const waits: CutWaits = createCutWaits({
    clock,
    log,
    async askWriter({ places }) {
      world.asked += 1
      if (world.failure !== undefined) throw world.failure
      if (!world.hasBegun) return null
      if (howFar(places).every(([, index], place) => index < (places[place]?.[1] ?? 0))) await next.promise
      return howFar(places)
    },
    isOn: () => world.isOn,
  })
  t.teardown(() => waits.stop())
  return { ...waits, world }
}

/** Whether it is over by now. */
function watch(promise: Promise<void> | undefined): { isOver: boolean; error: unknown } {
  const seen = { isOver: promise === undefined, error: undefined as unknown }
  promise?.then(
    () => {
      seen.isOver = true
    },
    (error: unknown) => {
      seen.error = error
    },
  )
  return seen
}

t.test('who does not use the order asks nobody', async t => {
  const { world, whenReached, whenAllReached } = createWorld()
  world.isOn = false
  t.equal(whenReached({ partition: 2, index: 5 }, world.signal), undefined)
  t.equal(whenAllReached(new Map([[2, 5]])), undefined)
  t.equal(world.asked, 0)
})

t.test('events are let go by the cut that reaches them', async t => {
  const { world, whenReached, unordered } = createWorld()
  const one = watch(whenReached({ partition: 2, index: 5 }, world.signal))
  const two = watch(whenReached({ partition: 2, index: 6 }, world.signal))
  const other = watch(whenReached({ partition: 3, index: 1 }, world.signal))
  await world.clock.advance(100)
  t.same([one.isOver, two.isOver, other.isOver], [false, false, false])
  await world.cut(2, 5)
  t.same([one.isOver, two.isOver, other.isOver], [true, false, false])
  await world.cut(3, 7)
  await world.cut(2, 9)
  t.same([two.isOver, other.isOver], [true, true])
  t.equal(whenReached({ partition: 3, index: 7 }, world.signal), undefined, 'known by now')
  const asked = world.asked
  await world.clock.advance(60_000)
  t.equal(world.asked, asked, 'nobody asks when nobody waits')
  t.equal(unordered(), null)
})

t.test('while the history is put in order, nobody waits, and nothing is wrong', async t => {
  const { world, whenReached, whenAllReached, unordered } = createWorld()
  world.hasBegun = false
  const event = watch(whenReached({ partition: 2, index: 5 }, world.signal))
  const command = watch(whenAllReached(new Map([[2, 5]])))
  await world.clock.advance(1)
  t.same([event.isOver, command.isOver, unordered()], [true, true, null])
})

t.test('without cuts, events go on after two seconds, and it is said since when and why', async t => {
  const { world, whenReached, unordered } = createWorld()
  world.failure = new GlynError('UNAVAILABLE', 'partition 1 has no leader')
  const first = watch(whenReached({ partition: 2, index: 5 }, world.signal))
  await world.clock.advance(1500)
  const second = watch(whenReached({ partition: 2, index: 6 }, world.signal))
  await world.clock.advance(400)
  t.same([first.isOver, unordered()], [false, null])
  await world.clock.advance(100)
  t.same([first.isOver, second.isOver], [true, true], 'who came later does not wait another two seconds')
  const since = { sinceMs: 1_700_000_002_000, partitions: [2], why: 'partition 1 has no leader' }
  t.same(unordered(), since)
  t.match(world.lines, [/no ordering barrier has covered event 2:5 for 2 s.*partition 1 has no leader$/])
  t.equal(whenReached({ partition: 2, index: 7 }, world.signal), undefined, 'nor does what follows')

  world.failure = undefined
  await world.cut(2, 6)
  await world.clock.advance(100)
  t.match(unordered(), { sinceMs: since.sinceMs }, 'the event at 7 has gone on, and is in no cut yet')
  const later = watch(whenReached({ partition: 2, index: 8 }, world.signal))
  await world.clock.advance(100)
  t.equal(later.isOver, false, 'there are cuts again, and they are waited for')
  await world.cut(2, 8)
  t.same([later.isOver, unordered()], [true, null])
  t.match(world.lines[1], /effects follow their causes again/)
})

t.test('a command with after never goes on without a cut', async t => {
  const { world, whenAllReached, whenReached } = createWorld()
  const places = new Map([
    [2, 5],
    [3, 1],
  ])
  const command = watch(whenAllReached(places))
  await world.cut(2, 5)
  t.equal(command.isOver, false)
  await world.cut(3, 1)
  t.equal(command.isOver, true)

  void whenReached({ partition: 2, index: 6 }, world.signal)
  await world.clock.advance(1800)
  const late = watch(whenAllReached(new Map([[2, 6]])))
  await world.clock.advance(249)
  t.same(late, { isOver: false, error: undefined }, 'though events of that partition go on')
  await world.clock.advance(1)
  t.match(late.error, {
    code: 'QUERY_LAGGING',
    message: /has not reached 2:6, which the command must follow/,
  })
})

t.test('who gives up is not waited for', async t => {
  const { world, whenReached, unordered } = createWorld()
  const leading = new AbortController()
  const event = watch(whenReached({ partition: 2, index: 5 }, leading.signal))
  leading.abort()
  await world.clock.advance(10_000)
  t.same([event.isOver, unordered()], [true, null])
})
