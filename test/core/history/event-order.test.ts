// Random logs with cuts of leaders that knew more or less: whoever reads them, in whatever pieces, reads one order, which is the one that
// the definition gives.

import t from 'tap'
import { cutsPartition, type Reach, stagesOf, toCut } from '../../../src/core/history/event-order.ts'
import { createDice, type Dice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { newReaches } from '../../store/reaches.ts'

type Cut = { readonly index: number; readonly reaches: readonly Reach[] }

/** By partition: the kind of each entry, from index 1 on. Those of partition 1 hold cuts, too. */
type Logs = Map<number, ('event' | Cut)[]>

/** Partitions grow, some of them stand still, and leaders with old news write cuts: of all, of what is new to them, or the same again. */
function randomLogs(dice: Dice, { count = 60 } = {}): Logs {
  const partitions = dice.integer(1, 5)
  const logs: Logs = new Map(Array.from({ length: partitions }, (_, place) => [place + 1, []]))
  const still = new Set([...logs.keys()].filter(() => dice.chance(0.2)))
  let heard = new Map<number, number>()
  let reached = new Map<number, number>()
  for (let step = 0; step < count; step += 1) {
    const partition = dice.integer(1, partitions)
    if (dice.chance(0.05)) still.delete(partition)
    if (!still.has(partition)) logs.get(partition)?.push('event')
    if (dice.chance(0.5)) heard = new Map([...logs].map(([id, { length }]) => [id, length]))
    if (dice.chance(0.1)) reached = new Map()
    if (!dice.chance(0.3)) continue
    const reaches = newReaches(heard, reached)
    const log = logs.get(cutsPartition) ?? []
    log.push({ index: log.length + 1, reaches })
    // What it had proposed came to nothing, as far as it knows: it says the same again.
    if (dice.chance(0.8)) reached = new Map([...reached, ...reaches])
  }
  return logs
}

const cutsOf = (logs: Logs): readonly Cut[] =>
  (logs.get(cutsPartition) ?? []).filter(entry => entry !== 'event')

/** By the definition, event by event: the first cut that reaches it, then partition, then index. */
function definedOrder(logs: Logs): readonly string[] {
  const places = [...logs].flatMap(([partition, log]) =>
    log.flatMap((entry, place) => {
      const index = place + 1
      const reaches = (cut: Cut): boolean =>
        partition === cutsPartition
          ? cut.index >= index
          : cut.reaches.some(([id, through]) => id === partition && through >= index)
      const cut = cutsOf(logs).findIndex(reaches)
      return entry === 'event' && cut !== -1 ? [{ cut, partition, index }] : []
    }),
  )
  const last = (partition: number): number =>
    partition === cutsPartition ? Number.MAX_SAFE_INTEGER : partition
  return places
    .sort((a, b) => a.cut - b.cut || last(a.partition) - last(b.partition) || a.index - b.index)
    .map(({ partition, index }) => `${partition}:${index}`)
}

/** A reader that knows nothing but its positions. It reads a piece of what comes next, and forgets everything else now and then. */
function readInPieces(logs: Logs, dice: Dice): readonly string[] {
  const read: string[] = []
  const positions = new Map<number, number>()
  const positionOf = (partition: number): number => positions.get(partition) ?? 0
  for (;;) {
    const cut = cutsOf(logs).find(({ index }) => index > positionOf(cutsPartition))
    if (cut === undefined) return read
    for (const [partition, through] of stagesOf(cut, cut.index).flat()) {
      const from = positionOf(partition)
      if (from >= through) continue
      const to = dice.integer(from + 1, through)
      for (let index = from + 1; index <= to; index += 1)
        if (logs.get(partition)?.[index - 1] === 'event') read.push(`${partition}:${index}`)
      positions.set(partition, to)
      if (to < through || dice.chance(0.2)) break
    }
  }
}

t.test('every reader reads the order that the logs define, in whatever pieces', async t => {
  let events = 0
  for (let seed = 1; seed <= 500; seed += 1) {
    const dice = createDice(seed)
    const logs = randomLogs(dice)
    const wanted = definedOrder(logs)
    events += wanted.length
    for (let reader = 1; reader <= 2; reader += 1) {
      const read = readInPieces(logs, dice.apart(`reader ${reader}`))
      if (read.join() !== wanted.join()) t.same(read, wanted, `seed ${seed}`)
    }
  }
  t.ok(events > 10_000, `${events} events`)
})

t.test('later entries change nothing of what was in order before', async t => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const early = definedOrder(randomLogs(createDice(seed), { count: 30 }))
    const late = definedOrder(randomLogs(createDice(seed), { count: 60 }))
    if (late.slice(0, early.length).join() !== early.join()) t.same(late, early, `seed ${seed}`)
  }
  t.pass('200 logs, each of them longer once more')
})

t.test('a cut as it is stored', async t => {
  t.same(toCut({ index: 7, data: '{"reaches":[[2,5]]}' }).stages, [[[2, 5]], [[1, 7]]])
})

t.test('a merged cut covers itself only if it leaves out no entry of partition 1', async t => {
  const data = '{"stages":[[[1,6]]],"end":6}'
  t.same(toCut({ index: 7, data }).stages, [[[1, 6]], [[1, 7]]])
  t.same(toCut({ index: 8, data }).stages, [[[1, 6]]])
})
