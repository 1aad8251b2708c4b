// The screens that guide a new user, as a terminal of 80 columns shows them. `REWRITE=1 node <this file>` rewrites screens.txt.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { Command } from 'commander'
import t from 'tap'
import { createProgram } from '../../src/cli/create-program.ts'
import { run } from '../../src/cli/main.ts'
import { createMemoryIo } from '../support/memory-io.ts'
import { startBank, wordsOf } from './guidance/guidance-bank.ts'

const calls = [
  '',
  '-h',
  'start -h',
  'send-command -h',
  'queries -h',
  'send-command',
  'send-command bank_account acc-1',
  'send-command bank_account acc-1 --data-dir nowhere',
  'send bank_account acc-1 DepositMoney amount:=5',
  'send-command bank_account acc-1 DepositMoney --amount 5',
  `send-command bank_account acc-1 DepositMoney '{"amount":5}'`,
  'send-command --topic bank_events bank_account acc-1 OpenAccount',
  'query',
  'query balance',
  'dashboard',
  'backup list --data-dir nowhere',
  'init my-bank',
]

async function screenOf(cwd: string, line: string, env: Record<string, string> = { NO_COLOR: '1' }) {
  const io = createMemoryIo(cwd, { isTTY: true, env: { npm_command: 'exec', ...env } })
  for (const stream of [io.stdout, io.stderr]) Object.assign(stream, { columns: 80 })
  const code = await run(wordsOf(line), io)
  return { code, text: io.out() + io.err() }
}

t.test('the screens are as recorded, and colour changes no text', async t => {
  const { cwd } = await startBank(t)
  let screens = ''
  for (const line of calls) {
    const { code, text } = await screenOf(cwd, line)
    screens += `${`$ npx glyn-node ${line}`.trimEnd()}\n${text.replaceAll(cwd, '.')}[exit ${code}]\n\n`
    if (line.startsWith('init')) continue
    const coloured = (await screenOf(cwd, line, {})).text
    t.not(coloured, text, line)
    t.equal(stripVTControlCharacters(coloured), text, line)
  }
  const file = join(import.meta.dirname, 'screens.txt')
  if (process.env['REWRITE'] === '1') writeFileSync(file, screens)
  t.equal(screens, readFileSync(file, 'utf8'))
})

t.test('-h of every command fits 80 by 24, and points to --help', async t => {
  const io = createMemoryIo('/')
  const pathsOf = ({ commands }: Command): string[] =>
    commands.flatMap(child => [child.name(), ...pathsOf(child).map(path => `${child.name()} ${path}`)])
  for (const path of ['', ...pathsOf(await createProgram({ io, setExitCode() {} }, () => true))]) {
    const { code, text } = await screenOf('/', `${path} -h`)
    const lines = text.trimEnd().split('\n')
    t.match(
      { code, fits: lines.length < 24, wide: lines.filter(({ length }) => length > 80), last: lines.at(-1) },
      { code: 0, fits: true, wide: [], last: `${`glyn-node ${path}`.trim()} --help` },
      path,
    )
    if (!path.includes(' ')) t.match(text, /Examples:\n( {2}#.*\n)* {2}\$ /, path)
  }
})

t.test('if no example fits the width, -h fills the screen with options', async t => {
  const io = createMemoryIo('/', { env: {} })
  await run(['send-command', '-h'], { ...io, executable: `/${'long/'.repeat(11)}glyn-node.js` })
  t.notMatch(io.out(), 'Examples:')
  t.ok(io.out().trimEnd().split('\n').length >= 22)
})
