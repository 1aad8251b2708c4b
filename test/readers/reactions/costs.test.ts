// The status shows how long each handler, activity and process manager works, and how many events it handles.
import t from 'tap'
import { costCells } from '../../../src/cli/readers/reader-cost.ts'
import { defineActivity } from '../../../src/readers/activity/define-activity.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { deploy } from './counter-node.ts'
import { add, reactionOf } from './on-a-node.ts'

const filter = { aggregateTypes: ['counter'] }

t.test('each reaction reports its own cost, and failed attempts take time but are no events', t =>
  onVirtualTime(t, async world => {
    const node = await deploy(world, {
      handlers: [
        defineHandler({
          name: 'mail',
          filter,
          async handle(_, { attempt }) {
            await world.advance(100)
            if (attempt === 1) throw new Error('the mail server is down')
          },
        }),
        defineActivity({ name: 'charge', filter, handle: () => world.advance(300).then(() => []) }),
        defineHandler({ name: 'idle', filter: { eventTypes: ['Other'] }, handle() {} }),
      ],
      processes: [
        defineProcess({ name: 'payment', filter, emptyState: {}, correlate: () => 'one', react: () => [] }),
      ],
    })
    await world.advance(20_000)
    for (let sent = 0; sent < 5; sent += 1) {
      await add(node, 'c')
      await world.advance(1000)
    }
    for (const [name, busyMs] of [
      ['mail', 1000],
      ['charge', 1500],
    ] as const) {
      const status = await reactionOf(node, name)
      t.equal(status.busyMs, busyMs, name)
      t.ok(status.busyShare > busyMs / 11_000 && status.busyShare <= busyMs / 10_000, `${status.busyShare}`)
    }
    for (const name of ['mail', 'charge', 'payment'])
      t.equal((await reactionOf(node, name)).eventsPerSecond.toFixed(1), '0.5', name)
    t.match(await reactionOf(node, 'idle'), { busyMs: 0, busyShare: 0, eventsPerSecond: 0 })
    await world.advance(12_000)
    t.match(await reactionOf(node, 'mail'), { busyMs: 1000, busyShare: 0, eventsPerSecond: 0 })
  }),
)

t.test(
  'the columns of the command line show rare events, and say when an older node reports nothing',
  async t => {
    t.same(costCells({ eventsPerSecond: 0.098, busyShare: 0.0312 }), ['0.1', '3.1%'])
    t.same(costCells({ eventsPerSecond: 1250.4, busyShare: 1 }), ['1250', '100.0%'])
    t.same(costCells({}), ['unknown', 'unknown'])
  },
)
