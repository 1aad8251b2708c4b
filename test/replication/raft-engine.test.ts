// The turns of the loop that all Raft groups share.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { holdable, partition, startSingleHost } from '../aggregates/single-host.ts'

t.test('a write that ends while a turn is due makes no turn of its own', async t => {
  const memory = createMemoryStore()
  const entriesPerWrite: number[] = []
  let end: (() => void) | undefined
  let isSlow = false
  const store = holdable({
    ...memory,
    async write(batch) {
      await memory.write(batch)
      if (!isSlow) return
      entriesPerWrite.push(batch.partitions.flatMap(({ entries }) => entries).length)
      if (end === undefined) await new Promise<void>(resolve => (end = resolve))
    },
  })
  const { add, engine, stop } = await startSingleHost({ store })
  t.teardown(stop)
  await add('a', 1)
  const durableIndex = () => engine.status(partition)?.durableIndex ?? 0
  const before = durableIndex()
  isSlow = true
  const commands = [add('a', 1)]
  while (end === undefined) await nextTurn()

  // All of this happens before the event loop comes to the turn.
  commands.push(add('a', 1))
  end()
  for (let waits = 0; waits < 100; waits += 1) await null
  t.equal(durableIndex(), before + 1)
  commands.push(add('a', 1))

  await Promise.all(commands)
  t.same(entriesPerWrite, [1, 2])
})
