// Every flag of the command line is passed by some test. This finds forgotten flags; it cannot tell whether a test checks their effect.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { runCli } from '../support/memory-io.ts'

interface Flag {
  /** For example `['consumers', 'reset']`. */
  readonly command: readonly string[]
  readonly name: string
  readonly description: string
}

const tests = join(import.meta.dirname, '..')

/** The completion script for fish has one line for each flag of each command. */
async function listFlags(): Promise<Flag[]> {
  const { out } = await runCli(tests, ['completion', 'fish'])
  const lines = out.matchAll(/^complete .*'__glyn_node_at ?([^']*)' -l (\S+).* -d (.*)$/gm)
  return [...lines].map(([, command = '', name = '', description = '']) => ({
    command: command.split(' ').filter(word => word !== ''),
    name: `--${name}`,
    description,
  }))
}

/** Returns the words of all strings that start with a flag or a command. Comments, test titles and expected messages do not count. */
function argumentsIn(source: string, commands: ReadonlySet<string>): ReadonlySet<string> {
  const code = source.replace(/(^|\s)(\/\/|\/?\*).*|\btest\(\s*(['"`]).*?\3/gm, '')
  const strings = [...code.matchAll(/['"`]([\w-][^'"`\n]*)/g)].map(([, text = '']) => text.split(/[ =]/))
  return new Set(strings.filter(([first = '']) => first.startsWith('--') || commands.has(first)).flat())
}

/**
 * Commands that share a flag with the same description share its code, so one test covers them all. If a name has several meanings, each
 * meaning needs a file that also names one of its commands.
 */
function findUntested(flags: readonly Flag[], sources: readonly string[]): string[] {
  const commands = new Set(flags.flatMap(({ command }) => command))
  const files = sources.map(source => argumentsIn(source, commands))
  const meanings = [...Map.groupBy(flags, ({ name, description }) => `${name} ${description}`).values()]
  return meanings.flatMap(uses => {
    const name = uses[0]?.name ?? ''
    const isAmbiguous = meanings.some(other => other !== uses && other[0]?.name === name)
    const namesCommand = (words: ReadonlySet<string>): boolean =>
      uses.some(({ command }) => command.every(word => words.has(word)))
    const isTested = files.some(words => words.has(name) && (!isAmbiguous || namesCommand(words)))
    return isTested ? [] : [`${uses[0]?.command.join(' ')} ${name}`]
  })
}

t.test('a test passes every flag of every command', async t => {
  const flags = await listFlags()
  t.ok(
    flags.some(({ command, name }) => command.join(' ') === 'consumers reset' && name.endsWith('backfill')),
  )
  const files = globSync('**/*.ts', { cwd: tests }).map(file => join(tests, file))
  const sources = files.filter(file => file !== import.meta.filename).map(file => readFileSync(file, 'utf8'))
  t.strictSame(findUntested(flags, sources), [])
})

t.test('a mention of a flag, or a test of another flag with its name, does not count', async t => {
  const flags = [
    { command: ['demo'], name: '--keep', description: 'keep the folder' },
    { command: ['backup'], name: '--keep', description: 'keep so many files' },
    { command: ['start'], name: '--zone', description: 'the zone' },
  ]
  const sources = [
    `cli('backup --keep 3') // like 'start --zone'`,
    `t.test('--zone works', () => t.match(cli('demo', '--keep-local'), 'try --zone'))`,
  ]
  t.strictSame(findUntested(flags, sources), ['demo --keep', 'start --zone'])
})
