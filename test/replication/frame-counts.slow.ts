// What a light load costs in frames. The counts do not depend on the machine.
import t from 'tap'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import { defineQuery } from '../../src/index.ts'
import { counter } from '../support/counter.ts'
import { add, leaderOf, settle, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const counting = (name: string) =>
  defineQuery({
    name,
    init: db => db.exec('create table seen (events integer)'),
    handle: (_id, events, { db }) => void db.prepare('insert into seen values (?)').run(events.length),
    answer: { total: db => db.prepare('select total(events) from seen').pluck().get() },
  })

for (const [partitions, framesMax] of [
  [32, 12.8],
  [1, 7.2],
])
  t.test(
    `at 20 commands per second, two unread queries add few frames to the six of a write: ${partitions} partitions`,
    t =>
      onVirtualTime(
        t,
        async world => {
          const queries = [counting('first'), counting('second')]
          for (const name of ['node-1', 'node-2', 'node-3'])
            await startMember(world, name, { partitions, queries })
          await settle(world)
          await world.advance(30_000)
          const frames = { raft: 0, rpc: 0 }
          world.network.setFate(({ channel }) => {
            if (channel in frames) frames[channel] += 1
            return 1
          })

          const commands = 200
          for (let number = 0; number < commands; number += 1) {
            const id = `c-${number}`
            const leader = leaderOf(world, partitionOf({ type: counter.type, id }, partitions))
            await Promise.all([leader.execute(counter, id, add(1)), world.advance(50)])
          }

          const [raft, all] = [frames.raft / commands, (frames.raft + frames.rpc) / commands]
          t.ok(raft >= 6 && raft <= 7.1, `${raft} Raft frames per command`)
          t.ok(all <= framesMax, `${all} frames per command, with closing rounds`)
          for (const node of world.nodes()) t.equal(await node.query('first', 'total', {}), commands)
        },
        { engine: 'raft' },
      ),
  )
