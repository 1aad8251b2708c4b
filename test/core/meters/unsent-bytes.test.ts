// The bound on the bytes that clients have not read: what counts, and which streams are closed when.
import t from 'tap'
import { createUnsentBytes, type StreamKind } from '../../../src/core/meters/unsent-bytes.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

function setUp() {
  const clock = createManualClock()
  const closed: string[] = []
  const limits = { bytesMax: 100, stalledMs: 1000, burstBytesMax: 400 }
  const unsent = createUnsentBytes({ clock, limits, onClosed() {} })
  function hold(name: string, bytes: number, kind: StreamKind = 'watch', shared: object = {}) {
    const account = unsent.open(kind, () => closed.push(name))
    return { ...account, release: account.hold(shared, bytes) }
  }
  return { clock, closed, unsent, hold }
}

t.test('shared bytes count once, until the last stream releases them', async t => {
  const { clock, closed, unsent, hold } = setUp()
  const shared = {}
  const [first, second] = [hold('a', 100, 'watch', shared), hold('b', 100, 'watch', shared)]
  await clock.advance(60_000)
  t.same(closed, [], 'within the bound, a stream may stall for any time')
  first.release()
  first.end()
  t.equal(unsent.bytesOf('watch'), 100)
  second.end()
  t.equal(unsent.bytesOf('watch'), 0)
})

t.test('above the bound, the longest-stalled streams of any kind are closed until the rest fits', async t => {
  const { clock, closed, unsent, hold } = setUp()
  const slow = hold('slow', 25)
  hold('oldest', 25, 'subscription')
  hold('older', 25, 'mesh')
  hold('old', 25, 'history')
  slow.progress()
  await clock.advance(5000)
  hold('new', 50)
  t.same(closed, ['oldest', 'older'])
  t.same([unsent.closedOf('subscription'), unsent.closedOf('watch'), unsent.bytesOf('mesh')], [1, 0, 0])
})

t.test('a burst is tolerated while its clients read, but not beyond the limit for bursts', async t => {
  const { clock, closed, hold } = setUp()
  const reading = hold('reading', 150)
  hold('stalled', 150)
  await clock.advance(900)
  reading.progress()
  t.same(closed, [])
  await clock.advance(400)
  t.same(closed, ['stalled'], 'no further write is needed')
  hold('huge', 500)
  t.same(closed, ['stalled', 'reading'], 'a stream is not closed by its own write')
})

t.test('backups and batches are closed last, and large answers are left to their queue', async t => {
  const { clock, closed, unsent, hold } = setUp()
  hold('large', 5000, 'large-answer')
  hold('backup', 30, 'backup')
  hold('batch', 30, 'batch')
  hold('watch', 30)
  await clock.advance(2000)
  hold('new', 70)
  t.same(closed, ['watch', 'backup'])
  unsent.closeStalled('large-answer', 2001)
  t.equal(closed.length, 2)
  unsent.closeStalled('large-answer', 2000)
  t.equal(closed.at(-1), 'large')
})
