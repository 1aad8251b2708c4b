// The claims desk of examples/claims on three real nodes, whose workflow runs from its file on its own thread.
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startMockServices } from '../../examples/claims/mock-services.ts'
import { connect } from '../../src/index.ts'
import { withToken } from '../support/http-token.ts'
import { createWorkplace, eventually, repository, runHere, settled } from './real-node.ts'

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

t.test('each claim is paid once through a kill and a deployment, and an erasure leaves nothing', async t => {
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
  const first = await workplace.start('a', flags)
  const joining = [...flags, '--bootstrap', first.ready.addresses[0]]
  const nodes = [first, ...(await Promise.all(['b', 'c'].map(name => workplace.start(name, joining))))]
  await settled(first, 3)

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

  t.not(filesWith(workplace.folder, secrets.summary).length, 0, 'the search finds the read model')
  t.match(await client.forget('p-1', { timeoutMs: 3000 }), { complete: false })
  for (const id of ids.slice(1)) await approve(id)
  for (const id of ids) t.match(await endOf(id), { status: 'finished' })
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

  await eventually(async () => (await client.forgetStatus('p-1')).complete, 'the erasure is complete')
  const readable = JSON.stringify(await client.loadEvents('glyn.process.settle', 'c-2'))
  await Promise.all(nodes.map(node => node.kill('SIGKILL')))
  for (const [name, secret] of Object.entries(secrets)) {
    t.notMatch(readable, secret, `the run has lost the ${name}`)
    t.notMatch(nodes.map(node => node.log()).join(), secret, `no log has the ${name}`)
    t.strictSame(filesWith(workplace.folder, secret), [], `no file has the ${name}`)
  }
})
