// The entry point of the thread that runs one route file.
import { toErrorText } from '../../plugin/error-text.ts'
import { runPlugins } from '../../plugin/inside-thread.ts'
import { releaseMemory } from '../../plugin/release-memory.ts'
import { watchRejections } from '../../readers/handler/unhandled-rejections.ts'
import { normalizeRoute } from './define-route.ts'
import { type FromRoute, type FromThread, inBatches, type ToThread } from './route-messages.ts'
import { createRouteRunner } from './route-runner.ts'

runPlugins<ToThread, FromThread>(thread => {
  const code = thread.recordCode()
  thread.load('route', normalizeRoute).then(
    route => {
      watchRejections(reason => thread.post({ type: 'unhandled', error: toErrorText(reason) }))
      const post = inBatches<FromRoute>(setImmediate, messages => thread.post({ type: 'batch', messages }))
      const receive = createRouteRunner(route, post)
      thread.onMessage(batch => {
        for (const message of batch) receive(message)
      })
      thread.post({ type: 'loaded', settings: route.settings, code: code(), hash: thread.codeHash() })
      releaseMemory()
    },
    (error: unknown) => thread.post({ type: 'load-failed', error: toErrorText(error) }),
  )
})
