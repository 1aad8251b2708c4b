// What an operator sees when a node starts without its data volume.
import { mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createWorkplace, eventually, runHere } from '../../e2e/real-node.ts'

t.setTimeout(300_000)

t.test('--join-only refuses the start, and otherwise status and doctor name the earlier cluster', async t => {
  const workplace = createWorkplace()
  t.teardown(() => workplace.close())
  const archive = join(workplace.folder, 'archive')
  mkdirSync(archive)
  const flags = ['--partitions', '1', '--archive', pathToFileURL(archive).href]
  const node = await workplace.start('a', flags)
  const { clusterId } = node.ready
  const cli = (call: string) => runHere([...call.split(' '), '--data-dir', node.dataDir])
  t.match(await cli('archive sync'), { code: 0 })
  await node.kill('SIGTERM')
  renameSync(node.dataDir, `${node.dataDir}-volume`)

  await t.rejects(workplace.start('a', [...flags, '--join-only']), {
    message: /ended with 2 before it was ready:.*Check that its volume is mounted/s,
  })

  await node.restart()
  await eventually(
    async () => node.log().includes(`had the history of cluster ${clusterId}`),
    'the log names it',
  )
  t.match((await cli('status')).stdout, new RegExp(`^note: .*had the history of cluster ${clusterId}`, 'm'))
  const findings = async () =>
    JSON.parse((await cli('doctor --json')).stdout).checks.filter(({ name }) => name === 'archive')
  t.match(await findings(), [{ state: 'warning', text: clusterId, remedy: 'keep-cluster' }])
  t.match(await cli('keep-cluster'), { code: 0 })
  t.notMatch((await cli('status')).stdout, clusterId)
  t.strictSame(await findings(), [])
})
