// Closing goes on where something fails: the lock of a data directory is released, whatever the parts before it did.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNodeShutdown } from '../../src/node/node-shutdown.ts'
import { openDataDirectory } from '../../src/platform/data-directory.ts'

t.test('everything is closed, last opened first, also when something fails', async t => {
  const closed: string[] = []
  const logged: unknown[] = []
  const shutdown = createNodeShutdown({
    log: { ...silentLog, error: ({ error }) => void logged.push(error) },
  })
  shutdown.onClose(() => void closed.push('directory'))
  shutdown.onClose(async () => {
    closed.push('mesh')
    throw new Error('the mesh is stuck')
  })
  shutdown.onClose(() => {
    closed.push('queries')
    throw new Error('a query is stuck')
  })
  await shutdown.abortStart()
  t.same(closed, ['queries', 'mesh', 'directory'])
  t.match(logged, [/a query is stuck.*the mesh is stuck/])
  await shutdown.close()
  t.same(closed.length, 3, 'once')
})

t.test('a resource that is registered after a fatal error is closed too', async t => {
  const shutdown = createNodeShutdown({ log: silentLog })
  shutdown.fail(new Error('the disk is gone'))
  await shutdown.abortStart()
  let isClosed = false
  const close = (): void => {
    isClosed = true
  }
  t.throws(() => shutdown.onClose(close), { message: 'the disk is gone' })
  await shutdown.abortStart()
  t.ok(isClosed)
})

t.test('a start that something fatal has ended is over when everything is closed', async t => {
  const ending = createNodeShutdown({
    log: silentLog,
  })
  let isClosed = false
  ending.onClose(async () => {
    await new Promise(resolve => setTimeout(resolve, 20))
    isClosed = true
  })
  ending.fail(new Error('the disk is gone'))
  await ending.abortStart()
  t.ok(isClosed)
})

t.test('work that outlives a node without a disk gets neither events nor keys', async t => {
  const { store, keys, close } = await openDataDirectory(null, silentLog)
  await close()
  t.throws(() => store.eventKinds(), { code: 'SHUTTING_DOWN' })
  t.throws(() => keys.find('key'), { code: 'SHUTTING_DOWN' })
})
