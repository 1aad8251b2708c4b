// The log omits errors that only say that the caller has left.
import t from 'tap'
import { isDisconnect } from '../../src/server/streams/call-signal.ts'

t.test('an aborted body hides its own error, and no other', async t => {
  const aborted = new Error('aborted')
  const request = { raw: { errored: aborted } }
  t.equal(isDisconnect(request, aborted), true)
  t.equal(isDisconnect(request, new Error('the call failed', { cause: aborted })), true)
  t.equal(isDisconnect(request, new Error('the disk is full')), false)
})
