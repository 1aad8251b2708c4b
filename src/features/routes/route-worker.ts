// The entry point of the thread that runs one route file.
import { toErrorText } from '../../plugin/error-text.ts'
import { runPlugins } from '../../plugin/inside-thread.ts'
import { releaseMemory } from '../../plugin/release-memory.ts'
import { watchRejections } from '../../readers/handler/unhandled-rejections.ts'
import { largeBuffersOf } from './body-channel.ts'
import { normalizeRoute } from './define-route.ts'
import { lateAdvice, noteUncaught, surviveLateWrites } from './late-writes.ts'
import { adviseOnce, type FromRoute, type FromThread, inBatches, type ToThread } from './route-messages.ts'
import { createRouteRunner } from './route-runner.ts'

runPlugins<ToThread, FromThread>(thread => {
  thread.load('route', normalizeRoute).then(
    route => {
      const advise = adviseOnce(error => thread.post({ type: 'advice', error }))
      const onLate = (error: unknown): void => advise(lateAdvice, toErrorText(error).stack)
      surviveLateWrites(onLate)
      watchRejections(reason =>
        noteUncaught(reason)
          ? onLate(reason)
          : thread.post({ type: 'unhandled', error: toErrorText(reason) }),
      )
      const post = inBatches<FromRoute>(setImmediate, messages =>
        thread.post({ type: 'batch', messages }, largeBuffersOf(messages)),
      )
      const receive = createRouteRunner(route, post, advise)
      thread.onMessage(batch => {
        for (const message of batch) receive(message)
      })
      thread.post({ type: 'loaded', settings: route.settings, code: thread.code(), hash: thread.codeHash() })
      releaseMemory()
    },
    (error: unknown) => thread.post({ type: 'load-failed', error: toErrorText(error) }),
  )
})
