// A node stops, or its reads fail, while statements are in flight. The rules of `test/sim/port-rules.ts` check the rest.
import t from 'tap'
import { addOnce, onDatabase, start } from './database-world.ts'

for (const [when, delayMs, phases] of [
  ['during the stop is followed by one that says so', 500, ['running', 'stopped']],
  ['after the stop is the last', 5000, ['running']],
])
  t.test(
    `a heartbeat that returns ${when}`,
    onDatabase(async (t, world) => {
      const node = await start(world, 'a')
      await addOnce(world, node, 'c-1', 'first')
      const sent: string[] = []
      world.database.intercept(({ name, args }) => {
        if (name !== 'heartbeat') return undefined
        sent.push(args[2].phase)
        return sent.length === 1 ? world.advance(delayMs) : undefined
      })
      await world.until(() => sent.length > 0, 'a heartbeat is in flight', { everyMs: 10 })
      await node.close()
      await world.advance(10_000)
      t.same(sent, phases)
    }),
  )

t.test(
  'a follower repeats a failed read at the pace of its heartbeats',
  onDatabase(async (t, world) => {
    const a = await start(world, 'a', { partitions: 1 })
    await start(world, 'b')
    await world.advance(5000)
    let reads = 0
    world.database.intercept(({ name }) => {
      if (name !== 'read') return undefined
      reads += 1
      return 'fail'
    })
    await addOnce(world, a, 'c-1', 'first')
    await world.advance(1000)
    t.ok(reads >= 2 && reads <= 5, `${reads} reads in a second`)
  }),
)
