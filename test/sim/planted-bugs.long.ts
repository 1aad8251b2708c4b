// The simulator finds a few quick planted bugs. `npm run sim:bugs` plants all of them.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { hangDeadlineMs } from '../support/hang-deadline.ts'

t.setTimeout(hangDeadlineMs)

for (const name of [
  'loads-twice',
  'load-outlasts-its-leader',
  'copies-before-the-write',
  'timer-outlives-its-node',
  'retries-without-a-pause',
  'reaction-timer-does-not-wait',
]) {
  t.test(`the simulator finds ${name}`, async t => {
    const program = join(import.meta.dirname, 'find-planted-bugs.ts')
    const { stdout } = await promisify(execFile)(process.execPath, [program, '--only', name])
    t.match(stdout, /^1 of 1 planted bugs found$/m)
  })
}
