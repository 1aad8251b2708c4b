// The general advice after an error must not contradict the error's own.
import t from 'tap'
import { untilStopped } from '../../../src/cli/exit/stopping.ts'
import { reportFailure } from '../../../src/cli/output/report-failure.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { adoptDatabase } from '../../../src/features/log-admin/adopt.ts'
import { transferKeys } from '../../../src/features/log-admin/databases.ts'
import { databasesOf } from '../../features/log-admin/databases.ts'
import { onDatabase, start } from '../../log-engine/database-world.ts'
import { createMemoryIo } from '../../support/memory-io.ts'

async function reported(command, failing) {
  const io = createMemoryIo('.')
  await failing.catch(error => reportFailure(io, error, { isJson: false, command }))
  return io.err()
}

t.test(
  '`store adopt` beside a running node advises only to stop it',
  onDatabase(async (t, world) => {
    await start(world, 'a')
    const adopting = adoptDatabase(databasesOf(world), async () => {})
    t.match(await reported('store', adopting), /running on it: a\. Stop all nodes first\n$/)
  }),
)

t.test('a command without a node does not advise to ask or start one', async t => {
  const keys = { transfer: () => Promise.reject(new Error('it is down')) }
  t.match(await reported('restore', transferKeys(keys, 'new')), /Finish with glyn-node store adopt\n$/)
  const denied = Promise.reject(new GlynError('STORE_READ_ONLY', 'data cannot be written'))
  t.match(await reported('restore', denied), /make the directory writable, and try again\.\n$/)
})

t.test('a command that its user has stopped does not advise to check the cluster', async t => {
  const io = createMemoryIo('.')
  const stopped = untilStopped(io, 'no file was written', async signal => {
    io.signal('SIGINT')
    signal.throwIfAborted()
  })
  t.equal(await reported('export', stopped), 'error: stopped by SIGINT; no file was written\n')
})

t.test('a fault of the database does not hide how to retry a command', async t => {
  const cause = new GlynError('STORE_FULL', 'the disk of the database is full', { fault: 'database' })
  const error = new GlynError('OUTCOME_UNKNOWN', 'no commit was confirmed', {
    cause,
    details: { commandId: 'c-1' },
  })
  t.match(await reported('send-command', Promise.reject(error)), '--id c-1 --retry')
  t.notMatch(await reported('send-command', Promise.reject(cause)), 'What to do')
})
