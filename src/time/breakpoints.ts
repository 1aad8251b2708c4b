// Detects from the main thread that a debugger holds a worker thread.

import type { Session } from 'node:inspector'
import { isMainThread } from 'node:worker_threads'
import { pausedAnswer, pauseProbe } from '../core/foreign-texts/inspector.ts'

const probe = JSON.stringify({ id: 1, ...pauseProbe })

/** Each call of the returned function asks the threads again, and reports their last answers. It is free while no inspector listens. */
export function watchBreakpoints(): () => boolean {
  if (!process.features.inspector || !isMainThread) return () => false
  const inspector = process.getBuiltinModule('node:inspector')
  /** The answers since the last call. A thread inside a native call gets no further request until it has answered. */
  const answers = new Map<string, string>()
  let session: Session | undefined

  return () => {
    if (inspector.url() === undefined) return false
    if (session === undefined) {
      session = new inspector.Session()
      session.connect()
      session.on('NodeWorker.attachedToWorker', ({ params }) => answers.set(params.sessionId, ''))
      session.on('NodeWorker.receivedMessageFromWorker', ({ params }) =>
        answers.set(params.sessionId, params.message),
      )
      session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
    }
    const answered = [...answers]
    answers.clear()
    for (const [sessionId] of answered)
      session.post('NodeWorker.sendMessageToWorker', { sessionId, message: probe })
    return answered.some(([, answer]) => answer.includes(pausedAnswer))
  }
}
