// The simulator finds a few quick planted bugs. `npm run sim:bugs` plants all of them.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'

t.setTimeout(hangDeadlineMs)

const names = [
  'claim-in-the-name-of-the-addressed',
  'loads-twice',
  'session-keeps-its-first-text',
  'load-outlasts-its-leader',
  'copies-before-the-write',
  'timer-outlives-its-node',
  'retries-without-a-pause',
  'reaction-timer-does-not-wait',
  'merge-takes-whole-pages',
  'stamps-drift-apart',
  'stamps-lag-by-partition',
  'fresh-heads-count-as-closed',
  'regroups-without-marks',
  'read-is-not-recorded',
  'result-is-not-linked',
  'budget-saves-nothing',
  'head-without-a-condition',
]

t.test('the simulator finds the planted bugs', async t => {
  const args = [
    join(import.meta.dirname, 'find-planted-bugs.ts'),
    '--jobs=1',
    ...names.map(name => `--only=${name}`),
  ]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args)
  for (const name of names) t.match(stderr, `${name}: found by seed`, name)
  t.match(stdout, `${names.length} of ${names.length} planted bugs found`)
})
