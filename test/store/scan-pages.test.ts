// The page scanner always makes progress, reads nothing ahead and stops when its signal is aborted.
import t from 'tap'
import type { Clock } from '../../src/core/clock.ts'
import { type PageScan, scanPages } from '../../src/store/scan-pages.ts'

const range = { partition: 3, afterIndex: 5, throughIndex: 30 }

/** Scans a log that ends at `lastIndex`, ten entries per page, and records the reads and the pages. */
function scanLog(lastIndex: number, scan: PageScan, onPage = (): void => {}) {
  const reads: number[] = []
  const pages: number[] = []
  const read = (afterIndex: number) => {
    if (reads.push(afterIndex) > 10) throw new Error('The scan does not end.')
    return { throughIndex: Math.min(afterIndex + 10, lastIndex) }
  }
  const run = async (): Promise<void> => {
    for await (const page of scanPages(read, scan)) {
      pages.push(page.throughIndex)
      onPage()
    }
  }
  return { reads, pages, done: run() }
}

t.test('each read starts where the previous page ended, until the range is covered', async t => {
  const { reads, pages, done } = scanLog(100, range)
  await done
  t.same(reads, [5, 15, 25])
  t.same(pages, [15, 25, 35])
})

t.test('an empty range is not read', async t => {
  const { reads, done } = scanLog(100, { ...range, afterIndex: 30 })
  await done
  t.same(reads, [])
})

t.test('a page without progress fails the scan', async t => {
  const { pages, done } = scanLog(20, range)
  await t.rejects(done, { code: 'UNAVAILABLE', message: /partition 3 after 20/ })
  t.same(pages, [15, 20])
})

t.test('a page without progress ends the scan if the caller allows that', async t => {
  const { pages, done } = scanLog(20, { ...range, onStall: 'stop' })
  await done
  t.same(pages, [15, 20])
})

t.test('an aborted signal fails the scan before the next read', async t => {
  const controller = new AbortController()
  const reason = new Error('The node is closing.')
  const { reads, done } = scanLog(100, { ...range, signal: controller.signal }, () =>
    controller.abort(reason),
  )
  await t.rejects(done, reason)
  t.same(reads, [5])
})

t.test('with a clock, the next read waits for the next turn of the event loop', async t => {
  const turns: (() => void)[] = []
  const clock: Pick<Clock, 'soon'> = {
    soon(action) {
      turns.push(action)
      return () => {}
    },
  }
  const { reads, done } = scanLog(100, { ...range, clock })
  for (const expected of [1, 2, 3]) {
    await new Promise(setImmediate)
    t.equal(reads.length, expected)
    turns.shift()?.()
  }
  await done
})
