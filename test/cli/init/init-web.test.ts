// The files of `init --web` and `init --minimal`, and the stored token of `dev`. test/manual/starter.edge.ts installs and runs such a project.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'
import { dependencyOn } from '../../../src/cli/init/web-template.ts'
import { developmentToken } from '../../../src/cli/settings/development-token.ts'
import { inTurn } from '../../../src/machine/shell-syntax.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { assertPrivate, isWindows } from '../../support/platforms.ts'
import { checkout } from '../../support/test-files.ts'

t.test('init --web copies the example as a project that depends on this glyn-node', async t => {
  const cwd = await createFolder(t)
  const read = (file: string) => readFileSync(join(cwd, 'my portal', file), 'utf8')
  t.match(await runCli(cwd, ['init', '--web', 'my portal']), {
    code: 0,
    out: isWindows
      ? 'cd "my portal"\n  npm install\n  npm run dev'
      : "cd 'my portal' && npm install && npm run dev",
  })
  for (const file of ['config/users.ts', 'web/main.tsx', 'test/users.test.ts'])
    t.equal(read(file), readFileSync(join(checkout, 'examples/subscriptions', file), 'utf8'))
  t.match(read('.gitignore'), /^\/data\/$/m)
  t.match(read('.gitignore'), /^\.env$/m)
  t.match(read('.vscode/launch.json'), 'npm')
  t.match(read('AGENTS.md'), 'npm run dev')
  t.notMatch(read('AGENTS.md'), 'bank_account')
  t.strictSame(JSON.parse(read('package.json')).allowScripts, { 'better-sqlite3': false })
  const source = JSON.parse(read('package.json')).dependencies['glyn-node']
  t.equal(resolve(cwd, 'my portal', source.replace('file:', '')), resolve(checkout))
})

t.test('init --minimal creates at most 15 files, also together with --web', async t => {
  for (const flags of [['--minimal'], ['--web', '--minimal']]) {
    const cwd = await createFolder(t)
    const read = (file: string) => readFileSync(join(cwd, file), 'utf8')
    t.match(await runCli(cwd, ['init', ...flags]), { code: 0, out: inTurn(['npm install', 'npm run dev']) })
    const files = readdirSync(cwd, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
    t.ok(files.length <= 15, `${files.length} files`)
    t.match(read('config/routes/reserve.ts'), 'defineRoute')
    t.match(read('.gitignore'), /^\/data\/$/m)
    t.match(read('AGENTS.md'), 'send-command show premiere')
    t.strictSame(JSON.parse(read('package.json')).allowScripts, { 'better-sqlite3': false, esbuild: false })
    const source = JSON.parse(read('package.json')).dependencies['glyn-node']
    t.equal(resolve(cwd, source.replace('file:', '')), resolve(checkout))
    t.match(await runCli(cwd, ['init', ...flags]), { code: 2, err: /nothing was written/ })
  }
})

t.test('the page of init --minimal may call the sign-in that its README recommends', async t => {
  const cwd = await createFolder(t)
  await runCli(cwd, ['init', '--minimal'])
  const read = (...path: string[]) => readFileSync(join(...path), 'utf8')
  const [signIn = ''] = /http:\S+\/v1\/dev\/sign-in/.exec(read(checkout, 'docs/start/tutorial-web.md')) ?? []
  const { origin, host } = new URL(signIn)
  const [, sources = ''] = /Policy: .*connect-src ([^;]*)/.exec(read(cwd, 'web/public/_headers')) ?? []
  t.same(sources.split(' '), ["'self'", origin])
  const [, section] = read(cwd, 'README.md').split('## Add sign-in')
  t.match(section, `npm run dev -- --http ${host}`)
})

t.test('init --web writes nothing into an existing project', async t => {
  const cwd = await createFolder(t)
  writeFileSync(join(cwd, 'package.json'), '{}')
  t.match(await runCli(cwd, ['init', '--web']), { code: 2, err: /package\.json.*name another folder/s })
  t.same(readdirSync(cwd), ['package.json'])
})

t.test('the project gets glyn-node from where the installed copy came', async t => {
  const cwd = await createFolder(t)
  for (const [source, expected] of [
    ['file:vendor/glyn.tgz', 'file:../vendor/glyn.tgz'],
    ['../glyn.tgz', 'file:../../glyn.tgz'],
    ['git+https://git.example.org/glyn.git', 'git+https://git.example.org/glyn.git'],
    [undefined, 'file:../node_modules/glyn-node'],
  ]) {
    writeFileSync(
      join(cwd, 'package.json'),
      `\uFEFF${JSON.stringify({ dependencies: { 'glyn-node': source } })}`,
    )
    t.equal(await dependencyOn(join(cwd, 'node_modules/glyn-node'), join(cwd, 'portal')), expected)
  }
})

t.test('each data directory keeps a private token, and an empty one is refused', async t => {
  const cwd = await createFolder(t)
  const token = await developmentToken(join(cwd, 'a'))
  t.equal(await developmentToken(join(cwd, 'a')), token)
  t.not(await developmentToken(join(cwd, 'b')), token)
  assertPrivate(t, join(cwd, 'a/dev-token'))
  writeFileSync(join(cwd, 'a/dev-token'), '')
  await t.rejects(developmentToken(join(cwd, 'a')), /is damaged; delete it/)
  mkdirSync(join(cwd, 'c/dev-token'), { recursive: true })
  await t.rejects(developmentToken(join(cwd, 'c')), /cannot be kept/)
})
