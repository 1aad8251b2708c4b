// The main path on one node. reload.slow.ts has the other kinds of files, and files that do not load.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { eventually } from '../../support/eventually.ts'

const counter = (factor: number) => `export default {
  type: 'counter',
  emptyState: { total: 0 },
  handle: (_, { data }) => ({ type: 'Added', data }),
  apply: (state, event) => ({ total: state.total + ${factor} * event.data.by }),
}`

t.test('with reload, a changed aggregate rebuilds its states without a restart', async t => {
  const configDirectory = t.testdir({ aggregates: { 'counter.mjs': counter(1) } })
  const node = await createNode({
    topic: 'reload',
    dataDirectory: null,
    partitions: 1,
    configDirectory,
    reload: true,
  })
  t.teardown(() => node.close())
  const total = async () => (await node.loadAggregate('counter', 'a')).state.total
  await node.execute('counter', 'a', { type: 'Add', data: { by: 2 } })
  t.equal(await total(), 2)

  writeFileSync(join(configDirectory, 'aggregates/counter.mjs'), counter(10))
  await eventually(async () => (await total()) !== 2, 'the new code runs')
  t.equal(await total(), 20)
})
