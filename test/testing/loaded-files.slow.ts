// A unit test imports `glyn-node/testing` for `given`, and must not pay for a node.
import { execFileSync } from 'node:child_process'
import t from 'tap'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const script = `
  import { registerHooks } from 'node:module'
  const urls = []
  registerHooks({ load: (url, context, next) => (urls.push(url), next(url, context)) })
  await import(process.argv[1])
  console.log(JSON.stringify(urls.filter(url => url.startsWith('file:'))))`

t.test('the import loads neither a node nor the simulator', async t => {
  const entry = new URL('../../src/testing/index.ts', import.meta.url).href
  const args = ['--input-type=module', '--eval', script, entry]
  const urls = JSON.parse(execFileSync(...withoutTapHooks(process.execPath, args), { encoding: 'utf8' }))
  t.same(
    urls.filter(url => /src\/node\/|simulate\.ts$|libp2p|fastify/.test(url)),
    [],
  )
  t.ok(urls.length <= 350, `${urls.length} files are loaded`)
})
