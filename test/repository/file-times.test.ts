// The table of times that the test runner writes.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { expectedMs } from '../support/admit-file.ts'
import { formatTimes, recordTime } from '../support/file-times.ts'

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

t.test('the CPU time of a child process counts once', { skip: process.platform !== 'linux' }, async t => {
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

t.test('the expected time of a file is scaled by the wall time of the finished ones', async t => {
  const record = (file, wallSeconds) =>
    `${JSON.stringify({ file, wallSeconds, ownSeconds: 1, childSeconds: 0 })}\n`
  const folder = t.testdir({
    none: '',
    slow: record('a', 50) + record('b', 70) + record('.tap/shared/1.mjs', 9),
  })
  const times = { a: 10, b: 20, next: 5 }
  t.equal(expectedMs('next', join(folder, 'none'), times), 5000)
  t.equal(expectedMs('next', join(folder, 'slow'), times), 20_000)
})
