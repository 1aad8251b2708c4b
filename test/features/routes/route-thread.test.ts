// The thread of a route reports why it cannot serve.
import t from 'tap'
import { startRouteThread } from '../../../src/features/routes/route-thread.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { recordLog } from '../users/record-log.ts'

t.test('a crash is reported until the same code has loaded again', async t => {
  const clock = createManualClock()
  const starts = []
  function startThread({ kept }, events) {
    starts.push({ kept, events })
    return { post() {}, terminate: () => events.onExit(null) }
  }
  const thread = startRouteThread(
    { clock, log: recordLog().log, startThread },
    { file: 'hook.js' },
    { onLoaded() {}, hasPredecessor: () => false },
  )
  const loaded = { type: 'loaded', settings: { path: '/hook' }, code: 'the code', hash: '1' }
  await clock.advance(1)
  t.equal(thread.problem(), null)
  starts[0].events.onMessage(loaded)
  starts[0].events.onExit({ message: 'it crashed', stack: null })
  t.match(thread.problem(), 'it crashed')
  await clock.advance(1000)
  t.equal(starts[1].kept, 'the code')
  starts[1].events.onMessage(loaded)
  t.equal(thread.problem(), null)
  await thread.stop()
  t.equal(thread.problem(), 'it has stopped')
})
