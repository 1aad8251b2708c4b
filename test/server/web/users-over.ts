// Runs the tests of signed-in users once more, on the public listener with TLS.
import t from 'tap'
import { runInThisProcess } from '../../support/shared-process.ts'
import type { Protocol } from './visitor.ts'

export function runUsersOver(protocol: Protocol): void {
  process.env['LISTENER'] = protocol
  t.setTimeout(600_000)
  const files = ['limits.slow', 'questions.test', 'member-routes.test', 'streams.system']
  runInThisProcess(files.map(name => `test/features/users/${name}.ts`))
}
