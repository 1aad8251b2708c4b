// Stack traces in the log: they name the source where that is known, and never keep an error from being written.
import t from 'tap'
import { createStderrLog } from '../../../src/cli/output/stderr-log.ts'
import { ownFileUrl } from '../../../src/core/entry-points.ts'
import { createMemoryIo } from '../../support/memory-io.ts'

t.test('an error is logged when the files of this release have been replaced', async t => {
  const io = createMemoryIo(t.testdir())
  const frame = `${ownFileUrl('chunks/gone-4RV6B6BN.js').href}:21:9`
  const error = new Error('no ink')
  error.stack = `Error: no ink\n    at print (${frame})`
  createStderrLog(io, { level: 'info' }).error({ err: error }, 'it failed')
  t.match(JSON.parse(io.err()), { msg: 'it failed', err: { message: 'no ink', stack: error.stack } })
})
