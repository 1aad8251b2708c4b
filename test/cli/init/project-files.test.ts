// What `init` writes around the config folder. test/manual/new-project.edge.ts installs such a project, and runs its scripts.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import t, { type Test } from 'tap'
import { listAdditions } from '../../../src/cli/init/project-files.ts'
import { inTurn } from '../../../src/machine/shell-syntax.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { checkout } from '../../support/test-files.ts'

async function initWith(t: Test, files: Record<string, string>, ...args: string[]) {
  const cwd = await createFolder(t)
  for (const [file, text] of Object.entries({ '.git/HEAD': '', ...files })) {
    mkdirSync(dirname(join(cwd, file)), { recursive: true })
    writeFileSync(join(cwd, file), text)
  }
  const read = (file: string): string => readFileSync(join(cwd, file), 'utf8')
  return { cwd, read, ...(await runCli(cwd, ['init', ...args])) }
}

const secrets = '*.key\n*.pem\n*.token\n*.backup\n*.backup.*\n'

t.test('a new project gets scripts, a test and a .gitignore', async t => {
  const { cwd, read, out, err } = await initWith(t, { 'README.md': '' })
  const manifest = JSON.parse(read('package.json'))
  t.match(manifest, {
    type: 'module',
    scripts: { dev: 'glyn-node dev', test: 'node --test', check: 'tsc' },
    engines: { node: /^>=26/ },
    devDependencies: { '@types/node': /^\^\d/, typescript: /^\^\d/ },
    allowScripts: { 'better-sqlite3': false },
  })
  t.equal(resolve(cwd, manifest.dependencies['glyn-node'].replace('file:', '')), resolve(checkout))
  t.equal(read('.gitignore'), `node_modules/\n/data/\n${secrets}`)
  t.match(read('test/bank-account.test.mts'), 'given(bankAccount')
  t.match(read('AGENTS.md'), 'npm run check && npm test')
  t.match(out, inTurn(['npm install', 'npm run check', 'npm test']))
  t.notMatch(out, 'config/package.json')
  t.equal(err, '')
})

t.test('every starter has one partition, and says when to raise it', async t => {
  for (const flags of [[], ['--web'], ['--minimal']]) {
    const settings = (await initWith(t, {}, ...flags)).read('config/glyn.yaml')
    t.match(settings, /^# Raise it when .*\npartitions: 1$/m)
    t.equal(settings.match(/^partitions:/gm).length, 1)
  }
  t.match(readFileSync(join(checkout, 'config/glyn.yaml'), 'utf8'), /^partitions: 32$/m)
})

t.test('existing copies of these files stay, and are no error', async t => {
  const own = { 'test/bank-account.test.mts': '// mine\n' }
  const { code, read, err } = await initWith(t, own)
  t.equal(code, 0)
  for (const [file, text] of Object.entries(own)) t.equal(read(file), text)
  t.equal(err, '')
})

t.test('an existing project gets advice for what it lacks, instead of files', async t => {
  const manifest = '\uFEFF{ "scripts": { "test": "vitest" }, "devDependencies": { "typescript": "5" } }'
  const { cwd, read, out, err } = await initWith(t, { 'package.json': manifest })
  t.equal(read('package.json'), manifest)
  t.strictSame(readdirSync(cwd).sort(), [
    '.git',
    '.gitignore',
    '.vscode',
    'AGENTS.md',
    'config',
    'package.json',
    'tsconfig.json',
  ])
  t.match(
    out,
    'npm pkg set scripts.dev="glyn-node dev" scripts.check="tsc"\n  npm install --save-dev @types/node\n',
  )
  t.same([read('.gitignore'), err], [`node_modules/\n${secrets}`, ''])
  t.notMatch(read('AGENTS.md'), 'npm run check')
  t.match(JSON.parse((await initWith(t, { 'package.json': '{' }, '--json')).out), {
    warnings: [/not valid JSON/],
  })
  for (const text of ['', 'null', '{ broken']) t.equal((await initWith(t, { 'package.json': text })).code, 0)
  t.notOk(
    readdirSync((await initWith(t, { 'server.js': '' })).cwd).includes('package.json'),
    'code is a project too',
  )
})

t.test('a project without a tsconfig.json is not told to install TypeScript', async t => {
  const cwd = await createFolder(t)
  writeFileSync(join(cwd, 'package.json'), '{}')
  t.same(listAdditions(cwd, t.fail), ['npm pkg set scripts.dev="glyn-node dev" scripts.test="node --test"'])
})

t.test('code in any subfolder keeps its module format', async t => {
  const getsManifest = async (file: string) =>
    readdirSync((await initWith(t, { [file]: '' })).cwd).includes('package.json')
  for (const file of ['lib/util.js', '.github/scripts/release.js']) t.notOk(await getsManifest(file), file)
  for (const file of ['docs/plan.md', '.git/hooks/lint.js']) t.ok(await getsManifest(file), file)
})

t.test('an invalid package.json gets the advice too', async t => {
  t.match(await initWith(t, { 'package.json': '{ broken' }), {
    code: 0,
    out: /npm pkg set scripts\.dev/,
    err: /package\.json is not valid JSON/,
  })
})

t.test('a file in the place of a folder never ends init halfway', async t => {
  const { code, read, err } = await initWith(t, { test: 'mine', '.vscode': '' })
  t.same([code, read('test')], [0, 'mine'])
  t.match(err, /bank-account\.test\.mts was not written, because test is a file.*\n.*launch\.json/)
  t.match(read('AGENTS.md'), 'glyn-node')
  const web = await initWith(t, { test: '' }, '--web')
  t.match(web, { code: 2, err: /nothing was written, because these files exist: test;/ })
  t.same(readdirSync(web.cwd).sort(), ['.git', 'test'])
})

t.test('an existing .gitignore keeps its rules, and gets those that it lacks', async t => {
  for (const flag of ['--web', '--minimal']) {
    const { read, err } = await initWith(t, { '.gitignore': 'out' }, flag)
    t.match(read('.gitignore'), /^out\nnode_modules\/\n\/data\/\n/)
    t.same([read('.gitignore').endsWith(secrets), err], [true, ''])
  }
  const { read } = await initWith(t, { 'package.json': '{}', '.gitignore': '*.key\r\n!*.pem\r\n' })
  t.equal(read('.gitignore'), '*.key\r\n!*.pem\r\n*.token\r\n*.backup\r\n*.backup.*\r\n')
})
