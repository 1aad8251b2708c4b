// Closing goes on where something fails: the lock of a data directory is released, whatever the parts before it did.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNodeShutdown } from '../../src/node/node-shutdown.ts'
import { closeInReverse } from '../../src/platform/close-in-reverse.ts'

t.test('everything is closed, last opened first, also when something fails', async t => {
  const closed: string[] = []
  const closers = [
    () => void closed.push('directory'),
    async () => {
      closed.push('mesh')
      throw new Error('the mesh is stuck')
    },
    () => {
      closed.push('queries')
      throw new Error('a query is stuck')
    },
  ]
  await t.rejects(closeInReverse(closers), { message: 'a query is stuck' })
  t.same(closed, ['queries', 'mesh', 'directory'])
  await closeInReverse(closers)
  t.same(closed.length, 3, 'once')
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
