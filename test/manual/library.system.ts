// The programs of docs/connect/library.md and examples/library.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/connect/library.md', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.copy('examples/library')
  const node = await project.start(quotedIn(t.name, 'npx glyn-node dev --http 127.0.0.1:8080'))
  await follow(t, project, stepsOf(t.name, 'Connect as a client'))

  await t.test('a client connects to each kind of target', async t => {
    const targets = [await node.ready(), 'http://127.0.0.1:8080', './data', './data/control.sock']
    project.save(
      'targets.ts',
      `import { connect } from 'glyn-node'
       import bankAccount from './config/aggregates/bank-account.ts'
       for (const target of process.argv.slice(2)) {
         const client = await connect(target)
         await client.execute(bankAccount, 'acc-2', { type: 'OpenAccount', data: {} })
         const { token } = await client.execute(bankAccount, 'acc-2', { type: 'DepositMoney', data: { amount: 1 } })
         const { amount } = await client.query('balance', 'get', { id: 'acc-2' }, { after: token })
         const filter = { aggregates: [bankAccount], eventTypes: ['CustomerDepositedCash'] }
         const deposits = await Array.fromAsync(client.subscribe({ from: 'start', until: 'now', filter }))
         console.log('balance', amount, 'deposits', deposits.length)
         await client.close()
       }`,
    )
    const output = targets.map((_, index) => `balance ${index + 1} deposits ${index + 2}`).join('\n')
    await check(t, project, `node targets.ts ${targets.join(' ')}`, { output })
  })

  await node.stop()
  await follow(t, project, stepsOf(t.name, 'Run a node in your program'))

  await t.test('the program decides what a signal does', async t => {
    const program = [
      "import { createNode } from 'glyn-node'",
      "const node = await createNode({ topic: 'bank_events', dataDirectory: null })",
      "process.once('SIGTERM', () => void node.close())",
      "console.log('ready')",
    ]
    project.save('signals.ts', program.join('\n'))
    const job = project.background('exec node signals.ts')
    await job.waitFor('ready')
    t.equal(await job.stop('SIGTERM'), 0)
  })

  await t.test('three nodes in one process', async t => {
    await check(t, project, 'node examples/library/three-nodes.ts', { output: 'accepted 2' })
  })

  await t.test('the example of inferred types runs', async t => {
    const program = [
      "import { createNode } from 'glyn-node'",
      "import { add, counter } from './examples/library/typed.ts'",
      "const node = await createNode({ topic: 'counts', dataDirectory: null, aggregates: [counter] })",
      'console.log(await add(node, 9), await add(node, 2))',
      'await node.close()',
    ]
    project.save('use-typed.ts', program.join('\n'))
    await check(t, project, 'node use-typed.ts', { output: 'added 9 full' })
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
    project.save('use-account.ts', program.join('\n'))
    await check(t, project, 'node use-account.ts', { output: '' })
  })
})
