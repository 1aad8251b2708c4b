// The real runner and the real tap, in a small project.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { checkout } from '../support/test-files.ts'

t.setTimeout(600_000)

const copied = ['.taprc', 'test/node_modules', 'test/support', 'test/manual/support']
const testWith = (body: string) => `import t from 'tap'\n${body}\n`

function createProject(t: Test, files: Record<string, string>) {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-runner-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const write = (file: string, text: string) => {
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file), text)
  }
  for (const part of copied) cpSync(join(checkout, part), join(folder, part), { recursive: true })
  symlinkSync(join(checkout, 'node_modules'), join(folder, 'node_modules'))
  write('package.json', '{ "type": "module" }')
  write('test/support/build-package.ts', 'export function buildQuickPackage() {}')
  for (const [file, text] of Object.entries(files)) write(file, text)

  const env = { PATH: [join(checkout, 'node_modules/.bin'), process.env.PATH].join(delimiter), HOME: folder }
  const node = (...args) =>
    spawnSync(process.execPath, args, { cwd: folder, env, encoding: 'utf8', timeout: 300_000 })
  const lines = (file: string) => readFileSync(join(folder, file), 'utf8').split('\n').slice(0, -1)
  return {
    node,
    run: (suite, ...args) => node('test/support/run-tests.ts', suite, '--reporter=tap', ...args),
    started: () => lines('started'),
  }
}

const namesIn = (output: string, verdict: string, pattern: string) =>
  [...output.matchAll(new RegExp(`^ *${verdict} \\d+ - (${pattern})`, 'gm'))].map(([, name]) => name).sort()
const filesIn = (output: string, verdict: string) => namesIn(output, verdict, 'test/\\S+')

t.test(
  'an extra element fails in a shared process, in a process of its own, and without the runner',
  async t => {
    const project = createProject(t, {
      'test/lists.test.ts': testWith(`import { startingWith } from './support/starting-with.ts'
      const error = Object.assign(new Error('failed'), { problems: [1] })
      t.match({ problems: [1] }, { problems: [] }, 'list match')
      t.has({ problems: [1] }, { problems: [] }, 'list has')
      t.hasStrict({ problems: [1] }, { problems: [] }, 'list hasStrict')
      t.throws(() => { throw error }, { problems: [] }, 'list throws')
      t.match([1, 2], startingWith(1), 'list prefix')
      await t.rejects(Promise.reject(error), { problems: [] }, 'list rejects')`),
    })
    const runs = [project.node('test/lists.test.ts'), project.run('quick'), project.run('quick', '--alone')]
    for (const { status, stdout } of runs) {
      t.equal(status, 1)
      t.strictSame(
        namesIn(stdout, 'not ok', 'list \\w+'),
        ['has', 'hasStrict', 'match', 'rejects', 'throws'].map(name => `list ${name}`),
      )
      t.strictSame(namesIn(stdout, 'ok', 'list \\w+'), ['list prefix'])
    }
  },
)

t.test('a test that does not finish fails only its own file', async t => {
  const unfinished = {
    'test/node/a2.long.ts': "t.test('waits for nothing', () => new Promise(() => {}))",
    'test/node/b1.long.ts': `t.test('hangs with a replaced clock', { timeout: 10 }, () => {
      globalThis.isHanging = true
      return new Promise(() => setInterval(() => {}, 1000))
    })`,
    'test/node/c1.long.ts': "t.test('exits', async () => process.exit(0))",
    'test/node/d1.long.ts': "t.test('is killed', async () => process.kill(process.pid, 'SIGKILL'))",
  }
  const recordStart = file => `import fs from 'node:fs'\nfs.appendFileSync('started', '${file}\\n')\n`
  // Each letter shares a process.
  const all = [...'abcd'].flatMap(letter => [1, 2, 3].map(number => `test/node/${letter}${number}.long.ts`))
  const project = createProject(
    t,
    Object.fromEntries(
      all.map(file => [
        file,
        recordStart(file) + testWith(unfinished[file] ?? 't.notOk(globalThis.isHanging)'),
      ]),
    ),
  )
  const { status, stdout, stderr } = project.run('system')
  t.equal(status, 1)
  t.strictSame(project.started().sort(), all, 'each file ran once')
  t.strictSame(
    filesIn(stdout, 'ok'),
    all.filter(file => !(file in unfinished)),
  )
  t.strictSame(
    filesIn(stdout, 'not ok').filter(file => !(file in unfinished)),
    [],
  )
  for (const file of Object.keys(unfinished)) t.match(stderr, `A shared process ended during ${file}.`)
})
