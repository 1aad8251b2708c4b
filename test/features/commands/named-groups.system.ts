// Named groups on a real node, which reloads their code.

import t from 'tap'
import { partitionOfGroup } from '../../../src/core/partitions/partition-of.ts'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/memory-io.ts'

t.setTimeout(300_000)

const fileWith = (grouped: string) => ({
  'aggregates/order.ts': `export default { type: 'order', grouped: '${grouped}', emptyState: 0, handle: () => ({ type: 'Placed', data: {} }), apply: count => count + 1 }`,
})
const place = { type: 'Place', data: {} }

t.test(
  'under dev, the name can change until the first event, and then the message says how to start afresh',
  async t => {
    const project = createPlace(t)
    project.write(fileWith('shop'))
    const node = await project.start({ partitions: 8, reload: true })
    const hasGroup = (name: string) =>
      eventually(async () => (await node.placement()).groups?.[0]?.name === name, name)
    await hasGroup('shop')
    project.write(fileWith('store'))
    await hasGroup('store')
    t.match(await node.execute('order', 'o-1', place), {
      position: { partition: partitionOfGroup('store', 8) },
    })

    project.write(fileWith('market'))
    const message = /Declare `grouped: 'store'` again.*start afresh: stop the node, delete its data directory/
    await eventually(() => project.lines.some(line => message.test(line.message)), 'the log has the advice')
    await t.rejects(node.execute('order', 'o-1', place), { code: 'INVALID_ARGUMENT', message })
  },
)

t.test('doctor replays a named group, and reports a changed name', async t => {
  const project = createPlace(t)
  project.write(fileWith('shop'))
  const node = await project.start({ partitions: 8 })
  await node.execute('order', 'o-1', place)
  await node.close()
  const doctor = (config: string) =>
    runCli(project.folder, ['doctor', '--deep', '--data-dir', 'data', '--config', config])
  t.match((await doctor('config')).out, /replay .*1 event/)
  project.write({ '../next/aggregates/order.ts': fileWith('store')['aggregates/order.ts'] })
  t.match(await doctor('next'), {
    code: 1,
    out: /order is declared with `grouped: 'store'`, but already has events/,
  })
})
