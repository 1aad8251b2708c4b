// The Next.js recipe of docs/frameworks.md, without Next.js. Importing a module under a new URL runs it again, as
// `next dev` does after each saved file.
import { execFile } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { directoryOf } from '../support/directory-of.ts'
import { root, snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(120_000)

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
  const folder = directoryOf(t)
  const recipe = snippetsOf('docs/frameworks.md').find(({ text }) => text.includes('// lib/glyn.ts'))
  if (recipe === undefined) throw new Error('docs/frameworks.md has no lib/glyn.ts')
  cpSync(join(root, 'config'), join(folder, 'config'), { recursive: true })
  writeFileSync(join(folder, 'glyn.ts'), recipe.text)
  writeFileSync(join(folder, 'program.ts'), program)

  const hooks = join(root, 'test', 'support', 'resolve-glyn-node.ts')
  const command = withoutTapHooks(process.execPath, ['--import', hooks, 'program.ts'])
  const { stdout } = await promisify(execFile)(...command, { cwd: folder, timeout: 100_000 })

  t.match(JSON.parse(stdout), {
    refusal: {
      code: 'ALREADY_RUNNING',
      message: /in use by this same process .* keep it on globalThis: see docs\/frameworks\.md/,
      details: { isThisProcess: true },
    },
    isShared: true,
    account: { id: 'acc-1', status: 'open' },
  })
})
