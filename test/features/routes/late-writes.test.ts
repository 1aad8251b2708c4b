// Runs in its own process: it changes the prototypes of the stream controllers.
// A route's thread survives only the errors that the end of a request causes.
import t from 'tap'
import { noteUncaught, surviveLateWrites } from '../../../src/features/routes/late-writes.ts'

surviveLateWrites(() => {})

function errorOfWrite(chunk: unknown, { isClosed = false } = {}): Error {
  let controller: ReadableByteStreamController
  new ReadableStream({ type: 'bytes', start: own => (controller = own) })
  if (isClosed) controller.close()
  try {
    controller.enqueue(chunk)
  } catch (error) {
    return error
  }
  throw new Error('the write has succeeded')
}

t.test('an invalid chunk is not mistaken for a late write', async t => {
  t.equal(noteUncaught(errorOfWrite(new Uint8Array(1), { isClosed: true })), true)
  t.equal(noteUncaught(errorOfWrite('a string')), false)
  t.equal(noteUncaught(errorOfWrite(new Uint8Array(0))), false)
})
