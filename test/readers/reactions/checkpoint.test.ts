// What the next leader finds: the last part of the checkpoints that is whole, with all that is known.
import t from 'tap'
import type { CommandEnvelope } from '../../../src/core/aggregate/command.ts'
import type { Clock } from '../../../src/core/clock.ts'
import { limits } from '../../../src/core/limits.ts'
import { silentLog } from '../../../src/core/log.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import {
  applyChange,
  type Checkpoint,
  type CheckpointChange,
  checkpointPartKey,
  emptyCheckpoint,
  lastPart,
  type PendingTimer,
  timerKey,
} from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpoint/checkpointer.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const partition = 3

/** Checkpoint aggregates in a map, by id */
function createWorld() {
  const parts = new Map<string, { state: Checkpoint; sequence: number }>()
  const world = {
    parts,
    ids: [] as string[],
    written: [] as CheckpointChange[],
    execute(_partition: number, { aggregate, command, commandId }: CommandEnvelope) {
      const bytes = Buffer.byteLength(JSON.stringify(command.data))
      if (bytes > limits.dataBytesMax) return Promise.reject(new Error(`${bytes} bytes fit no event`))
      const { state, sequence } = parts.get(aggregate.id) ?? { state: emptyCheckpoint(), sequence: 0 }
      applyChange(state, command.data as CheckpointChange)
      world.ids.push(commandId)
      world.written.push(command.data as CheckpointChange)
      parts.set(aggregate.id, { state, sequence: sequence + 1 })
      return Promise.resolve({} as Awaited<ReturnType<ReactionEnvironment['execute']>>)
    },
    last: () =>
      lastPart(
        { readAggregate: ({ id }) => (parts.has(id) ? [{} as never] : []) },
        partition,
        Number.MAX_SAFE_INTEGER,
      ),
  }
  return world
}

function leadIn(
  world: ReturnType<typeof createWorld>,
  known: Parameters<typeof createCheckpointer>[0]['known'],
  clock: Clock = systemClock,
) {
  const over = new AbortController()
  const environment = {
    clock,
    log: silentLog,
    execute: world.execute,
    checkpointsPerPartMax: 3,
  } as unknown as ReactionEnvironment
  const checkpointer = createCheckpointer({ environment, partition, term: 1, known, signal: over.signal })
  return { checkpointer, over }
}

const timer = (n: number): PendingTimer => ({
  process: 'p',
  instance: `i-${n}`,
  name: 'due',
  setBy: 1,
  dueMs: n,
  delayMs: n,
})
const timersOf = (...all: readonly PendingTimer[]) => new Map(all.map(one => [timerKey(one), one]))
const nothing = () => ({ state: emptyCheckpoint(), part: 1, sequence: 0, lastPart: 1 })
const done = { performed: 1, passed: 0 }

t.test('a part begins with all that is known, and the next one after so many entries', async t => {
  const world = createWorld()
  const { checkpointer, over } = leadIn(world, nothing())
  t.teardown(() => over.abort())
  for (let index = 1; index <= 10; index += 1) {
    checkpointer.set(timer(index))
    if (index > 2) checkpointer.gone(timerKey(timer(index - 2)))
    checkpointer.note('handler/a', index, done)
    if (index === 1) checkpointer.note('handler/rare', 7, done)
    await checkpointer.flush()
  }
  t.equal(new Set(world.ids).size, world.ids.length, 'no two have one id')
  const last = await world.last()
  t.ok(last > 2, `${last} parts`)
  for (let part = 1; part <= last; part += 1)
    t.ok(
      (world.parts.get(checkpointPartKey(partition, part).id)?.sequence ?? 0) <= 4,
      `part ${part} is short`,
    )
  const { state } = world.parts.get(checkpointPartKey(partition, last).id) ?? { state: emptyCheckpoint() }
  t.strictSame(state, {
    positions: { 'handler/a': 10, 'handler/rare': 7 },
    timers: timersOf(timer(9), timer(10)),
    isWhole: true,
  })
})

t.test('callers that wait for the same write share the next one, although progress continues', async t => {
  const world = createWorld()
  const { checkpointer, over } = leadIn(world, nothing())
  t.teardown(() => over.abort())
  const start = async (index: number): Promise<boolean> => {
    const key = `handler/h${index}`
    checkpointer.note(key, 1, { passed: 0 })
    await checkpointer.flush()
    const isWritten = world.written.some(({ positions }) => positions?.[key] === 1)
    checkpointer.note(key, 2, { passed: 1 })
    return isWritten
  }
  const results = await Promise.all(Array.from({ length: 50 }, (_, index) => start(index)))
  t.notOk(results.includes(false), 'each position is written before its caller continues')
  t.equal(world.written.length, 2)
})

t.test(
  'a part that a leader began and did not end does not count, and no other begins at its number',
  async t => {
    const world = createWorld()
    world.parts.set('3.1', {
      state: { positions: { x: 5 }, timers: timersOf(), isWhole: false },
      sequence: 3,
    })
    world.parts.set('3.2', { state: { positions: {}, timers: timersOf(), isWhole: false }, sequence: 1 })
    const known = {
      state: { positions: { x: 5 }, timers: timersOf(), isWhole: false },
      part: 1,
      sequence: 3,
      lastPart: 2,
    }
    const { checkpointer, over } = leadIn(world, known)
    t.teardown(() => over.abort())
    checkpointer.note('x', 6, done)
    await checkpointer.flush()
    t.equal(await world.last(), 3)
    t.strictSame(world.parts.get('3.3')?.state, { positions: { x: 6 }, timers: timersOf(), isWhole: true })
    t.equal(world.parts.get('3.2')?.sequence, 1)
  },
)

t.test('an instance that ends with very many timers does not stop the checkpoints', async t => {
  const world = createWorld()
  const instance = 'i'.repeat(limits.nameBytesMax)
  const all = Array.from({ length: 10_000 }, (_, n) => ({ ...timer(n), instance, name: `#1.${n}` }))
  const state = emptyCheckpoint()
  applyChange(state, { set: all })
  world.parts.set('3.1', { state, sequence: 1 })
  const { checkpointer, over } = leadIn(world, { ...nothing(), state, sequence: 1 })
  t.teardown(() => over.abort())
  for (const one of all) checkpointer.gone(timerKey(one))
  checkpointer.set(timer(1))
  checkpointer.note('process/p/timers', 6, done)
  await checkpointer.flush()
  const last = world.parts.get(checkpointPartKey(partition, await world.last()).id)
  t.strictSame(last?.state.positions, { 'process/p/timers': 6 })
  t.strictSame(last?.state.timers, timersOf(timer(1)))
})

t.test('what a handler did is written within a second, what can be repeated within a minute', async t => {
  const world = createWorld()
  const clock = createManualClock()
  const { checkpointer, over } = leadIn(world, nothing(), clock)
  t.teardown(() => over.abort())
  const writtenAt = async (ms: number) => {
    await clock.advance(ms)
    return world.parts.get('3.1')
  }
  checkpointer.set(timer(1))
  checkpointer.note('process/p/timers', 5, { repeatable: 1, passed: 0 })
  checkpointer.gone(timerKey(timer(1)))
  checkpointer.note('process/p/timers', 6, { repeatable: 1, passed: 0 })
  t.equal(await writtenAt(59_999), undefined)
  const first = await writtenAt(1)
  t.match(first, { sequence: 1, state: { positions: { 'process/p/timers': 6 }, timers: timersOf() } })
  t.strictSame(
    world.written,
    [{ positions: { 'process/p/timers': 6 } }],
    'nothing of a timer that came and went',
  )

  checkpointer.note('process/p/in', 7, { repeatable: 1, passed: 0 })
  checkpointer.note('handler/a', 7, done)
  t.equal((await writtenAt(999))?.sequence, 1)
  t.match(await writtenAt(1), { sequence: 2, state: { positions: { 'handler/a': 7, 'process/p/in': 7 } } })

  for (let index = 8; index < 1008; index += 1)
    checkpointer.note('process/p/in', index, { repeatable: 1, passed: 0 })
  t.equal((await writtenAt(0))?.sequence, 3, 'a thousand at most are done again')
  t.equal((await writtenAt(600_000))?.sequence, 3, 'nothing has happened')
})

t.test('progress is still logged within a minute after a scheduled write found nothing to do', async t => {
  const world = createWorld()
  const clock = createManualClock()
  const { checkpointer, over } = leadIn(world, nothing(), clock)
  t.teardown(() => over.abort())
  checkpointer.note('consumer/removed/1', 5, { repeatable: 1, passed: 0 })
  checkpointer.forget(key => key === 'consumer/removed/1')
  await clock.advance(60_000)
  t.strictSame(world.written, [])

  checkpointer.note('process/p/in', 6, { repeatable: 1, passed: 0 })
  await clock.advance(60_000)
  t.strictSame(world.written, [{ positions: { 'process/p/in': 6 } }])
})

t.test('the last of many parts is found in a few looks', async t => {
  for (const count of [0, 1, 2, 3, 4, 5, 31, 32, 33, 1000]) {
    let looks = 0
    const readAggregate = ({ id }: { id: string }) => {
      looks += 1
      return Number(id.split('.')[1]) <= count ? [{} as never] : []
    }
    t.equal(await lastPart({ readAggregate }, partition, 1), Math.max(1, count))
    t.ok(looks <= 22, `${looks} looks for ${count}`)
  }
})

t.test('after the leadership nothing is written', async t => {
  const world = createWorld()
  const { checkpointer, over } = leadIn(world, nothing())
  checkpointer.note('x', 6, done)
  over.abort()
  await checkpointer.flush()
  t.equal(world.parts.size, 0)
})
