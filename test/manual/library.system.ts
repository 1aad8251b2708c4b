// The programs of docs/connect/library.md and examples/library.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blocksOutside, blockWith, stepsIn, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/connect/library.md#express-and-fastify', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.replace('?? 3000', `?? ${new URL(project.adapt('http://127.0.0.1:3000')).port}`)
  await follow(t, project, stepsOf(t.name), {
    curl: { before: () => project.background('exec node server.ts').waitFor('listening on') },
  })
  t.equal(await project.job('server.ts').stop('SIGTERM'), 0)
})

t.test('docs/connect/library.md', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.copy('examples/library')
  const blocks = blocksOutside(t.name, 'Express and Fastify', 'Next.js and NestJS')
  await follow(t, project, stepsIn(blocks))
  const [embedded, client] = blocks.filter(({ language }) => language === 'text')
  if (embedded === undefined || client === undefined)
    throw new Error('The page must show the output of both programs.')

  await t.test('an embedded node prints nothing itself, and lets the process exit', async t => {
    await check(t, project, 'node embedded.ts', { output: embedded.text })
  })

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

  await t.test('a loan is due the given number of days after the command', async t => {
    const program = [
      "import { given } from 'glyn-node/testing'",
      "import loan from './loan.ts'",
      "const lend = { type: 'Lend', data: { days: 28 } } as const",
      "const lent = given(loan).when(lend, { id: 'c-1', time: '2026-01-01', metadata: { user: 'ann' } })",
      "lent.then({ type: 'Lent', data: { due: '2026-01-29T00:00:00.000Z', by: 'ann' } })",
      "  .when(lend, { time: '2026-01-28' }).thenRejected('lent')",
      "  .when(lend, { time: '2026-01-30' }).thenState({ due: '2026-02-27T00:00:00.000Z' })",
    ]
    project.save('loan.ts', blockWith('docs/build/aggregates.md', '// config/aggregates/loan.ts').text)
    project.save('use-loan.ts', program.join('\n'))
    await check(t, project, 'node use-loan.ts', { output: '' })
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

  await t.test('a client connects to each kind of target', async t => {
    // The page asks for a new account, and the embedded node has opened it.
    await project.succeed('rm -rf data')
    const node = await project.start('npx glyn-node start --http 127.0.0.1:8080')
    await check(t, project, 'npx glyn-node send-command bank_account acc-1 OpenAccount')
    await check(t, project, 'node client.ts', { output: client.text })
    const targets = [await node.ready(), 'http://127.0.0.1:8080', './data/control.sock']
    for (const [index, target] of targets.entries()) {
      const amount = index + 2
      const events = Array.from({ length: amount }, (_, n) => `bank_account/acc-1/${n + 2} 1\n`)
      const output = `{ id: 'acc-1', amount: ${amount}, status: 'open' }\n${events.join('')}`
      await check(t, project, `node client.ts ${target}`, { output })
    }
  })
})
