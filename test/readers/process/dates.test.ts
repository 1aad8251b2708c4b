// Timers for dates, on a node: a process that comes later keeps them, and cancels those that the history has cancelled.
import t from 'tap'
import { after, at, cancel, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { deploy } from '../reactions/counter-node.ts'
import { add, reactionOf } from '../reactions/on-a-node.ts'

t.test('a new process sends overdue commands, except those that a later event has cancelled', t =>
  onVirtualTime(t, async world => {
    const node = await deploy(world)
    for (const id of ['paid', 'unpaid', 'over']) await add(node, id)
    await Promise.all(Array.from({ length: 200 }, () => add(node, 'paid', 3)))
    await add(node, 'paid', 2)
    const deadline = defineProcess<object, { type: string; data: { by: number } }>({
      name: 'deadline',
      startFrom: 'beginning',
      correlate: ({ aggregate: { id } }) => (id.startsWith('late-') ? null : id),
      emptyState: {},
      react(_state, event) {
        const { id } = event.aggregate
        const late = send('counter', `late-${id}`, { type: 'Add', data: { by: 1 } })
        if (event.data.by > 1) return event.data.by === 2 ? [cancel('pay')] : []
        if (id === 'over') return [at(new Date(Date.parse(event.time) - 5000), late)]
        return [after('1ms', late, { since: event, late: '1h', name: 'pay' })]
      },
    })
    const later = await deploy(world, { processes: [deadline] })
    await world.until(
      async () => (await later.loadAggregate('counter', 'late-unpaid')).sequence === 1,
      'it is sent',
    )
    await world.until(async () => (await reactionOf(later, 'deadline'))?.timers === 0, 'no timer is left')
    for (const id of ['late-paid', 'late-over'])
      t.equal((await later.loadAggregate('counter', id)).sequence, 0, id)
    t.match(
      world.logs.join('\n'),
      /process\/deadline: over dropped a timer for \S+Z, because that date had passed/,
    )
  }),
)
