// A process that has no file any more, or another name: its timers cannot fire, and that is told.
import t from 'tap'
import { after, send } from '../../src/readers/process/actions.ts'
import { defineProcess } from '../../src/readers/process/define-process.ts'
import { deploy } from '../readers/reactions/counter-node.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const reminders = (name: string) =>
  defineProcess({
    name,
    filter: { aggregateTypes: ['counter'] },
    correlate: event => event.aggregate.id,
    emptyState: {},
    react: (_state, { aggregate }) =>
      aggregate.id === 'a' ? [after('1h', [send('counter', 'b', { type: 'Add', data: { by: 1 } })])] : [],
  })

t.test('status reports the timers of a renamed or deleted process until they have an owner', t =>
  onVirtualTime(t, async world => {
    const first = await deploy(world, { processes: [reminders('reminders')] })
    await first.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
    await world.until(async () => (await first.status()).reactions[0]?.timers === 1, 'the timer is set')
    for (const processes of [[reminders('letters')], []]) {
      const node = await deploy(world, { processes })
      const pattern =
        /^a timer of process reminders cannot fire: .*has no definition of that process: deploy its file/
      await world.until(
        async () => (await node.status()).problems.some(text => pattern.test(text)),
        'it is told',
      )
    }
    const back = await deploy(world, { processes: [reminders('reminders')] })
    await world.until(async () => (await back.status()).reactions[0]?.timers === 1, 'it is known again')
    t.same((await back.status()).problems, [])

    const node = await deploy(world, { processes: [reminders('letters')] })
    const left = { kind: 'process', name: 'reminders', timers: 1, parked: 0 } as const
    t.same(await node.leftBehind.list(), [left])
    await t.rejects(node.leftBehind.drop('process', 'letters'), {
      code: 'ENTITY_NOT_FOUND',
      message: /left behind: process reminders$/,
    })
    t.same(await node.leftBehind.handOver('process', 'reminders', { to: 'letters' }), left)
    await world.until(async () => (await node.status()).reactions[0]?.timers === 1, 'it has the timer now')
    t.same((await node.status()).problems, [])
    t.same(await node.leftBehind.list(), [])
  }),
)
