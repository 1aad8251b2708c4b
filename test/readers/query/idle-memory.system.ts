// When the thread of a query releases memory.
// Runs in its own process: it replaces a built-in module before the source loads.
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { withHost } from './with-host.ts'

t.setTimeout(180_000)

/** V8 does not say which collections were forced, so this query replaces the `gc` that its thread gets from a new context. */
const query = `
import { syncBuiltinESMExports } from 'node:module'
import vm from 'node:vm'
let count = 0
vm.runInNewContext = () => () => (count += 1)
syncBuiltinESMExports()
export default { name: 'memory', handle() {}, answer: { collections: () => count } }
`

t.test('a query releases memory after loading, and again after a long catch-up', async t => {
  const { host, source } = await withHost(t, { files: { 'memory.ts': query } })
  const collections = () => host.ask('memory', 'collections', {}, { timeoutMs: 60_000 })
  await t.resolves(eventually(async () => (await collections()) > 0, 'a collection follows the load'))
  const before = await collections()
  source.append(1, { id: 'a', events: Array.from({ length: 10_000 }, () => ['Added', {}]) })
  await t.resolves(
    eventually(async () => (await collections()) > before, 'a collection follows the catch-up'),
  )
})
