// The recipes of docs/connect/frameworks.md. The one for Next.js runs without Next.js.
import t from 'tap'
import { follow } from './support/follow.ts'
import { blockWith, stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('docs/connect/frameworks.md#express-and-fastify', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.replace('?? 3000', `?? ${new URL(project.adapt('http://127.0.0.1:3000')).port}`)
  await follow(t, project, stepsOf(t.name), {
    curl: { before: () => project.background('exec node server.ts').waitFor('listening on') },
  })
  t.equal(await project.job('server.ts').stop('SIGTERM'), 0)
})

// Importing a module under a new URL runs it again, as `next dev` does after each saved file.
const program = `
  import { createNode } from 'glyn-node'
  const start = () => createNode({ topic: 'bank_events', dataDirectory: './data' })
  const [first, second] = [await import('./glyn.ts?1'), await import('./glyn.ts?2')]

  const other = await start()
  const { code, message, details } = await first.getNode().catch(error => error)
  await other.close()

  const [node, again] = await Promise.all([first.getNode(), second.getNode()])
  const { token } = await node.execute('bank_account', 'acc-1', { type: 'OpenAccount', data: {} })
  const account = await again.query('balance', 'get', { id: 'acc-1' }, { after: token })
  await node.close()
  console.log(JSON.stringify({ refusal: { code, message, details }, isShared: node === again, account }))`

t.test('a module that runs twice shares one node, and a second node gets a helpful error', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.save('glyn.ts', blockWith('docs/connect/frameworks.md#nextjs-and-nestjs', '// lib/glyn.ts').text)
  project.save('program.ts', program)

  t.match(JSON.parse(await project.succeed('node program.ts')), {
    refusal: {
      code: 'ALREADY_RUNNING',
      message:
        /in use by this same process .* keep it on globalThis: see docs\/connect\/\w+\.md#nextjs-and-nestjs/,
      details: { isThisProcess: true },
    },
    isShared: true,
    account: { id: 'acc-1', status: 'open' },
  })
})
