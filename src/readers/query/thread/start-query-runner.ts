// Loads a query, describes it to the host, and starts its runner once the host has named the read model.
import { toErrorText } from '../../../plugin/error-text.ts'
import { unpackEvents } from '../packed-events.ts'
import { declarationOf, type NormalQuery } from '../query-declaration.ts'
import { type AnswerReader, openAnswerReader } from '../slow-answers/answer-reader.ts'
import { ReplayThread } from '../verify/replay-thread.ts'
import { describeUpcasters } from './load-upcasters.ts'
import { QueryRunner, type RunnerInit } from './query-runner.ts'

/** Loads the query and sends `loaded` or `load-failed`. It then waits for `open`, and runs until `close`. */
export function startQueryRunner(init: RunnerInit): void {
  const { port } = init
  let runner: QueryRunner | undefined
  let query: NormalQuery | undefined
  let reader: AnswerReader | undefined
  const replay = new ReplayThread(init)
  port.onMessage(message => {
    if (message.type === 'close') replay.close()
    if (message.type === 'copy' || message.type === 'compare') replay.receive(message)
    else if (runner !== undefined) runner.receive(unpackEvents(message))
    else if (message.type === 'close') port.close()
    else if (message.type === 'ask') void reader?.(message).then(reply => port.post(reply))
    else if (message.type === 'open-reader' && query !== undefined) {
      try {
        reader = openAnswerReader(query, message)
        port.post({ type: 'reader-opened' })
      } catch (error) {
        port.post({ type: 'load-failed', error: toErrorText(error) })
      }
    } else if (message.type === 'open' && query !== undefined) {
      runner = new QueryRunner(init, message.replay ? replay.adapt(query, message.replay) : query, message)
      void runner.open()
    }
  })
  init.load().then(
    loaded => {
      query = loaded
      const code = init.code?.() ?? null
      const upcasters = init.upcasters && describeUpcasters(init.upcasters())
      port.post({ type: 'loaded', declaration: declarationOf(loaded), code, upcasters })
    },
    error => {
      const code = init.code?.()
      port.post({ type: 'load-failed', error: toErrorText(error), ...(code === undefined ? {} : { code }) })
    },
  )
}
