// Incomplete reads of the list of locks raise no alarm, and an alarm ends when the lock is listed again.
import t from 'tap'
import { createLockWatch } from '../../../../src/store/sqlite/locks/lock-watch.ts'

const [nodePid, keeperPid] = [10, 11]

/** Runs some checks. `holdersAt` receives the number of the read and that of the check. */
function findings(checks: number, holdersAt: (read: number, check: number) => readonly number[]): string[] {
  const reports: string[] = []
  const at = { read: 0, check: 0 }
  const check = createLockWatch({
    nodePid,
    keeperPid,
    readHolders: () => new Set(holdersAt(at.read++, at.check)),
    report: finding => reports.push(`${finding} at ${at.check}`),
  })
  for (; at.check < checks; at.check += 1) check()
  return reports
}

const both = [nodePid, keeperPid]

t.test('a lock that most reads miss is not reported', async t => {
  t.same(
    findings(100, read => (read % 5 === 4 ? both : [keeperPid])),
    ['intact at 0'],
  )
})

t.test('a lock that is missing for single checks is not reported', async t => {
  t.same(
    findings(10, (_, check) => (check % 2 === 0 ? both : [keeperPid])),
    ['intact at 0'],
  )
})

t.test('a lost lock is reported once, and so is its return', async t => {
  t.same(
    findings(10, (_, check) => (check >= 2 && check < 7 ? [keeperPid] : both)),
    ['intact at 0', 'dropped at 3', 'intact at 7'],
  )
})

t.test('nothing is reported if the OS lists no locks', async t => {
  t.same(
    findings(10, () => []),
    [],
  )
})
