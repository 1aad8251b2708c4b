// The store of examples/store passes the conformance kit, and one with a mistake is told what to do.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { sharedStoreClaims } from '../../src/testing/shared-store/check-shared-store.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const examples = join(root, 'examples', 'store')
const files = new Map(readdirSync(examples).map(name => [name, readFileSync(join(examples, name), 'utf8')]))

/** A folder with the files of the example, where `glyn-node` is this repository, from its sources. */
function setUp(t: Test): string {
  const folder = t.testdir()
  const installed = join(folder, 'node_modules', 'glyn-node')
  mkdirSync(installed, { recursive: true })
  symlinkSync(join(root, 'src'), join(installed, 'src'))
  writeFileSync(
    join(installed, 'package.json'),
    JSON.stringify({
      type: 'module',
      exports: { '.': './src/index.ts', './testing': './src/testing/index.ts' },
    }),
  )
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}')
  for (const [name, text] of files) writeFileSync(join(folder, name), text)
  return folder
}

function run(folder: string, parameters: readonly string[]) {
  const [program, rest] = withoutTapHooks(process.execPath, [
    '--disable-warning=ExperimentalWarning',
    ...parameters,
  ])
  return spawnSync(program, rest, { cwd: folder, encoding: 'utf8' })
}

t.test('the store of the example passes the kit', async t => {
  const folder = setUp(t)
  const { stdout, stderr, status } = run(folder, ['file-store.check.ts'])
  t.equal(stdout, `${sharedStoreClaims.length} claims hold\n`, stderr)
  t.equal(status, 0)
})

t.test('so it does claim by claim, under a test runner', async t => {
  const folder = setUp(t)
  const { stdout, status } = run(folder, [
    '--test',
    '--test-reporter=tap',
    '--test-name-pattern=append that expects|is a duplicate',
    'claims.test.ts',
  ])
  const wanted = sharedStoreClaims.filter(({ name }) => /append that expects|is a duplicate/.test(name))
  t.match(stdout, new RegExp(`^# pass ${wanted.length}$`, 'm'))
  t.equal(status, 0)
  t.strictSame(
    readdirSync(folder).filter(name => name.endsWith('.db')),
    [],
    'what it made is removed',
  )
})

t.test('a store that ignores the expected sequence is told how to correct that', async t => {
  const folder = setUp(t)
  const store = files.get('file-store.ts') ?? ''
  const fence = "if (sequence !== append.expectedSequence) return { type: 'conflict', sequence }"
  t.ok(store.includes(fence))
  writeFileSync(join(folder, 'file-store.ts'), store.replace(fence, ''))
  // One claim is enough here, and quicker.
  writeFileSync(
    join(folder, 'one.ts'),
    `import { checkClaim, sharedStoreClaims } from 'glyn-node/testing'
     import { fileStore } from './file-store.ts'
     const claim = sharedStoreClaims.find(({ name }) => name.startsWith('an append that expects another'))
     await checkClaim(claim, { create: name => fileStore(name + '.db') })`,
  )
  const { stderr, status } = run(folder, ['one.ts'])
  const wanted = `✗ an append that expects another sequence than the last is a conflict, and writes nothing
  action:   append at expectedSequence 2 to an aggregate at 3 (too low: the sequence 3 exists)
  expected: item 0 is {"type":"conflict","sequence":3}
  actual:   item 0 is {"type":"appended","index":2}
  fix:      compare expectedSequence with the last sequence in the same transaction that writes; when they differ, write nothing and return the last sequence
`
  t.ok(stderr.includes(wanted), stderr.slice(0, 3000))
  t.equal(status, 1)
})
