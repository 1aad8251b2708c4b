// The problem of a timer that cannot fire names its process manager as data.
import t from 'tap'
import { timersCheck } from '../../src/diagnosis/health/reactions.ts'
import type { StuckTimers } from '../../src/readers/process/timers.ts'

const subjectsOf = (stuck: Pick<StuckTimers, 'error' | 'wait'>) =>
  timersCheck
    .find({ reactions: [], stuckTimers: [{ process: 'reminders', timers: 1, ...stuck }] } as never)
    .map(({ subject }) => subject)

t.test('a stuck timer has its process manager as the subject, if a file defines it', async t => {
  const subject = { kind: 'process', name: 'reminders', hasFailures: false }
  t.strictSame(subjectsOf({ error: 'react threw' }), [subject])
  t.strictSame(subjectsOf({ error: 'a partition has no leader', wait: { isFault: true } }), [subject])
  t.strictSame(subjectsOf({ error: null }), [undefined])
})
