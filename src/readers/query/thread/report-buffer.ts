// Combines the reports of a query's thread, because each message wakes the main thread.
import type { FromRunner } from '../runner-messages.ts'

const waitingTypes: ReadonlySet<FromRunner['type']> = new Set([
  'end',
  'handled',
  'progress',
  'committed',
  'rebuild-facts',
  'answer',
])

/**
 * Returns a function that posts reports in order. Under load, those of `waitingTypes` are followed by another
 * report at once, so they wait for it, but only until `defer` runs its action. All other reports leave immediately. In
 * particular, the host always receives `begin`, and everything before it, before the query's code runs.
 */
export function createReportBuffer(init: {
  post(reports: readonly FromRunner[]): void
  defer(action: () => void): void
}): (report: FromRunner) => void {
  let waiting: FromRunner[] = []
  let isFlushDue = false

  const flush = (): void => {
    const reports = waiting
    waiting = []
    if (reports.length > 0) init.post(reports)
  }

  return report => {
    waiting.push(report)
    if (!waitingTypes.has(report.type)) flush()
    else if (!isFlushDue) {
      isFlushDue = true
      init.defer(() => {
        isFlushDue = false
        flush()
      })
    }
  }
}
