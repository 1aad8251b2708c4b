// A node that stops lets the running calls of its handlers finish.
import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { add, leaderOf, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

/** Each handler takes the given time for the first event of a counter. */
async function startCalls(world, nodes, durationsMs, settings = {}) {
  const calls = []
  const handlers = durationsMs.map(ms =>
    defineHandler({
      name: `takes-${ms}`,
      ...settings,
      async handle({ sequence }) {
        if (sequence > 1) return
        calls.push(ms)
        await world.advance(ms)
      },
    }),
  )
  const options = { partitions: 1, handlers }
  const members = await startCluster(world, nodes, options)
  await members[0].execute('counter', 'c', add(1))
  await world.until(() => calls.length === durationsMs.length, 'the calls have begun', { everyMs: 10 })
  return { calls, members, options }
}

async function durationOf(world, work) {
  const startMs = world.clock.now()
  await work
  return world.clock.now() - startMs
}

for (const [what, settings] of [
  ['a handler', {}],
  ['a concurrent handler', { concurrency: 4 }],
]) {
  t.test(`a leader finishes the call of ${what}, and commits commands meanwhile`, t =>
    onVirtualTime(t, async world => {
      const { calls, members } = await startCalls(world, 3, [2200], settings)
      const leader = leaderOf(world, 1)
      const other = members.find(node => node !== leader)
      const stopping = leader.close()
      const latencies = []
      for (let count = 0; count < 40; count += 1) {
        latencies.push(await durationOf(world, other.execute('counter', 'c', add(1))))
        await world.advance(100)
      }
      await stopping
      t.same(calls, [2200])
      t.ok(Math.max(...latencies) < 500, `the slowest command took ${Math.max(...latencies)} ms`)
    }),
  )

  t.test(`a single node waits for ${what} until its deadline, and repeats only the unfinished call`, t =>
    onVirtualTime(t, async world => {
      const { calls, members, options } = await startCalls(world, 1, [4000, 20_000], settings)
      t.ok((await durationOf(world, members[0].close())) < 5500)
      await startMember(world, 'node-1', options)
      await world.advance(3000)
      t.same(calls.slice(2), [20_000])
    }),
  )
}
