// A command with `after` waits until a cut has reached its positions, and is refused if none comes.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import type { Reach } from '../../../src/core/history/event-order.ts'
import { type CutWaits, createCutWaits } from '../../../src/features/ordering/cut-waits.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** Partition 1 leads here, and cuts come when a test says so. */
function createWorld() {
  const clock = createManualClock()
  const reached = new Map<number, number>()
  let next = Promise.withResolvers<void>()
  const world = {
    clock,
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
  const { world, whenAllReached } = createWorld()
  world.isOn = false
  t.equal(whenAllReached(new Map([[2, 5]])), undefined)
  t.equal(world.asked, 0)
})

t.test('while the history is put in order, nobody waits, and nothing is wrong', async t => {
  const { world, whenAllReached } = createWorld()
  world.hasBegun = false
  const command = watch(whenAllReached(new Map([[2, 5]])))
  await world.clock.advance(1)
  t.equal(command.isOver, true)
})

t.test('a command with after never goes on without a cut', async t => {
  const { world, whenAllReached } = createWorld()
  const places = new Map([
    [2, 5],
    [3, 1],
  ])
  const command = watch(whenAllReached(places))
  await world.cut(2, 5)
  t.equal(command.isOver, false)
  await world.cut(3, 1)
  t.equal(command.isOver, true)

  world.failure = new GlynError('UNAVAILABLE', 'partition 1 has no leader')
  const late = watch(whenAllReached(new Map([[2, 6]])))
  await world.clock.advance(249)
  t.same(late, { isOver: false, error: undefined })
  await world.clock.advance(1)
  t.match(late.error, {
    code: 'QUERY_LAGGING',
    message: /has not reached 2:6, which the command must follow: partition 1 has no leader/,
  })
})
