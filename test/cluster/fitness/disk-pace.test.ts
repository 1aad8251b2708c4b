// When a disk counts as slow: not for one long sync, nor because the process was paused; and not as good again for every better moment.
import t from 'tap'
import { createDiskPace, paceLimits, sampleIntervalMs } from '../../../src/cluster/fitness/disk-pace.ts'
import { createSyncCounter } from '../../../src/store/sync-times.ts'

function watched({ isStarved = false } = {}) {
  let nowMs = 0
  const counter = createSyncCounter()
  const pace = createDiskPace(() => nowMs)
  return {
    pace,
    /** Syncs that take so long, one after the other, or one each `everyMs`. */
    syncs(forMs: number, syncMs: number, everyMs = syncMs): void {
      const untilMs = nowMs + forMs
      let beganMs = nowMs
      while (nowMs < untilMs) {
        nowMs += sampleIntervalMs
        while (beganMs + syncMs <= nowMs) {
          counter.took(syncMs)
          beganMs += Math.max(everyMs, syncMs)
        }
        pace.sample(counter.times(Math.max(0, nowMs - beganMs)), isStarved)
      }
    },
    /** Neither the process nor its looks go on meanwhile, and a sync is under way. */
    pause(forMs: number): void {
      nowMs += forMs
      pace.sample(counter.times(forMs), isStarved)
      counter.took(forMs)
    },
  }
}

const minuteMs = 60_000

t.test('a healthy disk, one long sync and a process that was paused are nothing', async t => {
  const { pace, syncs, pause } = watched()
  syncs(minuteMs, 5)
  syncs(minuteMs, 200)
  syncs(3000, 3000)
  t.equal(pace.slow(), null)
  syncs(minuteMs, 5)
  for (let turn = 0; turn < 3; turn += 1) {
    pause(20_000)
    syncs(1000, 5)
  }
  t.equal(pace.slow(), null)
})

t.test(
  'a disk that takes 0.3 to 3 seconds is slow within half a minute, however little is written',
  async t => {
    for (const [syncMs, everyMs] of [
      [300, 300],
      [300, 1000],
      [3000, 3000],
      [60_000, 60_000],
    ] as const) {
      const { pace, syncs } = watched()
      syncs(minuteMs, 5)
      syncs(30_000, syncMs, everyMs)
      const told = pace.slow()?.syncMs ?? 0
      t.ok(
        told >= Math.min(syncMs, 29_000) && told <= syncMs,
        `${syncMs} ms, one each ${everyMs} ms: ${told}`,
      )
    }
  },
)

t.test(
  'it is good after a minute without a slow sync, and after more each time that it was slow again',
  async t => {
    const { pace, syncs } = watched()
    const untilGood = (): number => {
      let waitedMs = 0
      while (pace.slow() !== null) {
        syncs(1000, 5)
        waitedMs += 1000
      }
      return waitedMs
    }
    const waits: number[] = []
    for (let turn = 0; turn < 8; turn += 1) {
      syncs(30_000, 1000)
      waits.push(Math.round(untilGood() / minuteMs))
    }
    t.same(waits, [1, 2, 4, 8, 16, 30, 30, 30])
    syncs(paceLimits.forgivenMs, 5)
    syncs(30_000, 1000)
    t.equal(Math.round(untilGood() / minuteMs), 1, 'an hour later that is forgotten')
  },
)

t.test('a lack of CPU time explains slow syncs, but not one that hangs while the node runs', async t => {
  const { pace, syncs } = watched({ isStarved: true })
  syncs(minuteMs, 3000)
  t.equal(pace.slow(), null)
  syncs(20_000, minuteMs)
  t.match(pace.slow(), { syncMs: 20_000 })
})
