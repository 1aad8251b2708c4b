// The reports of a query's thread share messages, but `begin` never waits.
import t from 'tap'
import { createReportBuffer } from '../../../src/readers/query/thread/report-buffer.ts'

t.test(
  'end, progress and answers leave with the next report, or when the thread has nothing else to report',
  async t => {
    const posted: string[] = []
    const deferred: (() => void)[] = []
    const report = createReportBuffer({
      post: reports => void posted.push(reports.map(({ type }) => type).join()),
      defer: action => void deferred.push(action),
    })
    const runBatch = (work: number): void => {
      report({ type: 'begin', work, batch: null, ask: null })
      report({ type: 'end', work })
      report({ type: 'progress', partition: 1, index: work, events: 1, timeMs: null })
    }
    runBatch(1)
    runBatch(2)
    t.strictSame(posted.splice(0), ['begin', 'end,progress,begin'])
    t.equal(deferred.length, 1)
    deferred.pop()?.()
    t.strictSame(posted.splice(0), ['end,progress'])
    runBatch(3)
    report({ type: 'idle' })
    deferred.pop()?.()
    t.strictSame(posted, ['begin', 'end,progress,idle'], 'no empty message follows')
    posted.length = 0
    for (const id of [4, 5]) {
      report({ type: 'begin', work: id, batch: null, ask: id })
      report({ type: 'end', work: id })
      report({ type: 'answer', id, json: new Uint8Array() })
    }
    deferred.pop()?.()
    t.strictSame(posted, ['begin', 'end,answer,begin', 'end,answer'])
  },
)
