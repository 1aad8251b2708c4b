// `npm run mutate`, on one small file with a weak test.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const mutate = (...args: string[]) =>
  spawnSync(...withoutTapHooks(process.execPath, [join(import.meta.dirname, 'run.ts'), ...args]), {
    encoding: 'utf8',
  })

t.test('it tells killed mutants from survivors, and resumes from saved results', async t => {
  const test = 'test/mutation/weak-alarm-test.ts'
  const args = ['--in', 'src/time/alarm.ts', '--tests', test, '--results', join(t.testdir(), 'results.json')]
  const first = mutate(...args, '--json')
  t.match(first, { status: 1, stderr: /finding the tests/ })
  const { mutants } = JSON.parse(first.stdout)
  t.match(Object.fromEntries(mutants.map(one => [one.original, one])), {
    'this.#action()': { verdict: 'killed', killedBy: test },
    'this.cancel()': { verdict: 'survived', passed: 1 },
    'this.#armed.atMs <= atMs': { verdict: 'unreached' },
  })
  const second = mutate(...args)
  t.match(second.stdout, /alarm.ts:\d+: `this.cancel\(\)` is removed\n {2}Survived 1 of the 1 test files/)
  t.notMatch(second.stderr, /finding the tests|killed/)
})

t.test('a mistake says what to do', async t => {
  t.match(mutate(), { status: 2, stderr: /Say what to mutate/ })
  t.match(mutate('--in', 'src/none'), { status: 2, stderr: /has no code to mutate. Give a folder/ })
  t.match(mutate('--diff', 'no-such-commit'), { status: 2, stderr: /Give a commit or a branch/ })
})
