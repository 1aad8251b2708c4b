// The runner's `--shard`, and the record of times that balances the shards.
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { formatTimes } from '../support/file-times.ts'
import { expectedSeconds } from '../support/recorded-times.ts'
import { filesOfShard, parseShard } from '../support/shards.ts'
import { checkout, findTestFiles, systemParts } from '../support/test-files.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const systemFiles = Object.values(systemParts).flatMap(findTestFiles)

const split = (files, count, times) =>
  Array.from({ length: count }, (_, index) => filesOfShard(files, { number: index + 1, count }, times))

function node(cwd, ...args) {
  const options = { cwd, encoding: 'utf8', timeout: 120_000 }
  const { status, stdout, stderr } = spawnSync(...withoutTapHooks(process.execPath, args), options)
  return { status, stdout, stderr }
}

t.test('the shards together run every file once', async t => {
  for (const count of [1, 2, 7])
    t.strictSame(split(systemFiles, count).flat().sort(), systemFiles.toSorted(), `${count} shards`)
})

t.test('the jobs of the GitHub workflow run every system test once', async t => {
  const workflow = parse(readFileSync(join(checkout, '.github/workflows/ci.yml'), 'utf8'))
  const files = workflow.jobs.run.strategy.matrix.command
    .filter(command => command.startsWith('npm run test:system'))
    .flatMap(command => filesOfShard(systemFiles, parseShard(command.split(' ')).shard))
  t.strictSame(files.sort(), systemFiles.toSorted())
})

t.test('shards are balanced by time, whatever the order of the files', async t => {
  const times = { a: 10, b: 10, c: 20, d: 60, e: 20, removed: 500 }
  t.strictSame(split([...'abcde'], 2, times), [['d'], [...'abce']])
  t.strictSame(split([...'ba'], 2, times), [['a'], ['b']])
  t.strictSame(split([...'ab'], 2, { a: 0, b: 0 }), [['a'], ['b']], 'no shard is empty')
})

t.test('the time of a file without a record follows from its timeout', async t => {
  const folder = t.testdir({
    plain: '',
    slow: 't.setTimeout(600_000)\n',
    slower: 't.setTimeout(20 * 60_000)\n',
  })
  const [plain, slow, slower] = ['plain', 'slow', 'slower'].map(name =>
    relative(checkout, join(folder, name)),
  )
  t.strictSame(
    [plain, slow, slower].map(file => expectedSeconds(file, {})),
    [1.5, 30, 60],
  )
  t.equal(expectedSeconds(slow, { [slow]: 4 }), 4)
})

t.test('--shard leaves the other arguments as they are', async t => {
  const others = ['edge', '--bail']
  const shard = { number: 2, count: 4 }
  t.strictSame(parseShard(['edge', '--shard', '2/4', '--bail']), { shard, others })
  t.strictSame(parseShard(['--shard=2/4', ...others]), { shard, others })
  t.strictSame(parseShard(others), { shard: undefined, others })
})

t.test('a bad --shard is a usage error', async t => {
  const errorOf = (...args) => {
    const written = t.capture(process.stderr, 'write')
    const exit = t.capture(process, 'exit', () => {
      throw new Error('exited')
    })
    try {
      t.throws(() => parseShard(args), { message: 'exited' })
      return written.args().join()
    } finally {
      written.restore()
      exit.restore()
    }
  }
  const advice = 'Write i/n with i from 1 to n, such as --shard 2/4.\n'
  for (const value of ['0/4', '5/4', '1/0', '2', '-1/4', '1.5/4', '1/4/2', 'edge'])
    t.equal(errorOf('--shard', value), `--shard ${value} is not a shard. ${advice}`)
  for (const flag of ['--shard', '--shard=']) t.equal(errorOf(flag), `--shard has no value. ${advice}`)
  t.match(errorOf('--shard=1/2', '--shard', '2/2'), '--shard is repeated.')
})

/** The real runner would overwrite the build that other tests use. This copy builds nothing, and its tap prints its arguments. */
function copyRunner(t) {
  const folder = t.testdir({
    test: { 'a.long.ts': '', 'b.edge.ts': '', 'c.system.ts': '' },
    node_modules: {
      '@tapjs': { test: { 'test-built': { dist: { esm: { 'index.js': '' } } } } },
      tap: { dist: { esm: { 'run.mjs': 'console.log(...process.argv.slice(2))' } } },
    },
    '.tap': {},
  })
  for (const part of ['test/support', 'test/manual/support'])
    cpSync(join(checkout, part), join(folder, part), { recursive: true })
  const replace = (file, text) => writeFileSync(join(folder, 'test/support', file), text)
  replace('build-package.ts', 'export function buildQuickPackage() {}')
  replace('bundle-packages.ts', 'export function bundlePackages() {}')
  replace('test-process.ts', '')
  replace('recorded-times.json', '{ "test/b.edge.ts": 50 }')
  replace('omitted-files.txt', '# A comment.\ntest/b.edge.ts\n')
  return (...args) => node(folder, 'test/support/run-tests.ts', 'system', ...args)
}

t.test('--short and --omitted split the files by the list, before the shards do', async t => {
  const run = copyRunner(t)
  t.equal(run('--short').stdout, 'test/c.system.ts test/a.long.ts\n')
  t.equal(run('--omitted').stdout, 'test/b.edge.ts\n')
  t.equal(run('--short', '--shard=1/2').stdout, 'test/a.long.ts\n')
  t.match(run('--short', 'edge'), { status: 2, stderr: '--short leaves none of the chosen files.' })
  t.match(run('--short', '--omitted'), { status: 2, stderr: 'exclude each other' })
})

t.test('the runner passes the files of one shard to tap, and refuses an empty shard', async t => {
  const run = copyRunner(t)
  t.equal(run('--bail').stdout, '--bail test/c.system.ts test/a.long.ts test/b.edge.ts\n')
  t.equal(run('--shard', '2/2', '--bail').stdout, '--bail test/c.system.ts test/a.long.ts\n')
  t.strictSame(run('edge', '--shard=1/2'), {
    status: 2,
    stdout: '',
    stderr: '--shard 1/2 would leave a shard empty. Use at most as many shards as test files: 1.\n',
  })
})

t.test('one command updates the record from the tables of a run', async t => {
  const measured = { 'test/b.edge.ts': 7, 'test\\a.long.ts': 2.5, '.tap/shared/1-others.mjs': 1 }
  const folder = t.testdir({
    '.tap': { shared: { '1-others.mjs': '' } },
    test: { 'a.long.ts': '', 'b.edge.ts': '', 'c.system.ts': '' },
    records: Object.entries(measured)
      .map(
        ([file, ownSeconds]) => `${JSON.stringify({ file, wallSeconds: 90, ownSeconds, childSeconds: 1 })}\n`,
      )
      .join(''),
  })
  cpSync(join(checkout, 'test/support'), join(folder, 'test/support'), { recursive: true })
  const record = join(folder, 'test/support/recorded-times.json')
  writeFileSync(
    record,
    JSON.stringify({ 'test/b.edge.ts': 1, 'test/c.system.ts': 4, 'test/gone.long.ts': 9 }),
  )
  const update = (...tables) => node(folder, 'test/support/recorded-times.ts', ...tables)

  t.match(update(), { status: 2, stderr: '.tap has no table of times.' })
  t.match(update('missing'), { status: 2, stderr: 'missing does not exist.' })
  t.match(update('records'), { status: 2, stderr: 'records lists no times of test files.' })
  writeFileSync(join(folder, '.tap/times-system.txt'), formatTimes(join(folder, 'records')))
  t.match(update(), { status: 0, stdout: 'now has the times of 3 files' })
  t.strictSame(Object.entries(JSON.parse(readFileSync(record, 'utf8'))), [
    ['test/a.long.ts', 3.5],
    ['test/b.edge.ts', 8],
    ['test/c.system.ts', 4],
  ])
})
