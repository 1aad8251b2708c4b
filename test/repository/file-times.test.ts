// The table of times that the test runner writes.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { formatTimes, recordTime } from '../support/file-times.ts'
import { needsLinux } from '../support/platforms.ts'

t.test('the table has the totals, and then the files with the most CPU time', async t => {
  const records = [
    { file: 'idle', wallSeconds: 30, ownSeconds: 1, childSeconds: 0 },
    { file: 'busy', wallSeconds: 5, ownSeconds: 2, childSeconds: 6 },
  ]
  const folder = t.testdir({ records: records.map(record => `${JSON.stringify(record)}\n`).join('') })
  t.strictSame(formatTimes(join(folder, 'records')).split('\n'), [
    '      cpu children  waiting     wall  (seconds)',
    '      9.0      6.0     29.0     35.0  total',
    '      8.0      6.0      0.0      5.0  busy',
    '      1.0      0.0     29.0     30.0  idle',
    '',
  ])
})

t.test('the CPU time of a child process counts once', needsLinux('/proc'), async t => {
  const records = join(t.testdir(), 'records')
  recordTime(records, 'before')
  execFileSync(process.execPath, ['--eval', 'while (process.cpuUsage().user < 100_000);'])
  recordTime(records, 'during')
  recordTime(records, 'after')
  const [, during, after] = readFileSync(records, 'utf8')
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
  t.ok(during.childSeconds >= 0.05)
  t.equal(after.childSeconds, 0)
})
