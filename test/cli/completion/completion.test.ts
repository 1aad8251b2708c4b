// The completion scripts, asked in the shells that they are for. A shell that is not on this machine is skipped.

import { spawnSync } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { isWindows } from '../../support/platforms.ts'

type Ask = (script: string, lines: readonly string[]) => readonly string[]

/** The arguments that make each shell print what it offers for each line, and `==` after it. */
const shells: Readonly<Record<string, Ask>> = {
  bash: (script, lines) => [
    '-c',
    `source "$0"; set -u
    for COMP_LINE in "$@"; do
      COMP_POINT=\${#COMP_LINE}; _glyn_node; printf '%s\\n' "\${COMPREPLY[@]-}" ==
    done`,
    script,
    ...lines,
  ],
  zsh: (script, lines) => [
    '-f',
    fileURLToPath(new URL('complete-in-zsh.zsh', import.meta.url)),
    script,
    ...lines,
  ],
  fish: (script, lines) => [
    '-c',
    `source $argv[1]; for line in $argv[2..]; complete -C $line; echo ==; end`,
    script,
    ...lines,
  ],
}

/** Sorted, without what a shell adds: descriptions, a slash after a folder, the option before its value. */
async function offers(t: Test, shell: string, lines: readonly string[]): Promise<string[][]> {
  const cwd = await createFolder(t)
  const { out, code } = await runCli(cwd, ['completion', shell])
  t.equal(code, 0)
  const script = join(cwd, 'script')
  await writeFile(script, out)
  await mkdir(join(cwd, 'config'))
  for (const file of ['copy.ndjson', 'events.ndjson']) await writeFile(join(cwd, file), '')
  const args = shells[shell]?.(script, lines) ?? []
  const env = { PATH: process.env['PATH'], HOME: cwd, TERM: 'xterm' }
  const { stdout, stderr, error } = spawnSync(shell, args, { cwd, env, timeout: 60_000 })
  t.equal(error, undefined)
  t.equal(stderr.toString(), '')
  return stdout
    .toString()
    .split('==\n')
    .slice(0, -1)
    .map(offered => {
      const words = offered
        .split('\n')
        .map(line =>
          line
            .replace(/\t.*/, '')
            .replace(/^--.*=(?=.)/, '')
            .replace(/[/=]$/, ''),
        )
        .filter(word => word !== '')
      return [...new Set(words)].sort()
    })
}

const expected: Readonly<Record<string, readonly string[]>> = {
  'glyn-node sta': ['start', 'state', 'stats', 'status'],
  'glyn-node queries pa': ['parked', 'pause'],
  'glyn-node queries --data-dir x re': ['rebuild', 'resume', 'retry'],
  'glyn-node start --ro': ['--role'],
  'glyn-node start --role ': ['full', 'query'],
  'glyn-node start --role=q': ['query'],
  'glyn-node start --log-level w': ['warn'],
  'glyn-node export --format ': ['cloudevents', 'ndjson', 'sqlite'],
  'glyn-node state --url http://127.0.0.1:1 bank_account acc-1 --ti': ['--timeout'],
  'glyn-node snapshot bank_account acc-1 --ti': ['--timeout'],
  'glyn-node completion ': ['bash', 'fish', 'zsh'],
  'glyn-node restore co': ['config', 'copy.ndjson'],
  'glyn-node restore events.ndjson --data-dir co': ['config'],
  'glyn-node send-command bank_account acc-1 ': [],
}

/** On Windows, `bash` may start a Linux system that has other paths. */
const needsShell = (shell: string) => ({
  skip: (isWindows || spawnSync(shell, ['--version']).status !== 0) && `no ${shell} on this machine`,
})

for (const shell of Object.keys(shells)) {
  t.test(`${shell} completes`, needsShell(shell), async t => {
    const lines = Object.keys(expected)
    const found = await offers(t, shell, lines)
    t.strictSame(Object.fromEntries(lines.map((line, place) => [line, found[place]])), expected)
  })
}

t.test('every command and every option that --help shows is offered', needsShell('bash'), async t => {
  const cwd = await createFolder(t)
  const [commands = []] = await offers(t, 'bash', ['glyn-node '])
  t.ok(commands.length > 25, `${commands.length} commands`)
  const offered = await offers(
    t,
    'bash',
    commands.map(name => `glyn-node ${name} --`),
  )
  for (const [place, name] of commands.entries()) {
    const { out } = await runCli(cwd, [name, '--help'])
    const shown = [...out.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)/gm)].map(([, option]) => option)
    t.strictSame(offered[place], name === 'help' ? [] : shown.sort(), name)
  }
})

t.test('another shell is refused, with those there are', async t => {
  t.match(await runCli('/', ['completion', 'csh']), { code: 2, err: /Allowed choices are bash, zsh, fish/ })
})
