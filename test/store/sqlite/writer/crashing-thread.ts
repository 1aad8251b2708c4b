// A writer thread that opens, and crashes at the first write.
import { parentChannel } from '../../../../src/threads/own-messages.ts'

const port = parentChannel()
port.post({ type: 'open', storageId: 'none' })
port.onMessage(() => {
  throw new Error('boom')
})
