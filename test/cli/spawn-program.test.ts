import { once } from 'node:events'
import { delimiter, dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { spawnProgram } from '../../src/cli/spawn-program.ts'
import { onPlatform } from '../support/on-platform.ts'

const skip = process.platform !== 'win32' && 'only Windows runs batch files'
const cwd = t.testdir({
  bin: { 'tool.cmd': '@node "%~dp0..\\tool.cjs" %*\r\n', 'first.cmd': '@echo %~1\r\n' },
  'tool.cjs': `console.log(JSON.stringify(process.argv.slice(2))); if (process.argv[2] === 'hang') setTimeout(() => {}, 60_000)`,
})
const others = Object.entries(process.env).filter(([name]) => name.toUpperCase() !== 'PATH')
const env = {
  ...Object.fromEntries(others),
  DB: 'a variable',
  Path: ['bin', dirname(process.execPath)].join(delimiter),
}
const words = ['my file', '{"a":"b & c"}', '%PATH%', '%DB%', 'a!OS!^b', '']

for (const [program, first, options] of [
  [process.execPath, ['tool.cjs'], {}],
  ['tool', [], { skip }],
])
  t.test(
    `the arguments reach ${program === 'tool' ? 'a batch file on the PATH' : 'a program'} unchanged`,
    options,
    async t => {
      const child = spawnProgram(program, [...first, ...words], {
        cwd,
        env,
        signal: new AbortController().signal,
      })
      t.same(JSON.parse(await text(child.stdout)), words)
    },
  )

t.test('a batch file receives an argument with = or a comma as one parameter', { skip }, async t => {
  const child = spawnProgram('first', ['a=b,c'], { cwd, env, signal: new AbortController().signal })
  t.equal(await text(child.stdout), 'a=b,c\r\n')
})

t.test('an argument with a line break is refused for a batch file', async t => {
  onPlatform(t, 'win32')
  t.throws(() => spawnProgram('tool', ['a\nb', 'c'], { cwd, env, signal: new AbortController().signal }), {
    code: 'INVALID_ARGUMENT',
    message: /tool\.cmd is a batch file.*line break/,
  })
})

t.test('an abort also ends the program that a batch file has started', { skip }, async t => {
  const stop = new AbortController()
  const child = spawnProgram('tool', ['hang'], { cwd, env, signal: stop.signal, killSignal: 'SIGKILL' })
  child.on('error', error => t.equal(error.code, 'ABORT_ERR'))
  await once(child.stdout, 'data')
  stop.abort()
  t.equal(await text(child.stdout), '', 'no process holds the pipe')
})
