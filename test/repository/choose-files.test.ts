// `npm test -- src/…` finds the tests of a source, and says what it left out.
import { join } from 'node:path'
import t from 'tap'
import { chooseFiles, findTests } from '../support/choose-files.ts'
import { checkout } from '../support/test-files.ts'

const sources = {
  'test/cluster/imports.test.ts': ['src/time/turns.ts'],
  'test/time/whole-node.test.ts': [],
  'test/timers/unrelated.test.ts': ['src/core/log.ts'],
  'test/e2e/imports.system.ts': ['src/time/turns.ts'],
  'test/time/whole-node.slow.ts': [],
}
const names = Object.keys(sources)
const tests = { quick: names.slice(0, 3), system: names.slice(3), sourcesOf: file => new Set(sources[file]) }
const choose = (suite, ...paths) =>
  chooseFiles(
    suite,
    paths.map(path => join(checkout, path)),
    tests,
  )

t.test(
  'a source file chooses the tests that import it, and names the command for the slower ones',
  async t => {
    t.strictSame(choose('quick', 'src/time/turns.ts'), {
      files: ['test/cluster/imports.test.ts'],
      notes: ['Left out 1 slower file: npm run test:system -- src/time/turns.ts'],
    })
    t.strictSame(choose('system', 'src/time/turns.ts'), { files: ['test/e2e/imports.system.ts'], notes: [] })
  },
)

t.test('a source folder also chooses its mirrored folder, and each file only once', async t => {
  t.strictSame(choose('quick', 'src/time/', 'src/time/turns.ts').files, names.slice(0, 2))
})

t.test('a source file also chooses the tests of its name, which may not import it', async t => {
  const named = {
    quick: ['test/cluster/imports.test.ts', 'test/time/turns.test.ts', 'test/time/turns-other.test.ts'],
    system: ['test/time/turns.slow.ts'],
    sourcesOf: file => new Set(sources[file]),
  }
  t.strictSame(chooseFiles('quick', [join(checkout, 'src/time/turns.ts')], named), {
    files: ['test/cluster/imports.test.ts', 'test/time/turns.test.ts'],
    notes: ['Left out 1 slower file: npm run test:system -- src/time/turns.ts'],
  })
})

t.test('two sources with the same nearest folder name its slower files once', async t => {
  const { notes } = choose('quick', 'src/time/waiting.ts', 'src/time/alarm.ts')
  t.strictSame(
    notes.filter(note => note.startsWith('Left out')),
    ['Left out 2 slower files: npm run test:system -- src/time'],
  )
})

t.test('a source that no test imports chooses the nearest tests', async t => {
  t.strictSame(choose('quick', 'src/time/waiting.ts'), {
    files: names.slice(0, 2),
    notes: [
      'No test of this suite imports src/time/waiting.ts, so those of src/time were chosen.',
      'Left out 2 slower files: npm run test:system -- src/time',
    ],
  })
})

t.test('a folder of tests reports its slower files too', async t => {
  t.strictSame(choose('quick', 'test/time').notes, [
    'Left out 1 slower file: npm run test:system -- test/time',
  ])
  t.strictSame(choose('quick', 'test/timers').notes, [])
})

t.test('a mistyped source is refused', async t => {
  const stderr = t.capture(process.stderr, 'write', () => true)
  t.capture(process, 'exit', code => {
    throw new Error(`exit ${code}`)
  })
  t.throws(() => choose('quick', 'src/time/truns.ts'), { message: 'exit 2' })
  t.match(stderr.args().join(), 'truns.ts matches no test')
})

t.test('imports count through the helpers beside a test, but not through test/support', async t => {
  const { sourcesOf } = findTests()
  t.ok(
    sourcesOf('test/readers/query/merged-order.test.ts').has(
      'src/readers/query/thread/start-query-runner.ts',
    ),
  )
  t.notOk(sourcesOf('test/log-engine/read-guard.test.ts').has('src/node/start-node.ts'))
})
