// Release 0.5.0 must refuse to start with the documented configuration of users, or a rollback would open the HTTP API.
// It needs the history of the repository and the npm registry, so it is run by hand: npx node test/released/users-rollback.ts [folder of 0.5.0]
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { run } from '../e2e/real-node.ts'
import { createFolder } from '../support/memory-io.ts'
import { checkOut } from './check-out.ts'

t.setTimeout(900_000)

t.test('0.5.0 refuses the flag and the key in glyn.yaml', { timeout: 900_000 }, async t => {
  const [, , folder] = process.argv
  const released = folder === undefined ? checkOut('0.5.0') : { folder, close() {} }
  t.teardown(released.close)
  const options = { cwd: await createFolder(t), checkout: released.folder, timeoutMs: 60_000 }
  const start = ['start', '--topic', 'desk', '--store', 'memory', '--http', '127.0.0.1:0']
  t.match(await run(['--version'], options), { stdout: /^0\.5\.0/ })
  t.match(await run([...start, '--users'], options), { code: 2, stderr: /unknown option.*--users/ })
  mkdirSync(join(options.cwd, 'config'))
  writeFileSync(join(options.cwd, 'config/glyn.yaml'), 'users: true\n')
  t.match(await run(start, options), { code: 2, stderr: /users is .*glyn\.yaml/ })
})
