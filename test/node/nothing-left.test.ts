// A node that stops in the middle of its work obeys the rules of test/sim/port-rules.ts.
import t from 'tap'
import { counter } from '../support/counter.ts'
import { add } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const aggregates = [counter]

for (const engine of ['raft', 'database'] as const)
  t.test(
    `a node that stops during a long poll and a change of the cluster leaves nothing behind, with ${engine}`,
    t =>
      onVirtualTime(
        t,
        async world => {
          const node = await world.start('a', { aggregates, archive: 's3://archive' })
          await node.execute('counter', 'c-1', add(1))
          await node.consumers.create('mails', { filter: { eventTypes: ['None'] } })
          const pulling = node.consumers.pull('mails', { timeoutMs: 20_000 }).catch(error => error)
          await world.advance(500)
          const { controller, state } = world.partsOf('a')
          await node.close()
          const change = { type: 'put-node', node: state().nodes.get('a') }
          await t.rejects(controller.submit(change, { timeoutMs: 30_000 }), { code: 'SHUTTING_DOWN' })
          await world.advance(60_000)
          t.match(await pulling, { code: 'SHUTTING_DOWN' })
        },
        { engine },
      ),
  )

t.test('a node that fails during a graceful stop does not write to its closed store', t =>
  onVirtualTime(t, async world => {
    const errors: string[] = []
    let fail: (error: Error) => void
    const a = await world.start('a', { onFatal: ({ message }) => errors.push(message) }, {}, ports => ({
      openDirectory(request) {
        fail = request.onTaken
        return ports.openDirectory(request)
      },
    }))
    await world.start('b')
    await world.start('c')
    await world.untilVoters(a, 3)
    const closing = a.close()
    await world.advance(1)
    fail(new Error('the directory was taken'))
    await closing
    await world.advance(10_000)
    t.same(errors, ['the directory was taken'])
  }),
)
