// A writer thread that makes each write durable when the next one has come: something always waits.

import type { FromWriter, ToWriter } from '../../../../src/store/sqlite/writer/writer-messages.ts'
import { parentChannel } from '../../../../src/threads/own-messages.ts'

const port = parentChannel()
const tell = (message: FromWriter): void => port.post(message)
let last = 0

tell({ type: 'open', storageId: 'none' })
port.onMessage((message: ToWriter) => {
  if (message.type === 'write') {
    tell({ type: 'durable', through: last, commits: last, syncMs: 1 })
    last = message.through
    return
  }
  tell({ type: 'closed' })
  port.close()
})
