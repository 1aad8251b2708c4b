// What each run of `.ci/run` covers.

import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { readOmittedFiles } from '../support/omitted-files.ts'
import { needsLinux } from '../support/platforms.ts'
import { checkout, findTestFiles, systemParts } from '../support/test-files.ts'

const systemFiles = Object.values(systemParts).flatMap(findTestFiles)
const omitted = readOmittedFiles()

/** The files and folders that the short run keeps, whatever they cost. */
const kept = {
  "the README's journey": ['test/manual/readme.system.ts'],
  'the installed package': ['test/e2e/installed.edge.ts', 'test/package/'],
  'the released data': ['test/released/'],
  'real processes on Raft': ['test/e2e/one-node.system.ts', 'test/e2e/query-node.edge.ts'],
  'real processes with the log in PostgreSQL': ['test/edge/postgres-log-admin.edge.ts'],
  'the shipped files and the public listener': [
    'test/edge/deploy-files.edge.ts',
    'test/edge/haproxy.edge.ts',
    'test/edge/page-prefix.edge.ts',
    'test/plugin/config-map.system.ts',
    'test/server/web/',
  ],
  'the guard of a restore': ['test/edge/postgres-unfinished-restore.edge.ts'],
  'the causal order': [
    'test/features/queries/causal-order.slow.ts',
    'test/features/subscriptions/',
    'test/pubsub/',
    'test/sim/causal.long.ts',
  ],
}

t.test('the list of omitted files names system tests, once each and in order', async t => {
  t.strictSame(omitted, systemFiles.filter(file => omitted.includes(file)).sort())
})

for (const [subject, paths] of Object.entries(kept)) {
  t.test(`the short run keeps ${subject}`, async t => {
    for (const path of paths) {
      const isKept = file => file.startsWith(path)
      t.ok(systemFiles.some(isKept), `${path} exists`)
      t.strictSame(omitted.filter(isKept), [])
    }
  })
}

const { jobs } = parse(readFileSync(join(checkout, '.github/workflows/ci.yml'), 'utf8'))

t.test('the GitHub workflow runs the upgrade test and the journey under Wine', async t => {
  for (const command of ['npm run upgrade', 'npm run windows'])
    t.ok(jobs.run.strategy.matrix.command.includes(command), command)
})

t.test("the GitHub workflow runs the README's two commands on Windows and macOS", async t => {
  t.strictSame(jobs.readme.strategy.matrix.os, ['windows-latest', 'macos-latest'])
  const script = jobs.readme.steps.map(({ run }) => run).join('\n')
  const commands = readFileSync(join(checkout, 'README.md'), 'utf8').match(/(?<=^npm ci && ).+/gm)
  t.equal(commands.length, 2)
  for (const command of commands) t.match(script, command)
})

/** Runs a copy of the script that installs nothing. Its npm records each test script, which has two assertions. */
function copyScript(t) {
  const folder = t.testdir({
    bin: {},
    test: { support: { 'omitted-files.txt': '# A comment.\ntest/a.long.ts\ntest/b.edge.ts\n' } },
  })
  cpSync(join(checkout, '.ci'), join(folder, '.ci'), { recursive: true })
  const npm = `[ "$2" = --silent ] || exit 0
    shift 2
    echo "$*" >>calls
    echo '# { total: 2, pass: 2 }'
    [ "$1" != "$FAILING" ] || exit 7`
  for (const [name, body] of Object.entries({ npm, node: '', 'apt-get': '', micromamba: '' }))
    writeFileSync(join(folder, 'bin', name), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
  return (args, failing = '') => {
    writeFileSync(join(folder, 'calls'), '')
    const env = { PATH: [join(folder, 'bin'), process.env.PATH].join(delimiter), FAILING: failing }
    const options = { cwd: folder, env, encoding: 'utf8', timeout: 120_000 }
    const { status, stdout, stderr } = spawnSync('bash', ['.ci/run', ...args], options)
    const calls = readFileSync(join(folder, 'calls'), 'utf8').replaceAll(' -- --reporter=tap', '')
    return { status, stdout, stderr, calls: calls.split('\n').slice(0, -1), last: stdout.split('\n').at(-2) }
  }
}

const onLinux = needsLinux('bash and GNU timeout')

t.test('each run starts its scripts, and counts their results', onLinux, async t => {
  const run = copyScript(t)
  t.hasStrict(run([]), {
    status: 0,
    calls: ['test --shard 1/1', 'test:system --shard 1/1 --short'],
    last: '4 passed, 0 failed, 2 skipped',
  })
  t.hasStrict(run(['--all']), {
    status: 0,
    calls: ['test --shard 1/1', 'test:system --shard 1/1', 'upgrade', 'windows'],
    last: '6 passed, 0 failed',
  })
  t.strictSame(run(['--omitted', '--shard=1/3']).calls, [
    'test:system --shard 1/3 --omitted',
    'upgrade',
    'windows',
  ])
  t.strictSame(run(['--shard', '2/3', '--all']).calls, ['test --shard 2/3', 'test:system --shard 2/3'])
})

t.test('any script that fails fails the run', onLinux, async t => {
  const run = copyScript(t)
  for (const script of ['test', 'test:system', 'upgrade', 'windows'])
    t.match(run(['--all'], script), {
      status: 1,
      stdout: `npm run ${script} ended with 7`,
      last: ', 1 failed',
    })
})

t.test('a bad argument is refused before any test runs', onLinux, async t => {
  const run = copyScript(t)
  t.match(run(['--al']), { status: 2, calls: [], stderr: '--al is not an option.' })
  t.match(run(['--all', '--omitted']), { status: 2, calls: [], stderr: 'Give only one' })
  for (const shard of ['--shard', '--shard=0/2', '--shard=3/2', '--shard=2'])
    t.match(run([shard]), { status: 2, calls: [], stderr: 'is not a shard' })
})
