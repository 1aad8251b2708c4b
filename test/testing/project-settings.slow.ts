// The test cluster runs a project as its nodes would: with the partitions of glyn.yaml, and the rules of users.ts.
import t from 'tap'
import { createTestCluster } from '../../src/testing/index.ts'
import { createConfigs } from '../offline/check/shop.ts'
import { createFolder } from '../support/memory-io.ts'

const project = {
  'glyn.yaml': 'topic: desk\npartitions: 1\n',
  'queries/desk.js':
    "export default { name: 'desk', handle() {}, answer: { open: () => 1, closed: () => 2 } }",
  'users.js': `import { defineUsers } from 'glyn-node'
    export default defineUsers({ public: allow => [allow.query('desk', 'open')] })`,
}

t.test('both come from the config directory, unless an option says otherwise', async t => {
  const configDirectory = createConfigs(await createFolder(t))(project)
  const cluster = await createTestCluster({ configDirectory })
  t.equal((await cluster.nodes[0].status()).cluster.partitions, 1)
  t.equal(await cluster.as(null).query('desk', 'open', {}), 1)
  await t.rejects(cluster.as(null).query('desk', 'closed', {}), { message: /desk/ })
  await cluster.close()

  const other = await createTestCluster({ configDirectory, partitions: 3, users: false })
  t.teardown(() => other.close())
  t.equal((await other.nodes[0].status()).cluster.partitions, 3)
  await t.rejects(other.as(null).query('desk', 'open', {}), /has no users/)
})
