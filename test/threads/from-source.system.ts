// Most tests start threads from a build. A checkout starts them from `src`, without the hooks of the test runner.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { directoryOf } from '../support/directory-of.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const program = `
  import { createNode } from ${JSON.stringify(new URL('../../src/index.ts', import.meta.url))}
  const handled = Promise.withResolvers()
  const say = (_, line) => line.includes('the handler ran') && handled.resolve()
  const log = { debug() {}, info: say, warn: console.error, error: console.error }
  const node = await createNode({ topic: 'bank', dataDirectory: 'data', configDirectory: 'config', partitions: 1, log })
  const timeoutMs = 120_000
  await node.execute('bank_account', 'a', { type: 'OpenAccount', data: {} }, { timeoutMs })
  const { token } = await node.execute('bank_account', 'a', { type: 'DepositMoney', data: { amount: 7 } }, { timeoutMs })
  const { amount } = await node.query('balance', 'get', { id: 'a' }, { after: token, timeoutMs })
  const { rows } = await node.queries.sql('balance', 'select 1 as one', {}, { timeoutMs })
  await handled.promise
  await node.close()
  console.log(JSON.stringify({ amount, rows }))`

t.test(
  'the store, a query, a SQL statement and a handler run from the source',
  { timeout: 300_000 },
  async t => {
    const cwd = directoryOf(t)
    cpSync(join(import.meta.dirname, '../../config'), join(cwd, 'config'), { recursive: true })
    mkdirSync(join(cwd, 'config/handlers'))
    const handler =
      "export default { name: 'teller', startFrom: 'beginning', handle: () => console.log('the handler ran') }"
    writeFileSync(join(cwd, 'config/handlers/teller.ts'), handler)
    writeFileSync(join(cwd, 'main.mjs'), program)
    const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, ['main.mjs']), {
      cwd,
      timeout: 240_000,
    })
    t.strictSame(JSON.parse(stdout), { amount: 7, rows: [{ one: 1 }] })
  },
)
