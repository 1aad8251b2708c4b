// Checkpoints on a shared store, where one that leads no more does not know it yet.
import t from 'tap'
import type { AggregateKey } from '../../../src/core/aggregate/command.ts'
import { silentLog } from '../../../src/core/log.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import {
  checkpointAggregate,
  type PendingTimer,
  readPart,
} from '../../../src/readers/reactions/checkpoint-aggregate.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpointer.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { createSharedMemory } from '../../../src/store/memory/memory-shared-store.ts'
import { openMemory, startSharedHost } from '../../aggregates/shared-hosts.ts'
import { partition } from '../../aggregates/single-host.ts'

const done = { performed: 1, passed: 0 }
const timer = (setBy: number): PendingTimer => ({
  process: 'p',
  instance: 'i',
  name: 'due',
  setBy,
  dueMs: setBy,
  delayMs: 1,
})

t.test('what a deposed leader writes late does not take back what the next one has written', async t => {
  const memory = createSharedMemory()
  const reader = await openMemory(memory)
  const readAggregate = (
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ) => reader.readStream(aggregate, range)
  const known = async () => {
    const place = { partition, part: 1, throughIndex: Number.MAX_SAFE_INTEGER }
    return { ...(await readPart({ readAggregate }, place, async () => {})), part: 1, lastPart: 1 }
  }
  const lead = async (term: number) => {
    const { host } = await startSharedHost({
      store: await openMemory(memory),
      aggregate: checkpointAggregate,
      term,
    })
    const over = new AbortController()
    t.teardown(() => over.abort())
    const environment = {
      clock: systemClock,
      log: silentLog,
      checkpointScope: () => 'cluster/',
      execute: host.execute,
    } as unknown as ReactionEnvironment
    const init = { environment, partition, term, known: await known(), signal: over.signal }
    return { checkpointer: createCheckpointer(init) }
  }
  const first = await lead(1)
  first.checkpointer.set(timer(5))
  first.checkpointer.note('p', 5, done)
  const second = await lead(2)
  second.checkpointer.set(timer(7))
  second.checkpointer.note('p', 7, done)
  await second.checkpointer.flush()
  await first.checkpointer.flush()
  second.checkpointer.note('p', 8, done)
  await second.checkpointer.flush()
  const { positions, timers } = (await known()).state
  t.strictSame(positions, { p: 8 })
  t.strictSame([...timers], [['p/due/i', timer(7)]])
  // Terms that begin anew (a recovered cluster, another one on the same store) come after what is there.
  const third = await lead(1)
  third.checkpointer.note('p', 9, done)
  await third.checkpointer.flush()
  t.strictSame((await known()).state.positions, { p: 9 })
})
