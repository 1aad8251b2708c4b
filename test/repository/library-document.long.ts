// docs/library.md and docs/aggregates.md: every program runs as it stands there, in a process of its own.
import { execFile, spawn } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/node/create-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { directoryOf } from '../support/directory-of.ts'
import { root, snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(300_000)
const hooks = join(root, 'test', 'support', 'resolve-glyn-node.ts')

t.test('the programs of docs/library.md', async t => {
  const folder = directoryOf(t)
  cpSync(join(root, 'config'), join(folder, 'config'), { recursive: true })
  // test/e2e/page-examples.edge.ts runs the commands of docs/aggregates.md. Its files stay out of the bank's config directory.
  const aggregates = snippetsOf('docs/aggregates.md')
    .filter(({ language }) => language === 'ts')
    .map(snippet => ({ ...snippet, file: snippet.file === null ? null : basename(snippet.file) }))
  for (const { language, file, text } of [...snippetsOf('docs/library.md'), ...aggregates]) {
    if (language === 'text' || text.startsWith('// part of ')) continue
    if (file === null) throw new Error(`a snippet of ${language} without a name: ${text}`)
    writeFileSync(join(folder, file), text)
  }
  cpSync(join(root, 'examples', 'library'), join(folder, 'examples', 'library'), { recursive: true })
  const outputs = snippetsOf('docs/library.md')
    .filter(({ language }) => language === 'text')
    .map(({ text }) => text)
  const run = async (file: string, ...args: string[]): Promise<{ stdout: string; stderr: string }> =>
    await promisify(execFile)(...withoutTapHooks(process.execPath, ['--import', hooks, file, ...args]), {
      cwd: folder,
      timeout: 120_000,
    })

  await t.test('a node in a program of somebody: it says nothing itself, and the process ends', async t => {
    t.strictSame(await run('embedded.ts'), { stdout: outputs[0], stderr: '' })
  })

  await t.test('what a signal does is for the program to say', async t => {
    const program = [
      "import { createNode } from 'glyn-node'",
      "const node = await createNode({ topic: 'bank_events', dataDirectory: null })",
      "process.once('SIGTERM', () => void node.close())",
      "console.log('ready')",
    ]
    writeFileSync(join(folder, 'signals.ts'), program.join('\n'))
    const child = spawn(...withoutTapHooks(process.execPath, ['--import', hooks, 'signals.ts']), {
      cwd: folder,
    })
    t.teardown(() => child.kill('SIGKILL'))
    const ended = new Promise(resolve => child.once('exit', (code, signal) => resolve({ code, signal })))
    await new Promise(resolve => child.stdout.once('data', resolve))
    child.kill('SIGTERM')
    t.strictSame(await ended, { code: 0, signal: null })
  })

  await t.test('three nodes in one process', async t => {
    t.strictSame(await run('examples/library/three-nodes.ts'), { stdout: 'accepted 2\n', stderr: '' })
  })

  await t.test('exact types, at work', async t => {
    const program = [
      "import { createNode } from 'glyn-node'",
      "import { add, counter } from './examples/library/typed.ts'",
      "const node = await createNode({ topic: 'counts', dataDirectory: null, aggregates: [counter] })",
      'console.log(await add(node, 9), await add(node, 2))',
      'await node.close()',
    ]
    writeFileSync(join(folder, 'use-typed.ts'), program.join('\n'))
    t.strictSame(await run('use-typed.ts'), { stdout: 'added 9 full\n', stderr: '' })
  })

  await t.test('a loan is due so many days after the command', async t => {
    const program = [
      "import { given } from 'glyn-node/testing'",
      "import loan from './loan.ts'",
      "const lend = { type: 'Lend', data: { days: 28 } } as const",
      "const lent = given(loan).when(lend, { id: 'c-1', time: '2026-01-01', metadata: { user: 'ann' } })",
      "lent.then({ type: 'Lent', data: { due: '2026-01-29T00:00:00.000Z', by: 'ann' } })",
      "  .when(lend, { time: '2026-01-28' }).thenRejected('lent')",
      "  .when(lend, { time: '2026-01-30' }).thenState({ due: '2026-02-27T00:00:00.000Z' })",
    ]
    writeFileSync(join(folder, 'use-loan.ts'), program.join('\n'))
    t.strictSame(await run('use-loan.ts'), { stdout: '', stderr: '' })
  })

  await t.test('money moves between two accounts of a group', async t => {
    const program = [
      "import { given } from 'glyn-node/testing'",
      "import account from './examples/library/account.ts'",
      "const transfer = { type: 'Transfer', data: { amount: 30, to: 'ann/savings' } } as const",
      "const from = { id: 'ann/daily' }",
      "given(account, [{ type: 'Deposited', data: { amount: 50 } }]).when(transfer, from)",
      "  .thenIn(account, 'ann/savings', { type: 'Deposited', data: { amount: 30 } })",
      "  .then({ type: 'Withdrawn', data: { amount: 30 } }).when(transfer, from).thenRejected('too_little')",
    ]
    writeFileSync(join(folder, 'use-account.ts'), program.join('\n'))
    t.strictSame(await run('use-account.ts'), { stdout: '', stderr: '' })
  })

  await t.test('a client, through each kind of target', async t => {
    mkdirSync(join(folder, 'served'))
    const node = await createNode({
      topic: 'bank_events',
      dataDirectory: join(folder, 'served'),
      configDirectory: join(folder, 'config'),
      partitions: 2,
    })
    t.teardown(() => node.close())
    const server = await createControlServer({
      node,
      socketPath: join(folder, 'served', 'control.sock'),
      tcp: { host: '127.0.0.1', port: 0 },
      log: silentLog,
    })
    t.teardown(() => server.close())
    await node.execute('bank_account', 'acc-1', { type: 'OpenAccount', data: {} })
    const targets = [node.addresses()[0] ?? '', server.url ?? '', './served', './served/control.sock']
    for (const [place, target] of targets.entries()) {
      const { stdout, stderr } = await run('client.ts', target)
      const amount = place + 1
      const events = Array.from({ length: amount }, (_, n) => `bank_account/acc-1/${n + 2} 1\n`)
      t.equal(stderr, '')
      if (amount === 1) t.equal(stdout, outputs[1], 'the page shows the first run')
      t.equal(stdout, `{ id: 'acc-1', amount: ${amount}, status: 'open' }\n${events.join('')}`, target)
    }
  })
})
