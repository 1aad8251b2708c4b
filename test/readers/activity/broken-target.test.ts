// The time that the test cluster skips must count towards listing a command whose aggregate cannot decide.
import t from 'tap'
import { defineActivity, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'

t.test('after advance, a command to a missing aggregate no longer blocks later events', async t => {
  const handled: number[] = []
  const notify = defineActivity({
    name: 'notify',
    handle({ sequence }) {
      handled.push(sequence)
      return sequence === 1 ? send('missing', 'm-1', { type: 'Notify' }) : undefined
    },
  })
  const cluster = await createTestCluster({ partitions: 1, aggregates: [counter], handlers: [notify] })
  t.teardown(() => cluster.close())
  for (const by of [1, 2]) await cluster.nodes[0].execute(counter, 'ann', { type: 'Add', data: { by } })
  await cluster.advance('3m')
  t.same(handled, [1, 2])
})
