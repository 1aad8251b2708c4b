// The claims desk of examples/claims on three real nodes, whose workflow runs from its file on its own thread.
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { startMockServices } from '../../examples/claims/mock-services.ts'
import { connect } from '../../src/index.ts'
import { withToken } from '../support/http-token.ts'
import { ask, createWorkplace, eventually, type RealNode, repository, runHere, settled } from './real-node.ts'

t.setTimeout(600_000)

const options = { timeoutMs: 120_000 }
const ids = ['c-1', 'c-2', 'c-3', 'c-4']
const secrets = { text: 'A pipe burst in the kitchen of Zenobia.', summary: 'The claimant is credible.' }

/** Returns the files below the folder that hold the string. */
const filesWith = (folder: string, text: string): string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(entry => join(entry.parentPath, entry.name))
    .filter(file => readFileSync(file).includes(text))

t.test('each claim is paid once through a kill, a deployment and a restore, and then erased', async t => {
  const workplace = createWorkplace()
  t.teardown(workplace.close)
  await using services = await startMockServices()
  process.env['SERVICES_URL'] = services.url
  t.teardown(() => delete process.env['SERVICES_URL'])

  const deployed = join(repository, 'examples/claims/config')
  const config = join(workplace.folder, 'config')
  cpSync(deployed, config, { recursive: true })
  writeFileSync(join(workplace.folder, 'package.json'), '{ "type": "module" }')
  const flags = ['--config', config, '--partitions', '1', '--http', '127.0.0.1:0', '--listen', '127.0.0.1:0']
  async function startCluster(name: string, ...others: string[]): Promise<RealNode[]> {
    const first = await workplace.start(name, flags)
    const joining = [...flags, '--bootstrap', first.ready.addresses[0]]
    const joined = await Promise.all(others.map(other => workplace.start(other, joining)))
    await settled(first, 1 + others.length, /paused/)
    return [first, ...joined]
  }
  let nodes = await startCluster('a', 'b', 'c')

  /** A node has another port after each start. */
  const connectAll = () =>
    connect(
      nodes.map(({ ready }) => ready.http),
      withToken,
    )
  let client = await connectAll()
  t.teardown(() => client.close())
  const send = async (id: string, type: string, data: object) =>
    t.match(await client.execute('claim', id, { type, data }, options), { type: 'accepted' }, `${type} ${id}`)
  async function approve(id: string): Promise<void> {
    for (const by of ['bob', 'eve']) await send(id, 'Approve', { by })
  }
  const endOf = async (id: string) => (await client.processes.waitForEnd('settle', id, options)).state

  await client.execute('policy', 'home', { type: 'Issue', data: { cents: 1000 } }, options)
  for (const id of ids) {
    const iban = id === 'c-1' ? 'DE01-slow' : 'DE02'
    await send(id, 'Submit', { person: 'p-1', policy: 'home', cents: 100, text: secrets.text, iban })
  }
  await eventually(
    async () => (await client.loadAggregate('policy', 'home')).state.coverCents === 600,
    'all claims are in review',
  )

  // The leader dies when the bank has paid the first claim, and has not answered.
  const { partitions } = await client.placement()
  const leader = nodes.find(({ ready }) => ready.peerId === partitions.at(-1).leader)
  await approve('c-1')
  await eventually(async () => services.payments.length === 1, 'the bank has paid')
  await leader.kill('SIGKILL')
  // The client repeats this read at another address, which it does not do for `waitForEnd`.
  await client.loadAggregate('claim', 'c-1', options)
  t.strictSame(await endOf('c-1'), { status: 'finished', result: { payment: 'payment-1' } })

  const file = join(config, 'processes/settle.ts')
  const source = readFileSync(file, 'utf8')
  const addStepBefore = (line: string) =>
    writeFileSync(
      file,
      source.replace(line, `await flow.step('news', step => mail('news', id, step))\n${line}`),
    )
  const check = () =>
    runHere([
      'check',
      '--config',
      config,
      '--against',
      deployed,
      '--url',
      nodes.find(node => node !== leader).ready.http,
    ])
  addStepBefore('await review()')
  t.match(await check(), { code: 1, stdout: /would stop 3 running runs.*c-2.*"news"/s })

  addStepBefore('payment = await payOut')
  await leader.restart()
  for (const node of nodes.filter(node => node !== leader)) {
    await node.kill('SIGTERM')
    await node.restart()
  }
  await client.close()
  client = await connectAll()

  async function backUp(name: string): Promise<string> {
    const backup = join(workplace.folder, name)
    await ask(['backup', backup, '--data-dir', nodes[0].dataDir])
    return backup
  }
  const logs: string[] = []
  const killAll = () => Promise.all(nodes.map(node => node.kill('SIGKILL')))
  /** Replaces all nodes and their disks. */
  async function restore(backup: string, names: [string, ...string[]], args: string[] = []) {
    await client.close()
    await killAll()
    for (const { dataDir } of nodes) rmSync(dataDir, { recursive: true })
    logs.push(...nodes.map(node => node.log()))
    const report = await ask(['restore', backup, '--data-dir', join(workplace.folder, names[0]), ...args])
    nodes = await startCluster(...names)
    client = await connectAll()
    await ask(['resume', '--data-dir', nodes[0].dataDir])
    return report
  }

  // The restore loses the approval and the payout of the second claim, so the bank is asked again.
  const firstBackup = await backUp('first.backup')
  await approve('c-2')
  const paid = { status: 'finished', result: { payment: 'payment-2' } }
  t.strictSame(await endOf('c-2'), paid)
  const { clusterId } = await restore(firstBackup, ['d', 'e', 'f'])
  await approve('c-2')
  t.strictSame(await endOf('c-2'), paid)

  const secondBackup = await backUp('second.backup')
  const readHistory = async () =>
    JSON.stringify(
      await Promise.all(
        ['claim', 'glyn.process.settle'].flatMap(type => ids.map(id => client.loadEvents(type, id))),
      ),
    )
  for (const [name, secret] of Object.entries(secrets))
    t.match(await readHistory(), secret, `the restored cluster has the ${name}`)
  t.not(filesWith(workplace.folder, secrets.summary).length, 0, 'the search finds the read model')
  t.match(await client.forget('p-1', { timeoutMs: 3000 }), { complete: false })
  const trial = join(workplace.folder, 'trial')
  const { erasedRuns } = await ask(['restore', await backUp('third.backup'), '--data-dir', trial])
  t.strictSame(erasedRuns, [], 'a running run keeps its key')
  rmSync(trial, { recursive: true })
  for (const id of ids.slice(2)) await approve(id)
  for (const id of ids) t.match(await endOf(id), { status: 'finished' })
  await eventually(async () => (await client.forgetStatus('p-1')).complete, 'the erasure is complete')

  async function checkErased(where: string): Promise<void> {
    const readable = await readHistory()
    await killAll()
    const log = [...logs, ...nodes.map(node => node.log())].join()
    for (const [name, secret] of Object.entries(secrets)) {
      t.notMatch(readable, secret, `${where}: the claims and their runs have lost the ${name}`)
      t.notMatch(log, secret, `${where}: no log has the ${name}`)
      t.strictSame(filesWith(workplace.folder, secret), [], `${where}: no file has the ${name}`)
    }
  }
  await checkErased('the cluster')

  // Both backups have runs that were in review, and whose keys are destroyed by now.
  for (const [backup, name, args, running] of [
    [secondBackup, 'g', [], ids.slice(2)],
    [firstBackup, 'h', ['--erasures-from', clusterId], ids.slice(1)],
  ]) {
    const report = await restore(backup, [name], args)
    t.strictSame(
      report.erasedRuns,
      running.map(id => ({ workflow: 'settle', id })),
    )
    t.match(report.warnings.join(), /cannot continue.*settle\/c-4/s)
    for (const id of running) {
      await approve(id)
      t.match(await endOf(id), { status: 'failed', error: { code: 'erased' } })
    }
    await checkErased(basename(backup))
  }

  t.strictSame(services.payments.map(({ claim, iban }) => `${claim} ${iban}`).sort(), [
    'c-1 DE01-slow',
    'c-2 DE02',
    'c-3 DE02',
    'c-4 DE02',
  ])
  t.strictSame(services.mails.filter(mail => mail.startsWith('news')).sort(), [
    'news: c-2',
    'news: c-3',
    'news: c-4',
  ])
})
